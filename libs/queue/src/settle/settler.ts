import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { withTimeout } from '../../../utils/src';
import type { TransactionHandle } from '../clients/adapter';
import { newClaimToken } from '../delivery/claim-token';
import { thisProcess } from '../delivery/last-run';
import { arrayOf, type Claim, claimOf, type ClaimRow, type ThrownError } from '../delivery/row';
import type { Settlement } from './decide-settlement';
import { textsFor } from '../database/texts-for';
import { codeOf, isOutage } from '../database/connection-errors';
import { shortageOf } from '../database/shortages';
import type { WorkerDatabase } from '../database/worker-database';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { settleRunsSql, settleSql, settleSuccessesSql, settleInterruptedSql, wroteBeforeSql } from './settle.sql';
import { openTransaction } from '../clients/registry';
import { textColumns } from '../clients/reshaped-results';
import { inOwnContext } from '../process/own-context';
import type { Queue } from '../queue';
import type { FinalFailure, Reactions } from '../reactions/reactions';
import { UnstoredOutcomes } from './unstored-outcomes';

/** An outcome to be written. */
export interface OutcomeToWrite {
  readonly id: string;
  readonly token: string;
  /** Number of the attempt, from 1. */
  readonly attempt: number;
  readonly settlement: Settlement;
  readonly thrown?: ThrownError | undefined;
  /** When the attempt started, by the database's clock, in ms since 1970. */
  readonly startedAt: number;
  /** Set if a handler has run: for how long, in ms. */
  readonly took?: number | undefined;
  /** `performance.now()` after which a failed write is not retried: shortly before the lease expires. */
  readonly giveUpAt: number;
  /** If set, the next delivery of the same ordering key is claimed in the same commit, with this lease in ms. */
  readonly chainLease?: number | undefined;
  /** The channel has not returned from sending an ordered delivery, so its key stays blocked until the lease expires. */
  readonly stillSending?: boolean;
  /** A shutdown has aborted the attempt. */
  readonly isInterrupted?: boolean;
  /** Nothing waits for this outcome, so it may wait this long to share the commit of others, in ms. */
  readonly mayWait?: number;
  /** Set if the channel's `onFailed` has to run in the same transaction. */
  readonly withHook?: HookedWrite;
  /** Set if handlers react to this failure. */
  readonly gaveUp?: FinalFailure | undefined;
}

/** The statement's answer for one outcome. */
interface SettleAnswer {
  readonly answer: 'settled' | 'locked' | 'gone';
  readonly next?: Claim | undefined;
}

/**
 * A row of the settle statement, one for each outcome: its position in the batch, from 1, and the next delivery of its
 * ordering key if one was claimed.
 */
export type SettleRow = { after: number; answer: SettleAnswer['answer'] } & (ClaimRow | { id: null });

/**
 * - `settled`: written
 * - `lost`: the claim was no longer valid, so the outcome was dropped
 * - `unrecorded`: the outcome could not be written in time; the delivery will be sent again
 */
export type SettleResult = 'settled' | 'lost' | 'unrecorded';

export interface Settled {
  readonly result: SettleResult;
  /** The next delivery of the ordering key, claimed for this worker. */
  readonly next?: Claim | undefined;
}

/** An outcome that is not written yet. There can be thousands, so entries allocate nothing that they can share. */
interface Entry {
  outcome: OutcomeToWrite;
  readonly onSettled: (settled: Settled) => void;
  /** The connection broke during a write, which may have been committed. */
  uncertain: boolean;
  /** Already reported as `unrecorded`. The outcome can still be written until another claim takes over the delivery. */
  isLate: boolean;
}

const batchSize = 1_000;
/** A smaller batch waits for more outcomes, as long as the shortest `mayWait` in it. */
const worthWriting = 200;
/**
 * Ordering keys wait for their outcomes. With more than this many, two batches are written at a time, so that this
 * process sends for one half while PostgreSQL writes the other.
 */
const splitFrom = 30;
/** Maximum number of unwritten outcomes before workers stop claiming. A crash would send all of these deliveries again. */
const backlogLimit = 2_000;
const longestPause = 3_000;

/**
 * Writes outcomes in batches. Each batch contains everything that arrived while the previous one was being written, so
 * a thousand outcomes can share one commit. The successes of a busy worker also wait briefly for others.
 */
export class Settler {
  readonly unstored = new UnstoredOutcomes<Entry>((entries) => this.writeAgain(entries));
  private readonly logger = new DeliveriesLogger();
  private readonly text: ReturnType<typeof textsFor>;
  private queue: Entry[] = [];
  private writers = 0;
  /** In ms. */
  private gathersFor = 0;
  private stopGathering: (() => void) | undefined;
  private readonly hurried: (() => void)[] = [];
  private closed = false;
  private unwritten = 0;
  private retryDelay = 0;
  private waitingForRoom: (() => void)[] = [];

  constructor(
    private readonly database: WorkerDatabase,
    schema: string,
    /** Called when another claim has taken over a delivery, or an operator has cancelled it. */
    private readonly onLost: (outcome: OutcomeToWrite) => void = () => undefined,
    /** Needed for outcomes with `gaveUp`. */
    private readonly reactions?: Reactions,
  ) {
    this.text = textsFor(schema);
  }

  /** @param onSettled called once, when the outcome is written, lost or given up */
  settle(outcome: OutcomeToWrite, onSettled: (settled: Settled) => void): void {
    this.unwritten += 1;
    const entry: Entry = { outcome, onSettled, uncertain: false, isLate: false };
    if (outcome.withHook) void this.writeAlone(entry, 0);
    else {
      this.queue.push(entry);
      if ((outcome.mayWait ?? 0) < this.gathersFor || this.queue.length === worthWriting) this.stopGathering?.();
      const isCrowded = outcome.chainLease !== undefined && this.queue.length > splitFrom;
      if (this.writers < (isCrowded ? 2 : 1)) void this.writeQueue();
    }
  }

  /** Writes the outcomes that wait for others now. Resolves after the first try. */
  async hurry(): Promise<void> {
    if (this.queue.length === 0) return;
    for (const entry of this.queue) entry.outcome = { ...entry.outcome, mayWait: 0 };
    this.stopGathering?.();
    await new Promise<void>((resolve) => this.hurried.push(resolve));
  }

  /** Resolves when the backlog is small enough to claim more deliveries, usually immediately. */
  async room(): Promise<void> {
    while (this.isFull) await new Promise<void>((resolve) => this.waitingForRoom.push(resolve));
  }

  /** Whether too many outcomes wait to be written. */
  get isFull(): boolean {
    return this.unwritten > backlogLimit;
  }

  /** Stops retrying, because the connections are closed. Outcomes that can't be written are reported as `unrecorded`. */
  close(): void {
    this.closed = true;
  }

  private async writeQueue(): Promise<void> {
    this.writers += 1;
    // Collect everything that is reported in this turn of the event loop into the first batch.
    await nextTurn();
    while (this.queue.length > 0) {
      this.gathersFor = this.patience;
      if (this.gathersFor > 0) {
        await withTimeout(this.gathersFor, new Promise<void>((resolve) => (this.stopGathering = resolve)));
        this.stopGathering = undefined;
      }
      const share = Math.ceil(Math.max(this.unwritten, this.queue.length) / this.writers);
      const batch = this.queue.splice(0, Math.min(batchSize, share));
      const hurried = this.hurried.splice(0);
      await this.writeBatch(batch);
      for (const resolve of hurried) resolve();
      // If the batch claimed the next deliveries of its keys, those that end immediately join the next batch.
      if (batch.some(({ outcome }) => outcome.chainLease !== undefined)) await nextTurn();
    }
    this.writers -= 1;
  }

  /** How long the next batch may wait for more outcomes, in ms. */
  private get patience(): number {
    if (this.writers > 1 || this.queue.length >= worthWriting) return 0;
    return Math.min(...this.queue.map(({ outcome }) => outcome.mayWait ?? 0));
  }

  private async writeBatch(batch: Entry[]): Promise<void> {
    try {
      if (batch.every(isPlainSuccess)) batch = await this.writeSuccesses(batch);
      if (batch.length === 0) return;
      const answers = await this.write(batch.map(({ outcome }) => outcome));
      this.retryDelay = 0;
      batch.forEach((entry, index) => this.handle(entry, answers[index]!, 0));
    } catch (error) {
      if (shortageOf(error)) this.waitForResources(batch);
      else if (isOutage(error)) await this.waitForDatabase(batch);
      // Write each outcome separately, so that one that PostgreSQL refuses doesn't fail the others.
      else for (const entry of batch) void this.writeAlone(entry, 0);
    }
  }

  /** @returns the entries that it did not settle */
  private async writeSuccesses(batch: Entry[]): Promise<Entry[]> {
    const open = new Map(batch.map((entry) => [entry.outcome.id, entry]));
    // The batch has two outcomes of one delivery, which was claimed again while the first one was waiting.
    if (open.size < batch.length) return batch;
    const outcomes = batch.map(({ outcome }) => outcome);
    const values = [[...open.keys()], outcomes.map(({ token }) => token)].map(arrayOf);
    const [row] = await (outcomes.some(isRun)
      ? this.database.query<{ ids: string[] }>('deliveries_settle_runs', this.text(settleRunsSql), [
          ...values,
          arrayOf(outcomes.map(({ startedAt }) => startedAt)),
          ...runParameters(outcomes),
        ])
      : this.database.query<{ ids: string[] }>('deliveries_settle_successes', this.text(settleSuccessesSql), values));
    this.retryDelay = 0;
    for (const id of row!.ids) {
      this.done(open.get(id)!, 'settled');
      open.delete(id);
    }
    return [...open.values()];
  }

  private async write(batch: readonly OutcomeToWrite[]): Promise<SettleAnswer[]> {
    const askedAt = performance.now();
    const chainToken = newClaimToken();
    const values = settleParameters(batch, chainToken);
    const variant = variantFor(batch);
    const name = `deliveries_settle${variant ?? ''}`;
    const text = variant === '_interrupted' ? this.text(settleInterruptedSql) : this.text(settleSql, variant);
    const rows = await (batch.some(({ gaveUp }) => gaveUp)
      ? this.reactions!.along<SettleRow>(text, values, (written) => storedFailures(batch, written))
      : this.database.query<SettleRow>(name, text, values));
    const answers: SettleAnswer[] = [];
    for (const row of rows) answers[row.after - 1] = answerOf(row, chainToken, askedAt);
    return answers;
  }

  private handle(entry: Entry, { answer, next }: SettleAnswer, lockedFor: number): void {
    if (answer === 'settled') this.done(entry, 'settled', next);
    else if (answer === 'locked') void this.writeAlone(entry, Math.min(500, 20 + lockedFor * 2));
    else if (entry.uncertain) void this.checkIfWritten(entry);
    else this.done(entry, 'lost');
  }

  /** Writes one outcome separately, without holding a connection between retries. */
  private async writeAlone(entry: Entry, delay: number): Promise<void> {
    if (delay > 0) {
      /* istanbul ignore if -- the row would have to be reported as locked while the connections close */
      if (this.isOver(entry, delay, 'its row stayed locked')) return;
      await sleep(delay, undefined, { ref: false });
    }
    try {
      this.handle(entry, await this.writeOne(entry.outcome), delay);
    } catch (error) {
      if (shortageOf(error)) return this.waitForResources([entry]);
      if (isOutage(error)) entry.uncertain = true;
      const next = Math.min(longestPause, Math.max(100, delay * 2));
      if (isRefusal(error)) this.giveUp(entry, codeOf(error));
      else if (!this.isOver(entry, next, codeOf(error))) await this.writeAlone(entry, next * (0.5 + Math.random() / 2));
    }
  }

  private async writeOne(outcome: OutcomeToWrite): Promise<SettleAnswer> {
    const { withHook } = outcome;
    if (!withHook) return (await this.write([outcome]))[0]!;
    const text = this.text(settleSql, variantFor([outcome]));
    return this.database.shortages.watch('deliveries_settle', () => withHook.write(text, outcome));
  }

  private waitForResources(batch: Entry[]): void {
    for (const entry of batch) {
      // A server that can't write its log fails during the commit.
      entry.uncertain = true;
      entry.outcome = { ...entry.outcome, chainLease: undefined };
    }
    this.unstored.add(batch);
  }

  /**
   * Writes outcomes that wait for resources.
   *
   * @returns false if they go on waiting
   */
  private async writeAgain(batch: Entry[]): Promise<boolean> {
    const outcomes = batch.map(({ outcome }) => outcome);
    try {
      const answers = batch.length === 1 ? [await this.writeOne(outcomes[0]!)] : await this.write(outcomes);
      batch.forEach((entry, index) => this.handle(entry, answers[index]!, 0));
      return true;
    } catch (error) {
      if (batch.length === 1 && !isOutage(error)) {
        void this.writeAlone(batch[0]!, 0);
        return true;
      }
      for (const entry of batch) this.isOver(entry, 0, codeOf(error));
      return this.closed;
    }
  }

  private async waitForDatabase(batch: Entry[]): Promise<void> {
    this.retryDelay = Math.min(longestPause, Math.max(100, this.retryDelay * 2));
    const again: Entry[] = [];
    for (const entry of batch) {
      entry.uncertain = true;
      if (!this.isOver(entry, this.retryDelay, 'PostgreSQL does not respond')) again.push(entry);
    }
    if (again.length === 0) return;
    this.queue.unshift(...again);
    await sleep(this.retryDelay * (0.5 + Math.random() / 2), undefined, { ref: false });
  }

  /**
   * Reports an outcome as `unrecorded` shortly before its lease expires.
   *
   * @returns whether to stop retrying
   */
  private isOver(entry: Entry, wait: number, reason: string): boolean {
    if (this.closed || performance.now() + wait > entry.outcome.giveUpAt) this.giveUp(entry, reason);
    return this.closed;
  }

  private giveUp(entry: Entry, reason: string): void {
    if (entry.isLate) return;
    // While workers are held, one line has named the cause for all, and this process won't repeat the attempt.
    if (this.closed || !this.unstored.holdsWorkers) {
      this.logger.error(
        `The outcome of delivery ${entry.outcome.id}, attempt ${entry.outcome.attempt}, could not be recorded (${reason}), so the delivery will be attempted again.`,
      );
    }
    this.done(entry, 'unrecorded');
    entry.isLate = true;
    // No worker is waiting for the next delivery of the key any more.
    entry.outcome = { ...entry.outcome, chainLease: undefined };
  }

  /**
   * The token is gone after a write whose reply was lost. Checks whether that write was committed, which would explain
   * it.
   */
  private async checkIfWritten(entry: Entry): Promise<void> {
    const { id, attempt: number, settlement } = entry.outcome;
    try {
      const values = [id, number, settlement.attempt?.outcome ?? null, settlement.attempt?.error ?? null];
      const [row] = await this.database.query<{ wrote: boolean }>(
        'deliveries_wrote_before',
        this.text(wroteBeforeSql),
        values,
      );
      this.done(entry, row?.wrote ? 'settled' : 'lost');
    } catch {
      // Retry the write instead, which checks the token again.
      await this.writeAlone(entry, 100);
    }
  }

  private done({ outcome, onSettled, isLate }: Entry, result: SettleResult, next?: Claim): void {
    if (result === 'lost') this.onLost(outcome);
    if (result === 'settled') this.unstored.countStored();
    if (isLate) return;
    this.unwritten -= 1;
    onSettled({ result, next });
    if (this.waitingForRoom.length > 0 && this.unwritten <= backlogLimit) {
      for (const go of this.waitingForRoom.splice(0)) go();
    }
  }
}

const isPlainSuccess = ({ outcome: { settlement, chainLease, stillSending } }: Entry): boolean =>
  settlement.status === 'succeeded' && !settlement.attempt && chainLease === undefined && !stillSending;

const isRun = ({ took }: OutcomeToWrite): boolean => took !== undefined;

const runParameters = (batch: readonly OutcomeToWrite[]): string[] => [
  arrayOf(batch.map(({ took }) => took ?? 'NULL')),
  thisProcess,
];

const storedFailures = (batch: readonly OutcomeToWrite[], rows: readonly SettleRow[]): FinalFailure[] =>
  rows.filter(({ answer }) => answer === 'settled').flatMap(({ after }) => batch[after - 1]!.gaveUp ?? []);

// SQLSTATE classes 22 (data exception) and 23 (constraint violation) mean that the outcome itself is invalid. Other
// errors are temporary: a lock, a standby that is not writable yet, a changed password, a table that is being altered.
const isRefusal = (error: unknown): boolean => /^(22|23)[0-9A-Z]{3}$/.test(codeOf(error));

/** @param askedAt `performance.now()` before the statement was sent */
const answerOf = (row: SettleRow, chainToken: string, askedAt: number): SettleAnswer => ({
  answer: row.answer,
  next: row.id === null ? undefined : claimOf(row, row, chainToken, askedAt),
});

/**
 * The parameters of the settle statement for a batch.
 *
 * @param chainToken token for the next deliveries of the same ordering keys
 */
function settleParameters(batch: readonly OutcomeToWrite[], chainToken: string): unknown[] {
  const variant = variantFor(batch);
  return [
    arrayOf(batch.map((entry) => entry.id)),
    arrayOf(batch.map((entry) => entry.token)),
    batch.map((entry) => entry.settlement.status),
    batch.map(({ settlement }) => (settlement.status === 'pending' ? settlement.dueIn : null)),
    batch.map((entry) => entry.settlement.attempt?.outcome ?? null),
    batch.map((entry) => entry.settlement.attempt?.error ?? null),
    batch.map((entry) => (entry.settlement.attempt || isRun(entry) ? new Date(entry.startedAt) : null)),
    batch.map((entry) => entry.chainLease ?? null),
    batch.map((entry) => entry.stillSending ?? false),
    chainToken,
    ...(variant ? [JSON.stringify(batch.map(({ thrown }) => thrown)), ...runParameters(batch)] : []),
    ...(variant === '_interrupted' ? [batch.map(({ isInterrupted }) => isInterrupted === true)] : []),
  ];
}

function variantFor(batch: readonly OutcomeToWrite[]): '_interrupted' | '_detailed' | undefined {
  if (batch.some(({ isInterrupted }) => isInterrupted)) return '_interrupted';
  return batch.some((outcome) => outcome.thrown ?? isRun(outcome)) ? '_detailed' : undefined;
}

const hookTries = 3;

/**
 * Writes a failure and calls the channel's `onFailed`, in one transaction of the application's database client.
 *
 * If the hook throws, the transaction is rolled back and retried. After three errors the failure is written without the
 * hook: a broken hook must not keep a delivery from ending.
 */
export class HookedWrite {
  private readonly logger = new DeliveriesLogger();
  private tries = 0;

  constructor(
    private readonly open: Queue['transaction'],
    private readonly hook: (tx: TransactionHandle) => Promise<void> | void,
  ) {}

  write(text: string, outcome: OutcomeToWrite): Promise<SettleAnswer> {
    return this.open(async (tx: TransactionHandle) => {
      // Clients encode lists and times differently, so all parameters are text.
      const values = settleParameters([outcome], newClaimToken()).map(textOf);
      const rows = await openTransaction(tx).query(text.replaceAll(/\$\d+/g, '$&::text'), values);
      const [answer] = textColumns(rows, ['answer']) as [SettleAnswer['answer']];
      if (answer === 'settled' && this.tries < hookTries) await this.callHook(tx, outcome);
      // There is no next delivery: the chain only continues after a success.
      return { answer };
    });
  }

  private async callHook(tx: TransactionHandle, outcome: OutcomeToWrite): Promise<void> {
    this.tries += 1;
    try {
      await inOwnContext(() => this.hook(tx));
      // Fails here instead of at the commit if a deferred constraint is violated, or if the hook swallowed the error of
      // a statement. In the latter case PostgreSQL would silently turn COMMIT into ROLLBACK.
      await openTransaction(tx).query('SET CONSTRAINTS ALL IMMEDIATE', []);
    } catch (error) {
      this.logger.error(
        `onFailed of delivery ${outcome.id} threw ${codeOf(error)} (try ${this.tries} of ${hookTries}${
          this.tries === hookTries ? '; the failure is recorded without it' : ''
        }).`,
      );
      throw new HookFailedError();
    }
  }
}

/** A parameter of the settle statement as text. In an array literal, values are written as in JSON. */
const textOf = (value: unknown): string =>
  Array.isArray(value) ? `{${value.map((each) => JSON.stringify(each)).join()}}` : String(value);

/** Rolls the transaction back. It has the code of a serialization failure, so that the write is retried. */
class HookFailedError extends Error {
  readonly code = '40001';
}
