import { setTimeout as sleep } from 'node:timers/promises';
import type { Figures } from '../../part';
import { openClient } from '../clients';
import { atOnce, type Query, type Work } from '../contender';
import { newReceiver, startReceiver } from '../webhooks/receiver';
import type { Setting } from './scenario';

/** Records and sends events or webhooks, each in its own transaction, with a vacuum after every thousand. */
export interface Disk {
  readonly kind: 'disk';
  readonly work: Work['kind'];
  readonly thousands: number;
}

const clients = 8;
const tenants = Array.from({ length: 20 }, (_, n) => `tenant-${n}`);

/** @returns bytes per event: the `total` and each table with its indexes; for ours, also what outlives the delivery */
export async function disk({ contender, url, query }: Setting, { work: kind, thousands }: Disk): Promise<Figures> {
  const address = kind === 'webhooks' ? await newReceiver() : undefined;
  const receiver = address && (await startReceiver(address, () => undefined));
  const work: Work = address
    ? { kind: 'webhooks', receiver: address, tenants }
    : { kind: 'handlers', handle: () => undefined, hasSubjects: true };
  const shop = await contender.shop!(url, work, 0);
  const client = await openClient('pg', url, clients);
  const empty = await tablesOf(query);
  const count = thousands * 1_000;
  const grown = async (prefix: string): Promise<Figures> => {
    // The other tables don't grow with the events, or their space is free for reuse.
    const kept = [...(await tablesOf(query))].filter(([, { rows }]) => rows > count / 10);
    const sizes = kept.map(
      ([name, { bytes }]) => [name, Math.round((bytes - (empty.get(name)?.bytes ?? 0)) / count)] as const,
    );
    const total = ['total', sizes.reduce((sum, [, bytes]) => sum + bytes, 0)] as const;
    return Object.fromEntries([total, ...sizes].map(([name, bytes]) => [prefix + name, bytes]));
  };

  for (let first = 0; first < count; first += 1_000) {
    await atOnce(clients, 1_000, (n) =>
      client.transaction((tx) => shop.publish!(tx, tenants[n % tenants.length]!, first + n)),
    );
    do await sleep(300);
    while (!(await contender.isDrained(query)));
    await query('VACUUM');
  }
  const figures = await grown('');
  const later = await shop.deleteFinished?.(query).then(() => grown('later: '));
  await Promise.all([shop.stop(), client.close()]);
  await receiver?.stop();
  return { ...figures, ...later };
}

interface Table {
  /** With its schema. */
  readonly path: string;
  /** With its indexes. */
  readonly bytes: number;
  readonly rows: number;
}

/** The tables of the contender, by name. */
export async function tablesOf(query: Query): Promise<Map<string, Table>> {
  const tables = await query<{ name: string; path: string; bytes: number }>(
    `SELECT relname AS name, relid::regclass::text AS path, pg_total_relation_size(relid)::float8 AS bytes
       FROM pg_stat_user_tables WHERE schemaname <> 'public' ORDER BY 1`,
  );
  const found = new Map<string, Table>();
  for (const { name, path, bytes } of tables) {
    const [counted] = await query<{ rows: number }>(`SELECT count(*)::integer AS rows FROM ONLY ${path}`);
    found.set(name, { path, bytes, rows: counted!.rows });
  }
  return found;
}
