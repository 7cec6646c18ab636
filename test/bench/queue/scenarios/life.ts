import { setTimeout as sleep } from 'node:timers/promises';
import type { DeliveriesOptions } from 'nest-deliveries';
import type { Figures } from '../../part';
import { callAt, randomTimes } from '../arrivals';
import { openClient } from '../clients';
import type { Query, Work } from '../contender';
import { cpuMeter } from '../cpu';
import { newReceiver, startReceiver } from '../webhooks/receiver';
import { tablesOf } from './disk';
import { tail } from './orders';
import type { Setting } from './scenario';

/** Follows jobs from their record to the vacuum after their last deletion. No other database of the server may be busy. */
export interface Life {
  readonly kind: 'life';
  readonly work: Work['kind'];
  /** The number of intervals between two checkpoints in which jobs are recorded. */
  readonly checkpoints: number;
  /** Our module's options. */
  readonly options?: DeliveriesOptions;
  /** A value of `wal_compression`. */
  readonly compression?: string;
}

/** A million jobs a day, and the default `checkpoint_timeout` of five minutes. */
export const jobsPerCheckpoint = 3_500;
export const jobsPerSecond = 200;

const warmUpJobs = 1_200;
const tenants = Array.from({ length: 200 }, (_, n) => `tenant-${n}`);

interface Cost {
  readonly walBytes: number;
  readonly cpuMs: number;
}

/**
 * The phases are days apart in production, so each starts after a checkpoint. PostgreSQL then writes each page that the
 * phase changes into the WAL as a whole.
 */
async function costOf(query: Query, phases: readonly (() => Promise<unknown>)[]): Promise<Cost> {
  const cpu = await cpuMeter(query);
  const walPosition = async (): Promise<number> => {
    const [row] = await query<{ bytes: number }>(`SELECT (pg_current_wal_insert_lsn() - '0/0')::float8 AS bytes`);
    return row!.bytes;
  };
  await query('CHECKPOINT');
  const walBefore = await walPosition();
  cpu.start();
  for (const phase of phases) {
    await phase();
    await query('CHECKPOINT');
  }
  return { cpuMs: cpu.stop().postgres, walBytes: (await walPosition()) - walBefore };
}

async function compressWal(query: Query, method: string): Promise<void> {
  const [database] = await query<{ name: string }>('SELECT current_database() AS name');
  await query(`ALTER DATABASE ${database!.name} SET wal_compression = ${method}`);
  await query(`SET wal_compression = ${method}`);
}

/** @returns bytes of WAL and µs of PostgreSQL's CPU time per job */
export async function life({ contender, url, query }: Setting, scenario: Life): Promise<Figures> {
  if (scenario.compression !== undefined) {
    await compressWal(query, scenario.compression);
  }
  let arrived = 0;
  const handle = (): void => void (arrived += 1);
  const address = scenario.work === 'webhooks' ? await newReceiver() : undefined;
  const receiver = address && (await startReceiver(address, handle));
  const work: Work = address
    ? { kind: 'webhooks', receiver: address, tenants }
    : { kind: 'handlers', handle, moduleOptions: scenario.options };
  const shop = await contender.shop!(url, work, 0);
  const client = await openClient('pg', url, 8);

  let recorded = 0;
  const send = async (count: number): Promise<void> => {
    await callAt(randomTimes(count, jobsPerSecond, recorded + 1), async () => {
      const n = recorded++;
      await client.transaction((tx) => shop.publish!(tx, tenants[(n * 7_919) % tenants.length]!, n));
    });
    const isDone = async (): Promise<boolean> => arrived >= recorded && (await contender.isDrained(query));
    do {
      await sleep(2 * tail);
    } while (!(await isDone()));
  };
  const paths = [...(await tablesOf(query)).values()].map(({ path }) => path);
  const vacuum = () => query(`VACUUM ${paths.join(', ')}`);
  const cleanUp = [vacuum, ...(shop.laterDeletions ?? []).flatMap((deletion) => [deletion, vacuum])];

  await costOf(query, [() => send(warmUpJobs), ...cleanUp]);
  const intervals = Array.from({ length: scenario.checkpoints }, () => () => send(jobsPerCheckpoint));
  const sending = await costOf(query, intervals);
  const cleaning = await costOf(query, cleanUp);

  const count = scenario.checkpoints * jobsPerCheckpoint;
  const [left] = [...(await tablesOf(query))].find(([, { rows }]) => rows > jobsPerCheckpoint / 2) ?? [];
  if (left !== undefined) {
    throw new Error(`Clean-up has left the rows of ${left}, so its cost wasn't measured.`);
  }
  await Promise.all([shop.stop(), client.close()]);
  await receiver?.stop();
  return {
    WAL: (sending.walBytes + cleaning.walBytes) / count,
    'WAL until sent': sending.walBytes / count,
    'WAL of clean-up': cleaning.walBytes / count,
    'CPU until sent': (sending.cpuMs * 1_000) / count,
    'CPU of clean-up': (cleaning.cpuMs * 1_000) / count,
    'CPU share of clean-up': (100 * cleaning.cpuMs) / (sending.cpuMs + cleaning.cpuMs),
  };
}
