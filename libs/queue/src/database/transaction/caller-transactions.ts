import { Injectable } from '@nestjs/common';
import { TransactionRequiredError } from '../../core/errors';
import type { OpenTransaction, TransactionHandle } from '../clients/adapter';
import { isEndedError } from '../clients/errors';
import { adviceFor, connectionBehind, openTransaction } from '../clients/registry';
import { refuseResult } from '../clients/reshaped-results';
import { readEntered } from '../connections/guarded-statement';
import type { PreparedStatement } from '../connections/host-connection';
import { OwnDatabase } from '../connections/own-database';
import { Queue } from '../queue';
import { CallerTransaction, type Transaction } from './caller-transaction';
import {
  type EntryResult,
  type EntryStatement,
  type EntryValues,
  type FirstWrite,
  functionEntry,
  plainEntry,
  plainEntrySql,
  shortcutEntry,
  writeAfterEntering,
} from './entry-statements';
import { FollowedTransaction } from './followed-transaction';
import { GuardedTransaction, unknownOutcomeMessage } from './guarded-transaction';
import { HomeDatabase } from './home-database';
import { asOwnCall } from './late-work';
import { MaybeFloating } from './maybe-floating';
import { OpenBatches } from './open-batches';
import { Scope } from './scope';
import { newToken, spendToken, takeSpentToken } from './tokens';

/** What a call does in its transaction. It gets the `answer` of its first write, if entering has already run that. */
type Work<T> = (tx: CallerTransaction, answer?: string | null) => Promise<T>;

/**
 * Lets calls such as `record` enter a transaction of the application, and gives each a {@link CallerTransaction}. That
 * object keeps the call's statements from running after the transaction has ended, in one of two ways:
 *
 * - A {@link FollowedTransaction} is on the application's pool, whose events report the end. Entering needs no statement.
 * - A {@link GuardedTransaction} is on any other client. Entering stores a token in the transaction, with one of
 *   `entry-statements.ts`, and later statements check that token. Entering also compares the transaction's "home",
 *   which identifies its database and table of deliveries, with the module's.
 */
@Injectable()
export class CallerTransactions {
  readonly batches: OpenBatches;
  private readonly homeDatabase: HomeDatabase;
  private readonly plainEntrySql: PreparedStatement;

  constructor(
    private readonly queue: Queue,
    database: OwnDatabase,
  ) {
    this.batches = new OpenBatches(queue.applicationPool);
    this.homeDatabase = new HomeDatabase(database, queue.schema);
    this.plainEntrySql = plainEntrySql(queue.schema);
  }

  /**
   * Reads the identity of the module's database and table. Call this at startup: later, the callers' transactions may
   * hold all connections of a pooler, and would wait for themselves.
   */
  readHome(): Promise<void> {
    return this.homeDatabase.read();
  }

  /**
   * Runs `work` in the caller's open transaction. With TypeORM, a commit waits until it is done.
   *
   * @throws TransactionRequiredError if no transaction is open, or if it belongs to another database
   */
  join<T>(tx: Transaction, work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    return tx instanceof CallerTransaction ? work(tx) : startTrackedCall(tx, () => this.enterAndRun(tx, work));
  }

  /**
   * Runs `work` like {@link join}, but after a first write. That takes one round trip, or two if the transaction has not
   * written yet.
   *
   * @param work gets the result of that write
   */
  joinWithWrite<T>(
    tx: Transaction,
    first: FirstWrite,
    work: (answer: string, tx: CallerTransaction) => Promise<T>,
  ): Promise<T> {
    const writeThenWork: Work<T> = async (joined, answer) =>
      work(answer ?? (await writeAfterEntering(joined, first)), joined);
    if (tx instanceof CallerTransaction) return writeThenWork(tx);
    return startTrackedCall(tx, () => this.enterAndRun(tx, writeThenWork, first));
  }

  /**
   * Enters a transaction for as long as it lasts, with a statement that the caller has to run anyway.
   *
   * @param enter runs it, and returns the value of its `enterColumn`
   * @throws the same errors as {@link join}
   */
  async enterWith(tx: TransactionHandle, enter: (token: string) => Promise<string>): Promise<CallerTransaction> {
    const token = newToken();
    const entered = readEntered(await enter(token), token);
    const followed = this.queue.applicationPool?.followed(tx);
    if (followed) return new FollowedTransaction(followed.beginCall());
    return await this.checkEntry(tx, openTransaction(tx), token, entered);
  }

  /** Whether a `Shortcut` would save this transaction a round trip. On the application's pool, it wouldn't. */
  takesShortcuts(tx: Transaction): tx is TransactionHandle {
    if (tx instanceof CallerTransaction) return false;
    try {
      return !this.queue.applicationPool?.followed(tx) && this.homeDatabase.isKnown(openTransaction(tx));
    } catch {
      // `join` rejects with the same error.
      return false;
    }
  }

  /**
   * Returns the object that identifies a transaction, which is the same for all calls in it.
   *
   * @throws TransactionRequiredError if `tx` is not a transaction
   */
  connectionOf(tx: Transaction): object {
    return tx instanceof CallerTransaction ? tx.connection : (connectionBehind(tx) ?? openTransaction(tx).connection);
  }

  /** Enters the transaction before it awaits anything, so that the call can't get into the connection's next one. */
  private async enterAndRun<T>(tx: TransactionHandle, work: Work<T>, first?: FirstWrite): Promise<T> {
    const followed = this.queue.applicationPool?.followed(tx)?.beginCall();
    if (!followed) return await this.runWithToken(tx, work, first);
    const joined = new FollowedTransaction(followed);
    const running = work(joined);
    followed.delayCommit(running);
    try {
      return await running;
    } catch (error) {
      throw this.explainFailure(joined, error);
    }
  }

  /** Registers a new token in the transaction, together with the first write if it can, and then runs `work`. */
  private async runWithToken<T>(tx: TransactionHandle, work: Work<T>, first: FirstWrite | undefined): Promise<T> {
    const open = openTransaction(tx);
    const token = newToken();
    const values = { token, home: this.homeDatabase.home ?? null };
    // A shortcut names a function of the module, and would abort a transaction of another database.
    const shortcut = this.homeDatabase.isKnown(open) ? first?.shortcut : undefined;
    const entry = shortcut ? shortcutEntry(shortcut, values) : this.entryWithoutShortcut(open, values, first);
    const entered = entry.read(await this.sendEntry(open, entry));
    const joined = await this.checkEntry(tx, open, token, entered);
    try {
      return await work(joined, entered.answer);
    } catch (error) {
      throw this.explainFailure(joined, error);
    } finally {
      // A shortcut has removed no spent token, so it adds none. Otherwise their list would grow with each call.
      if (!shortcut) spendToken(joined.connection, token);
    }
  }

  /** Chooses between the two forms that also remove the token of an ended call. */
  private entryWithoutShortcut(open: OpenTransaction, values: EntryValues, first?: FirstWrite): EntryStatement {
    const spentToken = takeSpentToken(open.connection);
    return first?.kind === 'function'
      ? functionEntry(first, values, spentToken)
      : plainEntry(this.plainEntrySql, values, spentToken);
  }

  /**
   * Sends the statement that enters a transaction.
   *
   * @throws TransactionRequiredError if the client reports that the transaction has ended
   */
  private sendEntry(open: OpenTransaction, { statement, values, columns, writes }: EntryStatement): Promise<object[]> {
    const sent = open.atOnce?.(statement, values) ?? open.query(statement.text, values, undefined, columns);
    return sent.catch((error: unknown) => {
      if (!isEndedError(error)) throw this.queue.explain(error);
      const mayHaveWritten = writes && open.dropsLateResults;
      const message = mayHaveWritten ? unknownOutcomeMessage : `This transaction has ended. ${adviceFor(open.client)}`;
      throw new TransactionRequiredError(message, { cause: error });
    });
  }

  /**
   * Checks the result of entering, and returns the transaction for the call's further statements.
   *
   * @throws TransactionRequiredError if the transaction belongs to another database
   */
  private async checkEntry(
    tx: TransactionHandle,
    open: OpenTransaction,
    token: string,
    { answer, xid, home }: EntryResult,
  ): Promise<CallerTransaction> {
    if (!xid) return refuseResult('an empty row');
    // A statement writes only after it has compared the homes itself. Otherwise, it returns the home that it found.
    const hasWritten = Boolean(answer);
    if (!hasWritten) {
      if (!home) return refuseResult('an empty row');
      if (home !== this.homeDatabase.home) await this.homeDatabase.recheck(home);
    }
    this.homeDatabase.remember(open);
    return new GuardedTransaction(tx, open, token, xid, await open.pgClient?.().catch(() => undefined));
  }

  /** Returns the error for a failed call. A client reports an ended transaction if a channel reads in it too late. */
  private explainFailure(joined: CallerTransaction, error: unknown): unknown {
    return isEndedError(error) ? joined.tooLate({ cause: error }) : this.queue.explain(error);
  }
}

/**
 * Starts a call such as `record`, and guards against a forgotten `await`: if the module has opened the transaction,
 * that waits for the call.
 */
function startTrackedCall<T>(tx: TransactionHandle, start: () => Promise<T>): Promise<T> {
  const scopes = Scope.all().filter(({ statements }) => statements.ownsHandle(tx));
  const shared = scopes.find(({ statements }) => statements.isShared);
  const call = shared ? asOwnCall(shared, start) : start();
  for (const { statements } of scopes) statements.trackCall(call);
  return MaybeFloating.of(call);
}
