import type { DeliveriesOptions } from 'nest-deliveries';
import type { Transporter } from 'nodemailer';
import type { DataSource } from 'typeorm';
import type { Transaction } from './clients';
import type { Receiver } from './webhooks/receiver';

/** How the bench drives a queue, with the settings that the queue's documentation recommends. */
export interface Contender {
  /** Creates the tables. */
  setUp(url: string, options: { readonly ordered: boolean }): Promise<void>;
  /** Records whole lists, in one call each. */
  lists?(url: string): Promise<Lists>;
  /**
   * Starts a worker.
   *
   * @param handle Called with the number of each delivery
   */
  work?(url: string, options: WorkOptions, handle: Handle): Promise<Worker>;
  /** Whether the tables show that the recorded backlog is done. */
  isDrained(query: Query): Promise<boolean>;
  /** Adds what exists beside the backlog, as if it had accumulated over time. */
  readonly besides?: Readonly<Partial<Record<Beside, (database: Database, count: number) => Promise<void>>>>;
  /** Opens `clients` connections that record in their own transactions. */
  recorder?(url: string, clients: number): Promise<Recorder>;
  /**
   * Starts an application that records and sends.
   *
   * @param emptyQueues the number of further channels or queues
   * @param listenUrl set if `url` leads to a pooler: the address for one direct connection
   */
  shop?(url: string, work: Work, emptyQueues: number, listenUrl?: string): Promise<Shop>;
  /** Starts an application that records jobs or emails, and runs {@link realWorkSlots} of them at once. */
  realWork?(url: string, jobs: RealJobs): Promise<RealQueue>;
}

/** How many jobs or emails each queue runs at once. */
export const realWorkSlots = 20;

/** These options keep a pool's connections and their plans during the turns of the others, as steady work would. */
export const keptConnections = { idleTimeoutMillis: 0 };

/** Jobs that take time. */
export interface RealJobs {
  readonly dataSource: DataSource;
  /** Does the work of one job. */
  readonly run: (job: any) => Promise<unknown>;
  /** Set if the jobs are emails, which `run` passes to this transporter. */
  readonly transporter: Transporter | undefined;
  /** Returns the ordering key of order `n`, if the jobs have keys. */
  readonly keyOf: ((n: number) => string) | undefined;
  /** Whether this package keeps its default of 20 slots, of which one handler gets 18. */
  readonly hasDefaultSlots: boolean;
}

export interface RealQueue extends Worker {
  /** Adds the job of order `n` in that order's transaction. */
  add(tx: Transaction, job: any, n: number): Promise<unknown>;
}

/** What follows from an order: a webhook to the one endpoint of its tenant, or a call of a handler. */
export type Work =
  | { readonly kind: 'webhooks'; readonly receiver: Receiver; readonly tenants: readonly string[] }
  | (HandlerOptions & {
      readonly kind: 'handlers';
      readonly handle: Handle;
      /** Of an application with TypeORM. */
      readonly dataSource?: DataSource | undefined;
      /** Of our application. */
      readonly moduleOptions?: DeliveriesOptions | undefined;
    });

export interface HandlerOptions {
  readonly hasSubjects?: boolean;
  /** Types of events or jobs, each with its own handler. A backlog is spread evenly over them. Default 1. */
  readonly types?: number;
  /** The handler runs {@link creditSql} in the transaction that completes its job. */
  readonly isTransactional?: boolean;
  /** The handler takes up to this many jobs in one call. In a transaction, it runs {@link creditAllSql}. */
  readonly batchSize?: number;
  readonly onlyRecords?: boolean;
}

export const emptyNames = (count: number): string[] => Array.from({ length: count }, (_, n) => `empty_${n}`);

export interface Shop extends Worker {
  /** Records in the transaction of the order. Undefined for a queue that can't. */
  publish?(tx: Transaction, tenant: string, n: number): Promise<unknown>;
  /** Records on a connection of the queue. */
  emit?(tenant: string, n: number): Promise<unknown>;
  /** The same for a list, in one statement. */
  emitAll?(numbers: readonly number[]): Promise<unknown>;
  /** Cleans up as if the retention of the finished deliveries were over. */
  deleteFinished?(query: Query): Promise<void>;
  /** The clean-ups that follow days apart, each as if its time had come. After the last one, nothing of a job is left. */
  readonly laterDeletions?: readonly (() => Promise<void>)[];
}

export interface Database {
  readonly url: string;
  readonly query: Query;
}

/**
 * - `stuck`: `count` keys, each with a failed head and 100 deliveries waiting behind it
 * - `retries`, `ordered retries`: deliveries that have failed three times at one receiver. The ordered ones have a key
 *   each
 * - `lanes`, `held lanes`: `count` lanes with a delivery each. All receivers of held lanes have asked for a pause
 * - `waiting lanes`: `count` lanes with a delivery each that is due in five hours
 * - `dead endpoints`: `count` endpoints of one tenant that never answer, with ten webhooks each
 */
export type Beside =
  | 'finished'
  | 'scheduled'
  | 'failed'
  | 'stuck'
  | 'retries'
  | 'ordered retries'
  | 'lanes'
  | 'held lanes'
  | 'waiting lanes'
  | 'dead endpoints';

/** Fields in which deliveries differ. */
export interface Kind {
  readonly key?: string;
  /** For webhooks: a tenant with one endpoint. */
  readonly lane?: string;
}

export interface Lists {
  record(kinds: readonly Numbered[]): Promise<unknown>;
  /** The same in one transaction, with a call for each. */
  recordEach?(kinds: readonly Numbered[]): Promise<unknown>;
  close(): Promise<void>;
}

export interface Numbered extends Kind {
  readonly n: number;
}

/** @param at when it was handled, if that was in another process */
export type Handle = (n: number, at?: number) => void | Promise<void>;

export interface WorkOptions {
  /** Number of ordering keys in the backlog; undefined for unordered work. */
  readonly keys?: number | undefined;
  /** Maximum number of deliveries in flight; undefined for the fastest setting. */
  readonly concurrency?: number | undefined;
}

export interface Worker {
  stop(): Promise<void>;
}

export interface Recorder {
  /**
   * One transaction that inserts a business row and deliveries, numbered from `n`.
   *
   * @returns The {@link monotonic} time just before the commit
   */
  record(n: number, deliveries: readonly Kind[]): Promise<number>;
  close(): Promise<void>;
}

export type Query = <Row extends object>(text: string, values?: unknown[]) => Promise<Row[]>;

/** Milliseconds on a clock that all processes of this machine share. */
export const monotonic = (): number => Number(process.hrtime.bigint()) / 1e6;

/** A payload of 300 bytes, the same for all contenders. */
export function payload(n: number): { seq: number; type: string; orderId: string; pad: string } {
  const base = { seq: n, type: 'order.updated', orderId: `ord_${1e9 + n}`, pad: '' };
  return { ...base, pad: 'x'.repeat(Math.max(0, 300 - JSON.stringify(base).length)) };
}

/** The work of a transactional job: one UPDATE of one of the accounts. */
export const creditSql = 'UPDATE account SET credits = credits + 1 WHERE id = $1';
/** The work of a transactional batch: the same for a list of accounts. */
export const creditAllSql = 'UPDATE account SET credits = credits + 1 WHERE id = ANY ($1)';
export const accounts = 1_000;
export const transactionsAtOnce = 5;

/** Runs `work` for 0 to `count - 1`, with `most` calls at a time. */
export async function atOnce(most: number, count: number, work: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: most }, run));
}

/** Records a backlog in calls of 1,000. */
export async function fill(lists: Lists, count: number, kindOf: (n: number) => Kind): Promise<void> {
  // Calls must run one by one if the order matters.
  await atOnce(kindOf(0).key === undefined ? 2 : 1, Math.ceil(count / 1_000), (call) => {
    const size = Math.min(1_000, count - call * 1_000);
    const numbers = Array.from({ length: size }, (_, index) => call * 1_000 + index);
    return lists.record(numbers.map((n) => ({ n, ...kindOf(n) })));
  });
}

export const percentile = (figures: readonly number[], percent: number): number => {
  const sorted = figures.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil((percent * sorted.length) / 100) - 1)] ?? Number.NaN;
};
