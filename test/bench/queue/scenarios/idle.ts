import { setTimeout as sleep } from 'node:timers/promises';
import type { Figures } from '../../part';
import { cpuOf } from '../cpu';
import { countStatements } from '../statements';
import { newReceiver } from '../webhooks/receiver';
import type { Setting } from './scenario';

/** A process that could send webhooks, and has none to send. The contenders run at the same time. */
export interface Idle {
  readonly kind: 'idle';
  /** Further channels or queues. */
  readonly emptyQueues: number;
  /** An even number, because our slowest timer fires every two minutes. */
  readonly minutes: number;
}

/**
 * In ms. The first clean-up runs within 30 seconds, and the next after ten minutes, so a minute with it would count it
 * ten times. A pool of `pg` closes its connections ten seconds later.
 */
const afterStart = 42_000;

export async function idle({ contender, url, query }: Setting, { emptyQueues, minutes }: Idle): Promise<Figures> {
  const statements = await countStatements();
  const shop = await contender.shop!(
    url,
    { kind: 'webhooks', receiver: await newReceiver(), tenants: [] },
    emptyQueues,
  );
  await sleep(afterStart);
  /** The CPU time of each connection to this database, by pid. */
  const backends = async (): Promise<Map<number, number>> => {
    const rows = await query<{ pid: number }>(
      `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`,
    );
    return new Map(rows.map(({ pid }) => [pid, cpuOf(pid)]));
  };
  const before = { backends: await backends(), statements: statements.count(), node: process.cpuUsage() };
  await sleep(minutes * 60_000);
  const { user, system } = process.cpuUsage(before.node);
  const count = statements.count() - before.statements;
  const after = await backends();
  const postgres = [...after].reduce((sum, [pid, ms]) => sum + ms - (before.backends.get(pid) ?? 0), 0);
  await shop.stop();
  return {
    statements: count / minutes,
    'CPU of both': ((user + system) / 1_000 + postgres) / minutes,
    connections: after.size,
  };
}
