import type { TransactionHandle } from '../clients/adapter';
import type { Fate, OpenWithCallback } from '../clients/application-pool';
import { openTransaction } from '../clients/registry';
import { getAsyncValue, withAsyncValue } from '../../core/process/async-values';
import { isAbortedError, isConflictError } from '../clients/errors';
import { MisuseWarnings } from './misuse-warnings';
import { Scope } from './scope';
import { Turns } from './turns';

/** Adopted transactions belong to a data source, and not to one module. */
const warnings = new MisuseWarnings();

/** The key of the async value that holds the innermost level which the calling code has left. */
const leftLevel = {};

/** A lock that a transaction around the calling code has. */
interface CallerLock {
  readonly connection: object;
  /** The number of callbacks from the calling code up to the one that has the lock. */
  readonly levels: number;
}

/** Work that calls have put off until the outermost callback of their transaction has returned. */
export interface FinalStep {
  /** Runs before the commit, and prevents it by rejecting. */
  run(): Promise<void>;
  /** Runs before the commit or rollback, whether or not `run` did. */
  close(): void;
}

/**
 * The callback of a transaction or savepoint that the application has opened with `dataSource.transaction`, or a
 * channel's `onFailed`. Calls without a `tx` find it in the async context, and join it. Each instance is a "level": the
 * transaction itself, a savepoint in it, or a call that has joined one of those.
 *
 * Every such transaction has one, so unlike a {@link Scope} it doesn't watch statements. It only keeps a call out of
 * savepoints that run beside it, and makes the commit or rollback wait for the calls that have joined.
 */
export class AdoptedTransaction {
  /** The error that prevents the commit, because a failed call could not be undone alone. */
  fatalError: Error | undefined;
  /** How far this level has got. It is `draining` while it waits for its calls and runs its final steps. */
  state: 'open' | 'draining' | 'committing' | 'rolling back' | Fate = 'open';
  /** The modules' scopes around the callback. */
  private readonly outerScopes = Scope.all();
  /** Orders the calls that have joined. Most transactions have none. */
  private turns: Turns | undefined;
  /** Whether a call has failed, which may have aborted the transaction. */
  private hasFailedCall = false;
  /** The serialization failure or deadlock of a call, with which this level rejects instead of the call. */
  private conflict: unknown;
  private finalSteps: FinalStep[] | undefined;
  /** The level whose callback has started this one, in any transaction. It is dropped when this callback ends. */
  private caller = AdoptedTransaction.nearest();
  /** The keys that calls in this level have locked at once, each with the connection that has the lock. */
  private locks: Map<string, object> | undefined;
  private endListeners: ((fate: Fate) => void)[] | undefined;

  /**
   * @param source the data source, whose modules may all join
   * @param isCall whether this level is only a joined call, which has no outcome of its own
   */
  private constructor(
    private readonly source: object,
    readonly tx: TransactionHandle,
    readonly parent: AdoptedTransaction | undefined,
    readonly isCall: boolean,
  ) {}

  /**
   * Opens a transaction of the application, and adopts its callback.
   *
   * @param outerTx set if this opens a savepoint in that transaction
   */
  static adopt<T>(source: object, open: OpenWithCallback<T>, outerTx?: TransactionHandle): Promise<T> {
    if (!outerTx) return AdoptedTransaction.runLevel(source, open, undefined);
    const parent = AdoptedTransaction.of(source);
    // A savepoint becomes a level only directly inside the callback of the transaction that it belongs to.
    if (parent?.tx !== outerTx || !parent.isInnermost) return open((_, callback) => callback());
    return parent.takeTurn(() => AdoptedTransaction.runLevel(source, open, parent), { isSavepoint: true });
  }

  /** Returns the innermost one around the calling code that has neither resolved nor rejected. */
  static around(source: object): AdoptedTransaction | undefined {
    return AdoptedTransaction.all()
      .find((candidate) => candidate.source === source)
      ?.findUnfinished();
  }

  /** Returns the innermost one around the calling code whose callback is still running. */
  static of(source: object): AdoptedTransaction | undefined {
    let adopted = AdoptedTransaction.around(source);
    while (adopted && !adopted.isOpen) adopted = adopted.parent;
    return adopted;
  }

  /** Returns the one whose callback has started the calling code, if it is now ending. The code may have left it. */
  static nearestEnding(): AdoptedTransaction | undefined {
    const nearest = AdoptedTransaction.nearest()?.findUnfinished();
    return nearest?.isOpen ? undefined : nearest;
  }

  /** Runs `work` outside the adopted transaction of `source`, or outside all if no source is given. */
  static leave<T>(work: () => T, source?: object): T {
    const all = AdoptedTransaction.all();
    if (all.length === 0) return work();
    const others = source ? all.filter((other) => other.source !== source) : [];
    return withAsyncValue(leftLevel, all.at(-1), () => withAsyncValue(AdoptedTransaction, others, work));
  }

  /** Finds the lock on `key` among the running callbacks around the calling code, including those that it has left. */
  static findLock(source: object, key: string): CallerLock | undefined {
    let levels = 0;
    for (let level = AdoptedTransaction.nearest(); level?.isOpen; level = level.caller) {
      levels += 1;
      const connection = level.source === source && level.locks?.get(key);
      if (connection) return { connection, levels };
    }
    return undefined;
  }

  /** Returns the innermost level around the calling code, even if the code has left it. */
  private static nearest(): AdoptedTransaction | undefined {
    return AdoptedTransaction.all().at(-1) ?? (getAsyncValue(leftLevel) as AdoptedTransaction | undefined);
  }

  /** Returns the innermost one of each source around the calling code. */
  private static all(): readonly AdoptedTransaction[] {
    return (getAsyncValue(AdoptedTransaction) as AdoptedTransaction[] | undefined) ?? [];
  }

  /** Runs a transaction, a savepoint or a joined call, and reports its outcome. */
  private static async runLevel<T>(
    source: object,
    open: OpenWithCallback<T>,
    parent: AdoptedTransaction | undefined,
    { isCall = false } = {},
  ): Promise<T> {
    let adopted: AdoptedTransaction | undefined;
    let isKept = false;
    try {
      const result = await open((tx, callback) => {
        // The option `transaction` may run this again.
        adopted?.end(false);
        adopted = new AdoptedTransaction(source, tx, parent, isCall);
        return adopted.runAdoptedCallback(callback);
      });
      isKept = true;
      return result;
    } finally {
      adopted?.end(isKept);
    }
  }

  /** Whether the callback is still running, so that calls can join it. */
  get isOpen(): boolean {
    return this.state === 'open';
  }

  /** Whether no scope of a module has begun between this callback and the calling code. */
  get isInnermost(): boolean {
    return Scope.all().every((scope) => this.outerScopes.includes(scope));
  }

  /**
   * Runs a call in this transaction, as soon as no savepoint of other code could undo it.
   *
   * @param options.isSavepoint whether `work` sets a savepoint, so that no other call may run beside it
   */
  async join<T>(work: () => Promise<T>, { isSavepoint = false } = {}): Promise<T> {
    try {
      return await this.takeTurn(work, { isSavepoint });
    } catch (error) {
      this.hasFailedCall = true;
      if (!isSavepoint && isConflictError(error)) this.conflict = error;
      throw error;
    }
  }

  /** Runs `work` with this as the adopted transaction of its source. */
  enter<T>(work: () => T): T {
    const others = AdoptedTransaction.all().filter((other) => other.source !== this.source);
    return withAsyncValue(AdoptedTransaction, [...others, this], work);
  }

  /** Notes that a call has locked `key` until the commit. */
  noteLock(key: string, connection: object): void {
    (this.locks ??= new Map()).set(key, connection);
  }

  /** Adds a step to the end of the outermost callback. Call it from a running call. */
  addFinalStep(step: FinalStep): void {
    if (this.parent) this.parent.addFinalStep(step);
    else (this.finalSteps ??= []).push(step);
  }

  /** Resolves when this level has ended. A released savepoint counts as committed. */
  waitForEnd(): Promise<Fate> {
    const { state } = this;
    if (state === 'committed' || state === 'rolled back') return Promise.resolve(state);
    return new Promise((resolve) => (this.endListeners ??= []).push(resolve));
  }

  /** Resolves to true after the outermost commit, and to false after a rollback. */
  async waitForOutcome(): Promise<boolean> {
    const isKept = (await this.waitForEnd()) === 'committed';
    return isKept && this.parent ? await this.parent.waitForOutcome() : isKept;
  }

  /**
   * Runs the callback, waits for the calls that it has not awaited, and then runs the final steps.
   * `awaiting-callers.ts` looks for this name in call stacks.
   */
  async runAdoptedCallback<T>(callback: () => Promise<T>): Promise<T> {
    let result: T;
    try {
      try {
        result = await this.enter(callback);
        this.state = 'draining';
      } finally {
        if (this.isOpen) this.state = 'rolling back';
        this.caller = undefined;
        const drained = this.turns?.drain();
        if (drained) await drained;
      }
      if (this.conflict !== undefined) throw this.conflict;
      if (this.fatalError) throw this.fatalError;
      // PostgreSQL would answer the COMMIT of an aborted transaction with a silent rollback.
      if (this.hasFailedCall) await openTransaction(this.tx).query(`SELECT '' AS intact`, []);
      if (this.finalSteps) for (const step of this.finalSteps) await step.run();
      this.state = 'committing';
      return result;
    } catch (error) {
      this.state = 'rolling back';
      // A loop that retries the transaction looks for the conflict, and not for what has followed from it.
      throw this.conflict !== undefined && isAbortedError(error) ? this.conflict : error;
    } finally {
      if (this.finalSteps) for (const step of this.finalSteps) step.close();
    }
  }

  /** Runs `work` when it is its turn. It gets its own level, so that the calls of its hooks don't wait for it. */
  private takeTurn<T>(work: () => Promise<T>, { isSavepoint }: { readonly isSavepoint: boolean }): Promise<T> {
    this.turns ??= new Turns(warnings);
    return this.turns.take(isSavepoint, () =>
      AdoptedTransaction.runLevel(this.source, (around) => around(this.tx, work), this, { isCall: true }),
    );
  }

  /** Returns this level, or else the innermost one around it, to which a call that begins now belongs. */
  private findUnfinished(): AdoptedTransaction | undefined {
    const hasEnded = this.isCall ? !this.isOpen : this.state === 'committed' || this.state === 'rolled back';
    return hasEnded ? this.parent?.findUnfinished() : this;
  }

  /** Records the level's outcome. The locks of a released savepoint pass to its parent. */
  private end(isKept: boolean): void {
    const fate = isKept ? 'committed' : 'rolled back';
    this.state = fate;
    if (isKept && this.locks) for (const [key, connection] of this.locks) this.parent?.noteLock(key, connection);
    for (const listener of this.endListeners ?? []) listener(fate);
  }
}
