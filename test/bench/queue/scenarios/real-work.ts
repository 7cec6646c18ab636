import { setTimeout as sleep } from 'node:timers/promises';
import type { Figures } from '../../part';
import { callAt, randomTimes } from '../arrivals';
import { type ApplicationClient, openClient, type Transaction } from '../clients';
import { atOnce, monotonic, payload, percentile, realWorkSlots } from '../contender';
import { cpuMeter } from '../cpu';
import { orderOf, type Receipt, receiptOf } from '../emails/receipt';
import { startRelay } from '../emails/relay';
import { countStatements } from '../statements';
import { waitForTurn } from '../turn';
import { workMs } from '../work-time';
import { analyze, tail, type Turn } from './orders';
import type { Setting } from './scenario';

/** One process with TypeORM stores orders, and sends an email or runs a job for each. The contenders take turns. */
export interface RealWork {
  readonly kind: 'real work';
  readonly work: 'emails' | 'jobs' | 'short jobs' | 'ordered jobs' | 'jobs with default slots';
  /** These turns are not measured. */
  readonly warmUp: readonly RealTurn[];
  readonly turns: readonly RealTurn[];
}

export interface RealTurn extends Turn {
  /** All orders commit together, and the measurement begins only then. */
  readonly isBacklog?: boolean;
}

/** The mean time of a job. */
export const jobMs = 50;
/** The mean time of a short job. */
export const shortJobMs = 10;
/** The mean time that the relay takes to accept an email. */
export const relayMs = 100;
export const orderingKeys = 100;

/** The application's connections. Their number divides that of the keys, so a backlog's transactions share no key. */
const clients = 10;
/** This turn precedes each measured one, and absorbs the timers that became due during the turns of the others. */
const lead: RealTurn = { count: 2 * realWorkSlots };
const turnTimeoutMs = 300_000;

/** @returns the figures of each turn, named `<index of the turn> <figure>` */
export async function realWork(
  { contender, url, query }: Setting,
  { work, warmUp, turns }: RealWork,
): Promise<Figures> {
  const keyOf = work === 'ordered jobs' ? (n: number): string => `key-${n % orderingKeys}` : undefined;
  let times = new Times();
  let next = 0;

  const relay = work === 'emails' ? await startRelay(relayMs, realWorkSlots) : undefined;
  if (relay) {
    const sendMail = relay.transporter.sendMail.bind(relay.transporter);
    Reflect.set(relay.transporter, 'sendMail', (mail: Receipt) => times.run(orderOf(mail.to), () => sendMail(mail)));
  }
  const runJob = ({ seq }: { seq: number }): Promise<void> =>
    times.run(seq, () => sleep(workMs(work === 'short jobs' ? shortJobMs : jobMs, seq)), keyOf?.(seq));
  const client = await openClient('TypeORM', url, clients);
  const statements = await countStatements({ withOrders: true });
  const queue = await contender.realWork!(url, {
    dataSource: client.dataSource!,
    transporter: relay?.transporter,
    keyOf,
    hasDefaultSlots: work === 'jobs with default slots',
    run: relay ? (mail: Receipt) => relay.transporter.sendMail(mail) : runJob,
  });

  const add = (tx: Transaction, n: number): Promise<void> => {
    const job = relay ? receiptOf(n) : payload(n);
    return times.call(n, () => queue.add(tx, job, n));
  };
  const order = async (): Promise<void> => {
    const n = next++;
    await client.transaction(async (tx) => {
      await tx.query('INSERT INTO business (note) VALUES ($1)', [`note ${n}`]);
      await add(tx, n);
    });
  };

  const run = async ({ count, rate, isBacklog }: RealTurn, seed = 1): Promise<Figures> => {
    times = new Times();
    const cpu = await cpuMeter(query);
    const backlog = Array.from({ length: isBacklog ? count : 0 }, () => next++);
    const commit = isBacklog ? await storeUncommitted(client, backlog, add) : undefined;
    const statementsBefore = statements.count();
    cpu.start();
    const beganAt = monotonic();
    if (commit) await commit();
    else if (rate) await callAt(randomTimes(count, rate, seed), order);
    else await atOnce(clients, count, order);
    const endedAt = await times.waitForRuns();
    await sleep(Math.max(0, endedAt + tail - monotonic()));
    const { node, postgres } = cpu.stop();
    const arrivals = relay ? await relay.takeArrivals() : [...times.startedAt];
    if (arrivals.length !== count) throw new Error(`Expected ${count} ${work}; got ${arrivals.length}.`);
    return {
      rate: (count * 1_000) / (endedAt - beganAt),
      call: percentile(times.callDurationsMs, 50),
      p50: times.medianDelayMs(arrivals),
      'p50 until nodemailer': times.medianDelayMs([...times.startedAt]),
      'CPU of Node': (node * 1_000) / count,
      'CPU of PostgreSQL': (postgres * 1_000) / count,
      'CPU of both': ((node + postgres) * 1_000) / count,
      statements: (statements.count() - statementsBefore) / count,
    };
  };

  for (const turn of warmUp) {
    await run(turn);
    if (!turn.rate) await query(analyze);
  }

  const figures: Record<string, number> = {};
  for (const [index, turn] of turns.entries()) {
    waitForTurn();
    await run(lead);
    for (const [name, value] of Object.entries(await run(turn, index + 2))) figures[`${index} ${name}`] = value;
  }
  // Stopping takes CPU time, so it waits until the others have had their last turn.
  waitForTurn();
  await queue.stop();
  await Promise.all([client.close(), relay?.stop()]);
  return figures;
}

/** Adds jobs in one transaction for each connection, and returns the function that commits them. */
async function storeUncommitted(
  client: ApplicationClient,
  numbers: readonly number[],
  add: (tx: Transaction, n: number) => Promise<void>,
): Promise<() => Promise<unknown>> {
  const commits: (() => void)[] = [];
  const ended = atOnce(clients, clients, (index) =>
    client.transaction(async (tx) => {
      for (const n of numbers) if (n % clients === index) await add(tx, n);
      await new Promise<void>((resolve) => commits.push(resolve));
    }),
  );
  while (commits.length < clients) await Promise.race([ended, sleep(10)]);
  return () => {
    for (const commit of commits) commit();
    return ended;
  };
}

/** The {@link monotonic} times of one turn's jobs, by the numbers of their orders. */
class Times {
  readonly callDurationsMs: number[] = [];
  readonly startedAt = new Map<number, number>();
  private readonly calledAt = new Map<number, number>();
  private readonly endedAt: number[] = [];
  private readonly runningKeys = new Set<string | undefined>();
  /** A rule that the queue has broken. Throwing in the job would only make the queue retry it. */
  private violation: string | undefined;

  /** Times the call that adds a job. */
  async call(n: number, add: () => Promise<unknown>): Promise<void> {
    const at = monotonic();
    this.calledAt.set(n, at);
    await add();
    this.callDurationsMs.push(monotonic() - at);
  }

  /** Times the work of a job, and checks that it may run now. */
  async run<T>(n: number, work: () => Promise<T>, key?: string): Promise<T> {
    if (this.startedAt.has(n) || !this.calledAt.has(n)) this.violation = `Job ${n} ran twice.`;
    if (key !== undefined && this.runningKeys.has(key)) this.violation = `Two jobs of ${key} ran at once.`;
    if (this.startedAt.size - this.endedAt.length >= realWorkSlots) this.violation = 'A job ran without a free slot.';
    this.startedAt.set(n, monotonic());
    this.runningKeys.add(key);
    const result = await work();
    this.runningKeys.delete(key);
    this.endedAt.push(monotonic());
    return result;
  }

  /** Waits until all jobs have run, and returns when the last one ended. */
  async waitForRuns(): Promise<number> {
    const deadline = monotonic() + turnTimeoutMs;
    while (this.endedAt.length < this.calledAt.size) {
      if (monotonic() > deadline) throw new Error(`Only ${this.endedAt.length} of ${this.calledAt.size} jobs ended.`);
      await sleep(100);
    }
    if (this.violation) throw new Error(this.violation);
    return this.endedAt.at(-1)!;
  }

  /** Returns the median time from the jobs' calls to these moments. */
  medianDelayMs(moments: readonly (readonly [n: number, at: number])[]): number {
    const delaysMs = moments.map(([n, at]) => at - this.calledAt.get(n)!);
    return percentile(delaysMs, 50);
  }
}
