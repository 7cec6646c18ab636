import type { Figures } from '../../part';
import { atOnce, monotonic, percentile, type Recorder } from '../contender';
import { cpuMeter } from '../cpu';
import { plainInsert } from '../ours/plain-insert';
import type { Setting } from './scenario';

/** Transactions that insert a business row and a delivery. */
export interface Record {
  readonly kind: 'record';
  readonly clients: number;
  readonly transactions: number;
  /** Alternates with as many transactions that run a plain INSERT instead. */
  readonly withBaseline?: boolean;
}

/** Transactions per turn. Turns are short, because the speed of a shared machine changes by a third within seconds. */
const turn = 500;
/** Warms up connections, plans and code, as in a process that already serves requests. */
const warmUp = 3_000;

export async function record({ contender, url, query }: Setting, scenario: Record): Promise<Figures> {
  const { clients, transactions, withBaseline } = scenario;
  const recorder = await contender.recorder!(url, clients);
  const baseline = withBaseline ? await plainInsert.recorder!(url, clients) : undefined;
  let next = 0;
  /** @returns seconds */
  const run = async (through: Recorder, count: number, took: number[] = []): Promise<number> => {
    const start = performance.now();
    await atOnce(clients, count, async () => {
      const began = monotonic();
      await through.record(next++, [{}]);
      took.push(monotonic() - began);
    });
    return (performance.now() - start) / 1_000;
  };
  await run(recorder, warmUp);
  if (baseline) await run(baseline, warmUp);

  const cpu = await cpuMeter(query);
  const took: number[] = [];
  const total = { seconds: 0, baseline: 0, postgres: 0 };
  while (took.length < transactions) {
    cpu.start();
    total.seconds += await run(recorder, turn, took);
    total.postgres = cpu.stop().postgres;
    if (baseline) total.baseline += await run(baseline, turn);
  }
  await Promise.all([recorder.close(), baseline?.close()]);
  return {
    rate: took.length / total.seconds,
    p99: percentile(took, 99),
    'CPU of PostgreSQL': (total.postgres * 1_000) / took.length,
    ...(baseline && { 'with a plain INSERT': took.length / total.baseline, ratio: total.baseline / total.seconds }),
  };
}
