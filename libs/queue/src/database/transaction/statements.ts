import * as timers from 'node:timers/promises';
import type { ClientTransaction, TransactionHandle } from '../clients/adapter';
import { getAsyncValue, withAsyncValue } from '../../core/process/async-values';
import { clientOf, connectionBehind } from '../clients/registry';
import { findTransactionControls } from '../connections/transaction-control';
import { committingError, rolledBackError } from './refusals';
import { revocable } from './revocable';
import type { MisuseWarnings } from './misuse-warnings';
import type { Gate, Watch } from '../clients/watch';

/** Waits for the next turn of the event loop. It is read on import, because the application's tests may fake timers. */
const nextEventLoopTurn = timers.setImmediate;

/**
 * How many statements in a row the commit waits for, if a callback has left them behind without `await`. An endless
 * loop must not prevent the commit.
 */
const maxDrainRounds = 100;

/** The code that a statement belongs to: the callback of the transaction, or of a call that has joined it. */
export interface StatementAuthor {
  readonly isRolledBack: boolean;
  isWithin(outer: StatementAuthor): boolean;
}

/** The author of the module's own statements, such as SAVEPOINT. */
const moduleAuthor: StatementAuthor = { isRolledBack: false, isWithin: () => true };

const setsSavepoint = (text: string): boolean => findTransactionControls(text).some(({ does }) => does === 'savepoint');

/** A statement, or a call such as `record`, that is in progress in the transaction. */
interface RunningWork {
  readonly author: StatementAuthor | undefined;
  /** Whether this is a call such as `record`, which may still send statements, rather than a statement. */
  readonly isCall: boolean;
}

/**
 * Tracks the statements of a transaction that the module has opened: which code sent them, which are running, and
 * whether one has failed.
 */
export class StatementTracker implements Gate {
  /** The transaction object for the application's code. Its statements are tracked, and refused after a rollback. */
  tx!: TransactionHandle;
  /** The client adapter's view of this transaction. */
  client!: ClientTransaction;
  /**
   * The transaction's phase. While it is `finishing`, statements still run, but the transaction packages no longer hand
   * it out.
   */
  state: 'open' | 'finishing' | 'committing' | 'committed' | 'rolled back' = 'open';
  /** Whether a package for `@Transactional()` hands this transaction out too. */
  isShared = false;
  /** Whether the client's COMMIT or ROLLBACK has failed. */
  hasFailedToEnd = false;
  /** Counts the application's statements other than SELECT. */
  writes = 0;
  /** A hook that returns what a statement of the application has to wait for. It requires {@link canHold}. */
  hold: ((text: string) => Promise<unknown> | undefined) | undefined;
  /** The client adapter's interception of this transaction's statements. */
  private watch!: Watch;
  /** The statements and calls that are in progress in the transaction. */
  private readonly running = new Set<RunningWork>();
  /** The callbacks to call when the next statement or call finishes. */
  private readonly waiters: (() => void)[] = [];
  /** The open savepoints, and whether each contains statements of other authors. */
  private readonly savepoints = new Map<StatementAuthor, boolean>();
  /** Whether a statement of the application has been seen to set a savepoint. */
  private hasSetSavepoint = false;
  /** Whether a statement has failed, or has run without its result being seen. */
  private mayHaveFailed = false;

  private constructor(
    private readonly opened: TransactionHandle,
    private readonly warnings: MisuseWarnings,
  ) {}

  /** Starts tracking the statements of a transaction that was just opened. */
  static async start(opened: TransactionHandle, warnings: MisuseWarnings): Promise<StatementTracker> {
    const statements = new StatementTracker(opened, warnings);
    statements.watch = await clientOf(opened).watch(statements, opened);
    const handle = (statements.watch.handle ?? opened) as TransactionHandle;
    statements.client = clientOf(handle);
    statements.tx = revocable(handle, () => statements.refuseIfRolledBack());
    return statements;
  }

  /** Whether the transaction has stopped taking the application's statements. */
  get isClosed(): boolean {
    return this.state !== 'open' && this.state !== 'finishing';
  }

  /** Whether the transaction takes no new work, but its outcome is not known yet. */
  get isEnding(): boolean {
    return this.state === 'finishing' || this.state === 'committing';
  }

  /** Whether a statement of the transaction is waiting for the database. */
  get isBusy(): boolean {
    return [...this.running].some(({ isCall }) => !isCall);
  }

  /** Whether this client lets the module see a statement's text, and run other statements before it. */
  get canHold(): boolean {
    return this.watch.canHold ?? false;
  }

  /** Whether the application has set a savepoint, or its client doesn't show whether it has. */
  get mayHaveSavepoint(): boolean {
    return this.hasSetSavepoint || !this.canHold;
  }

  /** Runs `work` so that its statements, and those of everything that it starts, belong to `author`. */
  runAs<T>(author: StatementAuthor, work: () => T): T {
    return withAsyncValue(this, author, work);
  }

  /** Runs `work` so that its statements count as the module's own, not as the application's. */
  runAsModule<T>(work: () => T): T {
    return this.runAs(moduleAuthor, work);
  }

  /** Runs and tracks a statement. It rejects instead if the statement's author may no longer use the transaction. */
  async send<T>(run: () => Promise<T>, text = ''): Promise<T> {
    const { author } = this;
    const running = { author, isCall: false };
    this.running.add(running);
    try {
      const turn = this.holdFor(author, text);
      if (turn) await turn;
      this.checkAuthor(author);
      if (author !== moduleAuthor && !/^\s*SELECT\b/i.test(text)) this.writes += 1;
      if (author !== moduleAuthor && setsSavepoint(text)) this.hasSetSavepoint = true;
      return await run();
    } catch (error) {
      this.mayHaveFailed = true;
      throw error;
    } finally {
      this.finish(running);
    }
  }

  /** Admits a statement whose end can't be seen, such as a cursor, and returns what it has to wait for. */
  admit(): Promise<unknown> | undefined {
    this.checkAuthor(this.author);
    this.mayHaveFailed = true;
    return this.holdFor(this.author, '');
  }

  /** Records that the client's COMMIT or ROLLBACK has failed, so the transaction counts as rolled back. */
  markCommitOrRollbackFailed(): void {
    this.hasFailedToEnd = true;
    this.state = 'rolled back';
  }

  /** Whether `tx` is a handle of the transaction that is tracked here. */
  ownsHandle(tx: TransactionHandle): boolean {
    return tx === this.tx || tx === this.opened || connectionBehind(tx) === this.client.connection;
  }

  /** Tracks a call such as `record`, so that the end of the callback waits for it. */
  trackCall(call: Promise<unknown>): void {
    const running = { author: this.author, isCall: true };
    if (!this.watch.isComplete) this.markSavepointsMixed(running.author);
    this.running.add(running);
    const finish = (): void => this.finish(running);
    call.then(finish, finish);
  }

  /** Starts tracking whose statements run in `author`'s savepoint. Call this before SAVEPOINT is sent. */
  beginSavepoint(author: StatementAuthor): void {
    // Without a known order, a running statement may reach the server after it.
    this.savepoints.set(author, !this.watch.isComplete && this.running.size > 0);
  }

  /** Stops tracking `author`'s savepoint, and returns whether statements of other authors may have run in it. */
  endSavepoint(author: StatementAuthor): boolean {
    const isMixed = this.savepoints.get(author) ?? false;
    this.savepoints.delete(author);
    return isMixed;
  }

  /** Waits for what the transaction's callback has left running, and then refuses the application's statements. */
  async close(owner: StatementAuthor): Promise<void> {
    const isDrained = await this.drain(owner);
    if (!isDrained && this.isShared && !this.isClosed) {
      // The next step of a long chain becomes late work, and the step that is under way ends here.
      this.state = 'finishing';
      await this.drain(owner);
    }
    if (!this.isClosed) this.state = 'committing';
  }

  /**
   * Waits for what a callback has started without `await`. Clients take some ticks from a call to its statement.
   *
   * @returns false if work is still running after {@link maxDrainRounds} rounds
   */
  async drain(owner: StatementAuthor): Promise<boolean> {
    for (let round = 0; round < maxDrainRounds; round += 1) {
      await nextEventLoopTurn();
      // Once there is late work, a call may be waiting for it.
      const left = [...this.running].filter(
        ({ author, isCall }) => author?.isWithin(owner) && !(isCall && this.isEnding),
      );
      if (left.length === 0) return true;
      await Promise.all([this.waitFor(left), this.watch.queued?.()]);
    }
    return false;
  }

  /** Waits for an author's running statements, if the client's rollback or commit could overtake them. */
  async flush(owner: StatementAuthor): Promise<void> {
    if (this.watch.isComplete) return;
    await this.waitFor([...this.running].filter(({ author, isCall }) => !isCall && author?.isWithin(owner)));
  }

  /**
   * Rejects if the transaction is aborted. After an SQL error that was caught, PostgreSQL would answer COMMIT with a
   * rollback, which most clients don't report.
   */
  async requireIntact(): Promise<void> {
    const isKnownIntact = this.watch.isComplete && !this.mayHaveFailed && this.running.size === 0;
    if (!isKnownIntact && !this.client.hasEnded?.()) {
      await this.runAsModule(() => this.client.query(`SELECT '' AS intact`, []));
    }
  }

  /** Stops intercepting the statements of the transaction's connection. */
  stop(): void {
    this.watch.stop?.();
  }

  /** The author of the statement that is being sent. It is undefined for the client's own, such as COMMIT. */
  private get author(): StatementAuthor | undefined {
    return getAsyncValue(this) as StatementAuthor | undefined;
  }

  /** Returns the promise that a statement has to wait for before it is sent, if there is one. */
  private holdFor(author: StatementAuthor | undefined, text: string): Promise<unknown> | undefined {
    return author === moduleAuthor || this.isClosed ? undefined : this.hold?.(text);
  }

  /** Throws if `author` may no longer send statements, and otherwise notes the statement in the open savepoints. */
  private checkAuthor(author: StatementAuthor | undefined): void {
    if (author) this.refuseIfRolledBack();
    if (author?.isRolledBack) throw rolledBackError();
    if (author && author !== moduleAuthor && this.state === 'committing') throw committingError();
    this.markSavepointsMixed(author);
  }

  private refuseIfRolledBack(): void {
    if (this.state === 'rolled back') throw rolledBackError();
  }

  /** Marks each open savepoint that `author` is outside of as containing another author's statements. */
  private markSavepointsMixed(author: StatementAuthor | undefined): void {
    for (const savepoint of this.savepoints.keys()) {
      if (!author?.isWithin(savepoint)) this.savepoints.set(savepoint, true);
    }
  }

  /** Removes a statement or call that has ended from the running ones, and wakes the code that waits for it. */
  private finish(running: RunningWork): void {
    this.running.delete(running);
    for (const wake of this.waiters.splice(0)) wake();
  }

  /** Waits until these statements and calls have ended, and warns if that takes long. */
  private async waitFor(all: readonly RunningWork[]): Promise<void> {
    if (all.length === 0) return;
    const cancelWarning = this.warnings.watchWaitForStatements();
    for (const work of all) {
      while (this.running.has(work)) await new Promise<void>((resolve) => this.waiters.push(resolve));
    }
    cancelWarning();
  }
}
