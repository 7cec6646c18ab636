import { setTimeout as sleep } from 'node:timers/promises';
import type { Figures } from '../../part';
import { callAt, randomTimes } from '../arrivals';
import { type ClientName, openClient } from '../clients';
import { atOnce, monotonic, percentile, type Work } from '../contender';
import { cpuMeter } from '../cpu';
import { Delays } from '../delays';
import { countStatements } from '../statements';
import { waitForTurn } from '../turn';
import { newReceiver, startReceiver } from '../webhooks/receiver';
import type { Setting } from './scenario';

/**
 * One process stores orders, each with a webhook or a handler call, and sends them meanwhile. The contenders run side
 * by side.
 */
export interface Orders {
  readonly kind: 'orders';
  readonly work: Work['kind'];
  readonly tenants: number;
  /** Connections of the application. */
  readonly clients: number;
  /** Default `pg`. */
  readonly client?: ClientName;
  /** Records the event alone, without an order. */
  readonly withoutTransaction?: boolean;
  /** Further channels or queues, which stay empty. */
  readonly emptyQueues: number;
  /** Not measured. They compile the code and plan the statements. */
  readonly warmUp: readonly Turn[];
  readonly turns: readonly Turn[];
}

export interface Turn {
  readonly count: number;
  /** Orders per second, at random times that are the same for all contenders. Default: as many as possible. */
  readonly rate?: number;
}

/** Time in ms after the last arrival, in which a contender writes the outcomes and logs that it has gathered. */
export const tail = 300;

/** Precedes a turn, and reopens the connections that were closed during the turns of the others. */
const leadOf = ({ rate }: Turn): Turn => (rate ? { count: 20 + rate / 5, rate: 100 + rate } : { count: 160 });

/** Statistics of filled tables, as autovacuum would have made them. */
export const analyze = `DO $$ DECLARE t regclass; BEGIN FOR t IN SELECT relid FROM pg_stat_user_tables LOOP EXECUTE 'ANALYZE ' || t; END LOOP; END $$`;

/** @returns the figures of each turn, named `<index of the turn> <figure>` */
export async function orders(setting: Setting, scenario: Orders): Promise<Figures> {
  const { contender, url, listenUrl, query } = setting;
  const { clients, emptyQueues, warmUp, turns } = scenario;
  const tenants = Array.from({ length: scenario.tenants }, (_, n) => `tenant-${n}`);
  let delays = new Delays();
  let lastArrival = 0;
  let next = 0;
  const handle = (n: number, at = monotonic()): void => {
    delays.onHandled([[n, at]]);
    lastArrival = at;
  };
  const address = scenario.work === 'webhooks' ? await newReceiver() : undefined;
  const receiver = address && (await startReceiver({ ...address, reportEvery: tail }, handle));
  const client = await openClient(scenario.client ?? 'pg', url, clients);
  const work: Work = address
    ? { kind: 'webhooks', receiver: address, tenants }
    : { kind: 'handlers', handle, dataSource: client.dataSource };
  const statements = await countStatements();
  const shop = await contender.shop!(url, work, emptyQueues, listenUrl);

  const order = async (n: number): Promise<void> => {
    const tenant = tenants[(n * 7_919) % tenants.length]!;
    if (scenario.withoutTransaction) delays.onRecorded(n, 1, monotonic());
    else {
      await client.transaction(async (tx) => {
        await tx.query('INSERT INTO business (note) VALUES ($1)', [`note ${n}`]);
        delays.onRecorded(n, 1, monotonic());
        await shop.publish?.(tx, tenant, n);
      });
    }
    if (scenario.withoutTransaction || !shop.publish) await shop.emit!(tenant, n);
  };

  /**
   * Ends when everything has arrived and its outcome is stored.
   *
   * @returns when it began
   */
  const run = async ({ count, rate }: Turn, seed = 1): Promise<number> => {
    delays = new Delays();
    const began = monotonic();
    if (rate) await callAt(randomTimes(count, rate, seed), () => order(next++));
    else await atOnce(clients, count, () => order(next++));
    await Promise.all([sleep(tail), delays.complete(120_000)]);
    if (delays.missing() > 0) throw new Error(`${delays.missing()} of ${count} ${work.kind} did not arrive.`);
    await sleep(Math.max(0, lastArrival + tail - monotonic()));
    while (!(await contender.isDrained(query))) await sleep(50);
    return began;
  };

  for (const turn of [{ count: 160 }, ...warmUp]) {
    await run(turn);
    if (!turn.rate) await query(analyze);
  }

  const figures: Record<string, number> = {};
  for (const [index, turn] of turns.entries()) {
    waitForTurn();
    await run(leadOf(turn));
    const cpu = await cpuMeter(query);
    const before = statements.count();
    cpu.start();
    const began = await run(turn, index + 2);
    const { node, postgres } = cpu.stop();
    const late = delays.between(began, Infinity);
    const ofTurn = {
      rate: (turn.count * 1_000) / (lastArrival - began),
      p50: percentile(late, 50),
      p90: percentile(late, 90),
      'CPU of Node': (node * 1_000) / turn.count,
      'CPU of PostgreSQL': (postgres * 1_000) / turn.count,
      'CPU of both': ((node + postgres) * 1_000) / turn.count,
      statements: (statements.count() - before) / turn.count,
    };
    for (const [name, value] of Object.entries(ofTurn)) figures[`${index} ${name}`] = value;
  }
  // Stopping takes CPU time, so it waits until the others have had their last turn.
  waitForTurn();
  await Promise.all([shop.stop(), client.close()]);
  await receiver?.stop();
  return figures;
}
