import { withTimeout } from '../../../../utils/src';
import type { Attempt } from '../../core/delivery/delivery';
import { claimLostKind, committedEarlyKind, failed, type Outcome, retry } from '../../core/delivery/outcome';
import type { TransactionHandle } from '../../database/clients/adapter';
import type { Isolation } from '../../database/clients/application-pool';
import { textColumns } from '../../database/clients/reshaped-results';
import type { Queue } from '../../database/queue';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { CallerTransactions } from '../../database/transaction/caller-transactions';
import { queryAsRole } from '../../database/transaction/own-role';
import type { Scope } from '../../database/transaction/scope';
import { reportServerTimeout } from '../../database/transaction/server-timeouts';
import type { StatementTracker } from '../../database/transaction/statements';
import { endTimeoutMs, serverMarginMs, type TransactionGuard } from '../../database/transaction/transaction-guard';
import type { TransactionOpener, Work } from '../../database/transaction/transaction-opener';
import type { Call } from './call';
import { withDetails } from './outcome-details';
import { callOf } from './running-attempt';
import type { SuccessStatements } from './transactional-success.sql';

/** The error that is thrown inside a handler's transaction to make the database client roll back. */
class RollBack extends Error {}

/**
 * Matches the isolation levels that keep one snapshot. At these levels, the success can't be written to a row whose
 * lease was renewed after the transaction's snapshot.
 */
export const snapshotIsolationPattern = /REPEATABLE\s+READ|SERIALIZABLE/i;

/**
 * Matches a handler's SET statement that may run before the module's first query. PostgreSQL allows SET TRANSACTION
 * only before the first query, and other settings may precede it. A change of role doesn't match, because the role must
 * be read first.
 */
const earlySetPattern =
  /^(?:\s|--.*\n|\/\*[^*]*\*\/)*SET\s(?![^]*\b(?:ROLE|AUTHORIZATION)\b)(?:\s*TRANSACTION|[^;]*;?\s*$)/i;

/** The parts of the module that all handlers' transactions share. */
export interface HandlerTransactionParts {
  readonly queue: Queue;
  readonly transactions: CallerTransactions;
  readonly opener: TransactionOpener;
  readonly successStatements: SuccessStatements;
}

/** How far a handler's transaction has got. */
interface Progress {
  /** The handler has ended, or won't be called, so the client is about to commit or roll back. */
  isEnding?: true;
  /**
   * What the module has decided. It commits if it has written the success. It rolls back if the handler didn't succeed
   * or the claim was lost. It restarts if the transaction keeps one snapshot, and the lease might need a renewal.
   */
  decision?: { readonly to: 'commit' | 'roll back'; readonly outcome: Outcome } | { readonly to: 'restart' };
}

/** How a handler's transaction has ended. It has no `error` after a commit. */
type TransactionEnd = { readonly error?: unknown };

/**
 * Runs a handler in one transaction, writes its success there, and ends that transaction if the attempt is aborted.
 * {@link runInTransaction} has the steps between BEGIN and COMMIT, and {@link run} turns their end into an outcome.
 *
 * At the timeout, the connection is closed or the handle is revoked before the rollback. Several clients run a
 * statement that is sent during or after a rollback outside the transaction, where it would commit. A pool of `pg`
 * without an error listener doesn't survive a closed connection.
 */
export class HandlerTransaction {
  private readonly call: Call;
  /** The call's output before the handler, to which each run of the transaction returns. */
  private readonly outputBefore: Call['output'];
  private progress: Progress = {};

  constructor(
    private readonly parts: HandlerTransactionParts,
    private readonly guard: TransactionGuard,
    private readonly attempt: Attempt,
    private readonly work: Work<Outcome>,
    private readonly isolation: Isolation | undefined,
  ) {
    this.call = callOf(attempt)!;
    this.outputBefore = this.call.output;
  }

  /** Returns the attempt's outcome, or `restart` if the handler needs another transaction and a longer lease. */
  async run(): Promise<Outcome | 'restart'> {
    const { attempt, call, guard } = this;
    const end = await this.runUntilEnd();
    const { decision } = this.progress;
    if (decision?.to === 'restart') return 'restart';
    // The writes were committed without the success, so a retry would repeat them.
    if (decision?.to !== 'commit' && (await guard.isCommitted())) return failed(committedEarlyKind);
    if (!('error' in end)) return decision!.outcome;
    // After a timeout of the attempt, the server may have applied our own limit.
    if (!attempt.signal.aborted) reportServerTimeout(call.first.delivery.lane!, end.error, guard.connectionError);
    // If the module has decided to roll back, it has thrown to do so, and its outcome counts instead of the error.
    if (decision?.to !== 'roll back') throw end.error;
    return decision.outcome;
  }

  /** Whether the application's option `transaction` opens the transaction. */
  private get isOpenedByOption(): boolean {
    return this.parts.queue.options.transaction !== undefined;
  }

  /** Opens the transaction, and waits for its end. If the attempt is aborted, it doesn't wait for the handler. */
  private async runUntilEnd(): Promise<TransactionEnd> {
    const { attempt, guard } = this;
    let stop!: (reason: unknown) => void;
    const stopped = new Promise<never>((_, reject) => (stop = reject));
    stopped.catch(() => undefined);
    const ended = this.parts.opener
      .open((tx, scope) => Promise.race([this.runInTransaction(tx, scope), stopped]), {
        isolation: this.isOpenedByOption ? undefined : this.isolation,
        timeout: Math.ceil(attempt.remaining()) + serverMarginMs,
        onConnection: (connection) => guard.watch(connection),
      })
      .then(
        (): TransactionEnd => ({}),
        (error: unknown) => ({ error }),
      );
    const end = await Promise.race([ended, whenAborted(attempt.signal)]);
    return end ?? (await this.endAborted(ended, () => stop(attempt.signal.reason)));
  }

  /**
   * Waits briefly for a transaction that is ending by itself, and otherwise abandons it.
   *
   * @param stop rejects the transaction's callback
   */
  private async endAborted(ended: Promise<TransactionEnd>, stop: () => void): Promise<TransactionEnd> {
    // The connection of an ending transaction may be on the way back to the pool, where it must not be closed.
    let lateEnd: TransactionEnd | undefined;
    if (this.progress.isEnding) {
      await withTimeout(
        endTimeoutMs,
        ended.then((end) => (lateEnd = end)),
      );
    }
    if (!lateEnd) {
      await this.guard.abandon(() => {
        stop();
        return ended;
      });
    }
    return lateEnd ?? { error: this.attempt.signal.reason };
  }

  /** Runs everything between BEGIN and COMMIT. The option `transaction` may call it again. */
  private async runInTransaction(tx: TransactionHandle, scope: Scope): Promise<void> {
    const { signal } = this.attempt;
    const { statements } = scope;
    this.progress = {};
    this.call.output = this.outputBefore;
    signal.throwIfAborted();
    // This listener must come before those of the handler, which may want to write.
    signal.addEventListener('abort', () => {
      if (!this.progress.isEnding) scope.abort();
    });
    await this.guard.attach(statements.client);
    await this.applyIsolation(statements);
    // The transaction is entered first, so that the success is not written if it ends early, as Prisma's do after their
    // timeout.
    const enter = this.enterLate(tx, statements);
    if (!statements.canHold) await enter();
    signal.throwIfAborted();
    const outcome = await this.parts.opener.surround(scope, this.work).finally(() => (this.progress.isEnding = true));
    signal.throwIfAborted();
    await this.settle(outcome, enter, statements);
  }

  /** Sets the handler's isolation level, or rolls back for a restart if the application has chosen a higher one. */
  private async applyIsolation(statements: StatementTracker): Promise<void> {
    const { isolation } = this;
    if (isolation && this.isOpenedByOption) {
      await statements.client.query(`SET TRANSACTION ISOLATION LEVEL ${isolation}`, []);
    }
    if (!isolation && this.call.lease.renews && (await this.isOpenedWithSnapshot(statements))) {
      this.progress = { isEnding: true, decision: { to: 'restart' } };
      throw new RollBack();
    }
  }

  /**
   * Whether the transaction was opened at an isolation level that keeps one snapshot. The option `transaction` or a
   * `TransactionHost` may have chosen the level, and may have taken the snapshot already.
   */
  private async isOpenedWithSnapshot({ client }: StatementTracker): Promise<boolean> {
    if (this.parts.queue.applicationPool && !this.isOpenedByOption) return false;
    const columns = ['transaction_isolation'];
    const [level] = textColumns(await client.query('SHOW transaction_isolation', [], undefined, columns), columns);
    return typeof level === 'string' && snapshotIsolationPattern.test(level);
  }

  /**
   * Enters the transaction and sets its timeouts, but only before the handler's first statement other than SET.
   *
   * @returns a function that does so at once, unless it has been done
   */
  private enterLate(tx: TransactionHandle, statements: StatementTracker): () => Promise<CallerTransaction> {
    const { attempt, call, guard } = this;
    let entered: Promise<CallerTransaction> | undefined;
    let leaseExtended: Promise<void> | undefined;
    const enter = (): Promise<CallerTransaction> => {
      entered ??= statements.runAsModule(async () => {
        await leaseExtended;
        const joined = await this.parts.transactions.enterWith(tx, (token) =>
          guard.begin(statements.client, attempt.remaining(), token),
        );
        statements.hold = undefined;
        return joined;
      });
      return entered;
    };
    statements.hold = (text) => {
      if (entered || !earlySetPattern.test(text)) return enter();
      if (snapshotIsolationPattern.test(text)) leaseExtended ??= call.lease.cover(attempt.remaining());
      return leaseExtended;
    };
    return enter;
  }

  /** Writes the success of all of the call's deliveries, or else throws to roll back. */
  private async settle(
    outcome: Outcome,
    enter: () => Promise<CallerTransaction>,
    { client }: StatementTracker,
  ): Promise<void> {
    const { call, guard } = this;
    // A skip of several retries counts for none of them; see `isInconclusive`.
    const succeeds = outcome.type === 'succeeded' || (outcome.type === 'skipped' && !call.isSharedRetry);
    if (!succeeds) this.rollBackWith(outcome);
    const joined = await enter();
    const { statement, values } = this.parts.successStatements.build(call, outcome, guard.xid!);
    const settled = await queryAsRole(guard.role, client, joined, statement, values);
    if (settled.length !== call.claims.length) this.rollBackWith(lostClaimOutcome(settled.length));
    this.progress.decision = { to: 'commit', outcome: withDetails(outcome, { isStored: true }) };
  }

  /** Makes the client roll back, and the attempt end with `outcome`. */
  private rollBackWith(outcome: Outcome): never {
    this.progress.decision = { to: 'roll back', outcome };
    throw new RollBack();
  }
}

/**
 * The outcome of a transaction that could not settle all deliveries of its call. If it settled none, the cause may be
 * the transaction itself, and another run could end the same way.
 */
const lostClaimOutcome = (settledCount: number): Outcome =>
  settledCount > 0 ? withDetails(retry(claimLostKind), { hasLostClaim: true }) : retry(claimLostKind);

/** Resolves when `signal` is aborted. */
const whenAborted = (signal: AbortSignal): Promise<undefined> =>
  new Promise((resolve) =>
    signal.aborted ? resolve(undefined) : signal.addEventListener('abort', () => resolve(undefined)),
  );
