// Presents what `transaction-levels.ts` knows of a query runner through the interfaces of `application-pool.ts`.
import type { PoolClient } from 'pg';
import type { EntityManager, QueryRunner } from 'typeorm';
import type { Fate, FateWatch, FollowedCall, FollowedConnection } from '../application-pool';
import { refuseWithoutTransaction } from '../registry';
import { type ConnectionState, isTypeOrmSavepoint, type Level } from './transaction-levels';

/** Returns a query runner's `pg` connection, and takes one from the pool if necessary. */
export const connectRunner = (runner: QueryRunner): Promise<PoolClient> => runner.connect() as Promise<PoolClient>;

/** Resolves when PostgreSQL has next answered all of a connection's statements such as COMMIT. */
const nextAnswer = (state: ConnectionState): Promise<void> =>
  new Promise((resolve) => (state.onAnswered ??= []).push(resolve));

/** A TypeORM query runner whose transaction and savepoints are tracked. */
export class FollowedRunner implements FollowedConnection {
  constructor(
    private readonly runner: QueryRunner,
    private readonly state: ConnectionState,
  ) {}

  get isInTransaction(): boolean {
    return this.state.levels.length > 0;
  }

  get isChangingLevel(): boolean {
    return this.state.pendingControls > 0;
  }

  async waitForTransactionEnd(): Promise<Fate | undefined> {
    const { state } = this;
    const transaction = state.lastTransaction;
    if (!transaction) return undefined;
    while (state.levels.includes(transaction)) await nextAnswer(state);
    return transaction.fate;
  }

  /** Ties a call such as `record` to the runner's innermost open transaction or savepoint. */
  beginCall(): FollowedCall {
    const level = this.state.levels.at(-1);
    return this.runner.isReleased || !level
      ? refuseWithoutTransaction('typeorm')
      : new RunnerCall(this.runner, this.state, level);
  }

  watchFate(): FateWatch {
    const { state } = this;
    const levels = state.levels.length > 0 ? state.levels : [state.lastTransaction];
    const hasFailed = (): boolean => levels.some((level) => level?.hasFailed);
    const hadFailed = hasFailed();
    const innermost = state.levels.at(-1);
    return {
      isInAutocommit: state.levels.length === 0 && !this.runner.isReleased,
      rejectCommit(error) {
        const level = state.levels.at(-1);
        if (!level || level !== innermost) return false;
        // A savepoint of plain SQL can be rolled back without any further error.
        if (state.levels.length > 1 && !isTypeOrmSavepoint(level.savepoint)) return false;
        level.commitError ??= error;
        return true;
      },
      async read() {
        if (state.pendingControls > 0) await nextAnswer(state);
        const isUndone = levels.some((level) => level?.fate === 'rolled back');
        return isUndone || (hasFailed() && !hadFailed) ? 'rolled back' : levels[0]?.fate;
      },
    };
  }

  /** Sets or removes the function that runs before each COMMIT of this runner. */
  beforeCommit(work: (() => Promise<void>) | undefined): void {
    this.state.beforeCommit = work;
  }
}

/** A call such as `record` on a TypeORM query runner, tied to the transaction or savepoint in which it began. */
class RunnerCall implements FollowedCall {
  /** Whether the call has sent a statement, so that a new savepoint has to wait for it. */
  hasBegun = false;

  constructor(
    readonly connection: QueryRunner,
    private readonly state: ConnectionState,
    readonly level: Level,
  ) {}

  get handle(): EntityManager {
    return this.connection.manager;
  }

  /** Whether the call's transaction or savepoint is the innermost one, and is not about to end. */
  get isCurrent(): boolean {
    const { levels, pendingControls } = this.state;
    return !this.connection.isReleased && pendingControls === 0 && levels.at(-1) === this.level;
  }

  connect(): Promise<PoolClient> {
    return connectRunner(this.connection);
  }

  /** Makes a commit of the runner wait until `running` has succeeded or failed. */
  delayCommit(running: Promise<unknown>): void {
    const { calls } = this.state;
    const ended = running.catch(() => undefined).then(() => calls.delete(this));
    calls.set(this, ended);
  }
}
