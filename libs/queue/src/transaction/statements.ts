import * as timers from 'node:timers/promises';
import type { ClientTransaction, TransactionHandle } from '../clients/adapter';
import { asyncValue, withAsyncValue } from '../process/async-values';
import { clientOf, connectionBehind } from '../clients/registry';
import { committing, explainAborted, rolledBack, saysAborted } from './refusals';
import { revocable } from './revocable';
import type { Traps } from './traps';
import type { Gate, Watch } from '../clients/watch';

/** Read now, because the application's tests may replace timers with fake ones. */
const nextTurn = timers.setImmediate;

/**
 * How many statements in a row a callback may leave behind without `await`. An endless loop must not prevent the
 * commit.
 */
const longestChain = 100;

/** The code that a statement belongs to: the callback of the transaction, or of a call that has joined it. */
export interface Author {
  readonly isRolledBack: boolean;
  isWithin(outer: Author): boolean;
}

/** The author of the module's own statements, such as SAVEPOINT. */
const ourselves: Author = { isRolledBack: false, isWithin: () => true };

interface Running {
  readonly author: Author | undefined;
  /** A call such as `record`, which may still send statements. */
  readonly isCall: boolean;
}

/**
 * Sees the statements of a transaction that the module has opened: whose they are, which are running, and whether one
 * has failed.
 */
export class Statements implements Gate {
  /** For the application's code. */
  tx!: TransactionHandle;
  client!: ClientTransaction;
  /** While it is `finishing`, statements still run, but the transaction packages no longer hand it out. */
  state: 'open' | 'finishing' | 'committing' | 'committed' | 'rolled back' = 'open';
  /** Whether a transaction package knows it too. */
  isShared = false;
  hasFailedToEnd = false;
  /** Counts the application's statements other than SELECT. */
  writes = 0;
  /** Returns what a statement of the application has to wait for. Needs {@link canHold}. */
  hold: ((text: string) => Promise<unknown> | undefined) | undefined;
  private watch!: Watch;
  private readonly running = new Set<Running>();
  private readonly waiting: (() => void)[] = [];
  /** The open savepoints, and whether each contains statements of other authors. */
  private readonly savepoints = new Map<Author, boolean>();
  private mayHaveFailed = false;
  private failure: unknown;

  private constructor(
    private readonly opened: TransactionHandle,
    private readonly traps: Traps,
  ) {}

  static async of(opened: TransactionHandle, traps: Traps): Promise<Statements> {
    const statements = new Statements(opened, traps);
    statements.watch = await clientOf(opened).watch(statements, opened);
    const handle = (statements.watch.handle ?? opened) as TransactionHandle;
    statements.client = clientOf(handle);
    statements.tx = revocable(handle, () => statements.refuseIfRolledBack());
    return statements;
  }

  get isClosed(): boolean {
    return this.state !== 'open' && this.state !== 'finishing';
  }

  /** It takes no new work, and its outcome is not known yet. */
  get isEnding(): boolean {
    return this.state === 'finishing' || this.state === 'committing';
  }

  /** Whether it is waiting for the database. */
  get isBusy(): boolean {
    return [...this.running].some(({ isCall }) => !isCall);
  }

  get canHold(): boolean {
    return this.watch.canHold ?? false;
  }

  /** The statements of `work`, and of all that it starts, belong to this author. */
  by<T>(author: Author, work: () => T): T {
    return withAsyncValue(this, author, work);
  }

  own<T>(work: () => T): T {
    return this.by(ourselves, work);
  }

  async send<T>(run: () => Promise<T>, text = ''): Promise<T> {
    const { author } = this;
    const running = { author, isCall: false };
    this.running.add(running);
    try {
      const held = this.heldFor(author, text);
      if (held) await held;
      this.check(author);
      if (author !== ourselves && !/^\s*SELECT\b/i.test(text)) this.writes += 1;
      return await run();
    } catch (error) {
      this.mayHaveFailed = true;
      if (!saysAborted(error)) this.failure = error;
      throw error;
    } finally {
      this.finish(running);
    }
  }

  admit(): Promise<unknown> | undefined {
    this.check(this.author);
    this.mayHaveFailed = true;
    return this.heldFor(this.author, '');
  }

  noteFailedEnd(): void {
    this.hasFailedToEnd = true;
    this.state = 'rolled back';
  }

  isOf(tx: TransactionHandle): boolean {
    return tx === this.tx || tx === this.opened || connectionBehind(tx) === this.client.connection;
  }

  /** Lets the end of a callback wait for a call such as `record`. */
  noteCall(call: Promise<unknown>): void {
    const running = { author: this.author, isCall: true };
    if (!this.watch.isComplete) this.mix(running.author);
    this.running.add(running);
    const finish = (): void => this.finish(running);
    call.then(finish, finish);
  }

  /** Call before SAVEPOINT is sent. */
  beginSavepoint(author: Author): void {
    // Without a known order, a running statement may reach the server after it.
    this.savepoints.set(author, !this.watch.isComplete && this.running.size > 0);
  }

  /** @returns whether statements of other authors may have run in it */
  endSavepoint(author: Author): boolean {
    const isMixed = this.savepoints.get(author) ?? false;
    this.savepoints.delete(author);
    return isMixed;
  }

  /** Drains the callback of the transaction, and then refuses the application's statements. */
  async close(of: Author): Promise<void> {
    const isDrained = await this.drain(of);
    if (!isDrained && this.isShared && !this.isClosed) {
      // The next step of a long chain becomes late work, and the step that is under way ends here.
      this.state = 'finishing';
      await this.drain(of);
    }
    if (!this.isClosed) this.state = 'committing';
  }

  /**
   * Waits for what a callback has started without `await`. Clients take some ticks from a call to its statement.
   *
   * @returns false if it has given up
   */
  async drain(of: Author): Promise<boolean> {
    for (let round = 0; round < longestChain; round += 1) {
      await nextTurn();
      // Once there is late work, a call may be waiting for it.
      const left = [...this.running].filter(({ author, isCall }) => author?.isWithin(of) && !(isCall && this.isEnding));
      if (left.length === 0) return true;
      await Promise.all([this.waitFor(left), this.watch.queued?.()]);
    }
    return false;
  }

  /** Waits for statements that a rollback or commit could overtake. */
  async flush(of: Author): Promise<void> {
    if (this.watch.isComplete) return;
    await this.waitFor([...this.running].filter(({ author, isCall }) => !isCall && author?.isWithin(of)));
  }

  /**
   * After an SQL error that was caught, PostgreSQL would answer COMMIT with a rollback, which most clients don't
   * report.
   */
  async requireIntact(): Promise<void> {
    const isSure = this.watch.isComplete && !this.mayHaveFailed && this.running.size === 0;
    if (!isSure && !this.client.hasEnded?.()) await this.own(() => this.client.query(`SELECT '' AS intact`, []));
  }

  explain(error: unknown): unknown {
    return explainAborted(error, this.failure);
  }

  stop(): void {
    this.watch.stop?.();
  }

  /** Undefined for the client's own statements, such as COMMIT. */
  private get author(): Author | undefined {
    return asyncValue(this) as Author | undefined;
  }

  private heldFor(author: Author | undefined, text: string): Promise<unknown> | undefined {
    return author === ourselves || this.isClosed ? undefined : this.hold?.(text);
  }

  private check(author: Author | undefined): void {
    if (author) this.refuseIfRolledBack();
    if (author?.isRolledBack) throw rolledBack();
    if (author && author !== ourselves && this.state === 'committing') throw committing();
    this.mix(author);
  }

  private refuseIfRolledBack(): void {
    if (this.state === 'rolled back') throw rolledBack();
  }

  private mix(author: Author | undefined): void {
    for (const savepoint of this.savepoints.keys()) {
      if (!author?.isWithin(savepoint)) this.savepoints.set(savepoint, true);
    }
  }

  private finish(running: Running): void {
    this.running.delete(running);
    for (const wake of this.waiting.splice(0)) wake();
  }

  private async waitFor(all: readonly Running[]): Promise<void> {
    if (all.length === 0) return;
    const over = this.traps.waitForStatements();
    for (const each of all) {
      while (this.running.has(each)) await new Promise<void>((resolve) => this.waiting.push(resolve));
    }
    over();
  }
}
