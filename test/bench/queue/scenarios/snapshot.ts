import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import type { Figures } from '../../part';
import { monotonic, percentile, type Kind, type Query } from '../contender';
import { cpuMeter } from '../cpu';
import { Delays } from '../delays';
import { offer } from '../offer';
import { workerProcess } from '../worker-process';
import type { Setting } from './scenario';

/** A steady stream of deliveries while another session holds a snapshot open, like a backup or a long report. */
export interface Snapshot {
  readonly kind: 'snapshot';
  /** Deliveries per second, in transactions of ten. */
  readonly rate: number;
  /** Like webhooks and handlers, the deliveries have lanes. */
  readonly lanes: number;
  /** Seconds. */
  readonly before: number;
  readonly held: number;
  /** Length of the final period, which is compared with the time before. */
  readonly last: number;
}

export async function snapshot({ name, contender, url, query }: Setting, scenario: Snapshot): Promise<Figures> {
  const delays = new Delays();
  const worker = await workerProcess(name, url, {}, delays.onHandled);
  const recorder = await contender.recorder!(url, 4);
  const each = 10;
  const kindOf = (n: number): Kind => ({ lane: `lane-${n % scenario.lanes}` });
  const stop = offer(recorder, { rate: scenario.rate / each, each, clients: 4, kindOf, onRecorded: delays.onRecorded });
  await sleep(3_000);

  const before = await spell(scenario.before, query);
  const session = await holdSnapshot(url);
  await sleep((scenario.held - scenario.last) * 1_000);
  const last = await spell(scenario.last, query);
  const dead = await deadRows(query);
  await session.end();
  await stop();
  await delays.complete(10_000);

  const rate = ([from, to]: Spell): number => delays.handledBetween(from, to) / ((to - from) / 1_000);
  const p99 = ([from, to]: Spell): number => percentile(delays.between(from, to), 99);
  const cpu = ([from, to, postgres]: Spell): number => (postgres * 1_000) / delays.handledBetween(from, to);
  const figures = {
    before: rate(before),
    'p99 before': p99(before),
    'at its end': rate(last),
    'p99 at its end': p99(last),
    'CPU before': cpu(before),
    'CPU at its end': cpu(last),
    'dead rows': dead,
  };
  await worker.stop();
  await recorder.close();
  return figures;
}

/** A period, with the CPU time of PostgreSQL in it. All in ms. */
type Spell = readonly [from: number, to: number, postgres: number];

async function spell(seconds: number, query: Query): Promise<Spell> {
  const cpu = await cpuMeter(query);
  cpu.start();
  const from = monotonic();
  await sleep(seconds * 1_000);
  return [from, monotonic(), cpu.stop().postgres];
}

/** Opens a transaction with a snapshot, as a backup does. It lasts until the client ends. */
export async function holdSnapshot(url: string): Promise<Client> {
  const client = new Client({ connectionString: url });
  await client.connect();
  await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ');
  await client.query('SELECT count(*) FROM business');
  return client;
}

async function deadRows(query: Query): Promise<number> {
  const [row] = await query<{ dead: number }>('SELECT sum(n_dead_tup)::float8 AS dead FROM pg_stat_user_tables');
  return row!.dead;
}
