import { v7 as uuidv7 } from 'uuid';
import { DeliveriesLogger } from '../../../options/src';
import type { TransactionHandle } from '../database/clients/adapter';
import { fateInError } from '../database/clients/errors';
import { hasEnded } from '../database/clients/registry';
import { propertyOf } from '../core/thrown/thrown';
import { codeOf } from '../database/connections/connection-errors';
import type { OwnDatabase } from '../database/connections/own-database';
import type { DeliveryEvent } from '../core/delivery/delivery';
import { emailHandlersChannel } from '../core/delivery/handler-rows';
import { queuedEmailHandler } from '../core/delivery/email-rows';
import { DeliveriesError, TransactionRequiredError } from '../core/errors';
import type { Queue } from '../database/queue';
import {
  type CallerTransaction,
  type CallerTransactions,
  otherDatabaseMessage,
  unknownOutcomeMessage,
  type Transaction,
} from '../database/transaction/caller-transaction';
import { MaybeFloating } from '../database/transaction/maybe-floating';
import { callSite, describeCallers, type NamedCall } from '../database/transaction/misuse-warnings';
import { isAbortedError } from '../database/transaction/refusals';
import type { SurroundingTransaction } from '../database/transaction/surrounding-transaction';
import { TransactionFate } from '../database/transaction/transaction-fate';
import type { DeliveryRecorder, RecordedEvent } from '../recording/record/delivery-recorder';
import { EmailInserter } from './email-inserter';
import type { EventRow } from '../recording/record/event-row';
import type { KeyedEmail } from './keyed-email.sql';

/** What one call of `EmailQueue.sendMail` stores. */
export interface QueuedEmail {
  /** The transaction that the caller has passed. */
  readonly tx: Transaction | undefined;
  readonly event: DeliveryEvent;
  /** Inserts the email's row unless it exists, and returns whether it is new. */
  insert(tx: CallerTransaction, eventId: string): Promise<boolean>;
  /** Encrypts the email, if it has no dedupe key. The result is in base64. */
  readonly seal?: ((eventId: string) => Promise<string>) | undefined;
  /** Encrypts the email and hashes its dedupe key, if it has one. */
  readonly keyed?: ((eventId: string) => Promise<Pick<KeyedEmail, 'keyDigests' | 'sealed'>>) | undefined;
}

/** How far a call has got in the caller's transaction. */
interface Progress {
  /** The caller's transaction, once the call has entered it. */
  joined?: CallerTransaction;
  /** Whether the call has begun to write. Any error of the database from then on aborts the transaction. */
  isWriting: boolean;
  /** Whether the email's row was inserted by a separate statement. */
  hasRow?: boolean;
}

/**
 * Records the emails of `EmailQueue`. Its callers were written for a mailer: they may not await it, or may swallow its
 * errors. So a transaction that ends during the call is no error, and a failure that the caller may miss is logged.
 */
export class QueuedEmailRecorder {
  private readonly logger = new DeliveriesLogger('Email');
  private readonly inserter: EmailInserter;

  constructor(
    private readonly queue: Queue,
    private readonly recorder: DeliveryRecorder,
    private readonly transactions: CallerTransactions,
    private readonly surrounding: SurroundingTransaction,
    private readonly database: OwnDatabase,
  ) {
    this.inserter = new EmailInserter(queue.schema);
  }

  /**
   * Records an email in its `tx`, or else in the surrounding transaction, or else by itself. It enters the transaction
   * in the caller's tick, before the caller can commit it.
   *
   * @param prepare checks the caller's arguments. Its error rejects the result
   */
  record(prepare: () => QueuedEmail): Promise<RecordedEvent> {
    const call: NamedCall = { name: 'sendMail', site: callSite() };
    return MaybeFloating.of(this.store(call, prepare), (error) => {
      // The messages of other errors may quote values.
      const reason = error instanceof DeliveriesError ? error.message : `The error was ${codeOf(error)}.`;
      return `The email at ${describeCallers(call.site)} was not queued. ${reason}`;
    });
  }

  private async store(call: NamedCall, prepare: () => QueuedEmail): Promise<RecordedEvent> {
    const email = prepare();
    if (!this.recorder['recordWithRow']) return await this.storeWithStub(call, email);
    const eventId = uuidv7();
    const row = this.rowOf(email, eventId);
    const alone = (): Promise<RecordedEvent> => this.recorder['recordWithRow'](undefined, email.event, row);
    const watch = this.watchFate(email.tx);
    const progress: Progress = { isWriting: false };
    const join = (tx: Transaction): Promise<RecordedEvent> => this.writeIn(tx, email.event, row, progress);
    const ways = { join, alone, drop: () => this.drop(call, eventId) };
    if (!watch && email.tx === undefined) return await this.surrounding.useWithoutScope(call, ways);

    try {
      return await (email.tx === undefined ? this.surrounding.use(call, ways) : join(email.tx));
    } catch (error) {
      // Behind a service that nothing awaits, this error would end the process instead of the request.
      if (isAbortedError(error) && watch?.reportAtCommit(error, email.tx !== undefined)) {
        return this.drop(call, eventId);
      }
      // The module's rollback may close the connection, so that the driver rejects the call's statement.
      // An aborted handler gets that error, because it would otherwise go on to its next step.
      if (watch?.hasWorkFailed && !(error instanceof DeliveriesError)) return this.drop(call, eventId);
      // A caller whose `tx` still saves other changes expects it to save the email too, so dropping that would lose it.
      const isOvertaken = watch && mayBeOvertaken(error) && !(watch.isInAutocommit && email.tx !== undefined);
      const fate = isOvertaken && (await this.queue.runningCalls.track(watch.read(error, progress.joined?.xid)));
      if (fate === 'rolled back') return this.drop(call, eventId);
      if (fate === 'missed') return await this.surrounding.runAlone(call, alone);
      if (fate === 'committed' && progress.hasRow) {
        return (await this.completeAfterCommit(call, email, row)) ?? this.drop(call, eventId);
      }
      // A surrounding transaction was open at the call, but a given `tx` may never have had one.
      if (fate === 'committed' && (email.tx === undefined || wasOpen(progress, error))) {
        return await this.repeatAlone(call, email, row);
      }
      // A rejected insert may have run, and nothing would ever delete a row without an event.
      const mayHaveRow = !email.keyed && propertyOf(error, 'message') === unknownOutcomeMessage;
      const completed = fate === 'committed' && mayHaveRow && (await this.completeAfterCommit(call, email, row));
      if (completed) return completed;
      if (progress.isWriting) this.logAbort(call, error);
      throw error;
    }
  }

  /** Tells the recorder how to write an email's body with its event. */
  private rowOf(email: QueuedEmail, eventId: string): EventRow {
    const { seal, keyed } = email;
    return {
      eventId,
      insert: (tx) => email.insert(tx, eventId),
      insertWithEvent:
        seal &&
        (async (tx, event, deliveries, story) =>
          await this.inserter.insertEmail(tx, event, deliveries, story, await seal(eventId))),
      keyed: keyed && {
        isOwner: ({ draft }) => draft.channel === emailHandlersChannel && draft.lane === queuedEmailHandler,
        insertOnce: async (tx, rows) => await this.inserter.insertEmailOnce(tx, { ...(await keyed(eventId)), ...rows }),
      },
    };
  }

  /** Stores an email in a test that has replaced the recorder with an object that has only its public methods. */
  private storeWithStub(call: NamedCall, email: QueuedEmail): Promise<RecordedEvent> {
    const write = async (joined: CallerTransaction): Promise<RecordedEvent> => {
      const recorded = await this.recorder.record(joined, email.event);
      await email.insert(joined, recorded.eventId);
      return recorded;
    };
    const join = (tx: Transaction): Promise<RecordedEvent> => this.transactions.join(tx, write);
    if (email.tx !== undefined) return join(email.tx);
    const alone = (): Promise<RecordedEvent> => this.surrounding.runBriefTransaction(write, true);
    return this.surrounding.use(call, { join, alone, drop: () => this.drop(call, uuidv7()) });
  }

  /** Writes the email in the caller's transaction, and notes its progress. */
  private writeIn(tx: Transaction, event: DeliveryEvent, row: EventRow, progress: Progress): Promise<RecordedEvent> {
    return this.transactions.join(tx, (joined) => {
      progress.joined = joined;
      const insert = async (): Promise<void> => {
        progress.isWriting = true;
        await row.insert(joined);
        progress.hasRow = true;
      };
      const noting =
        <Args extends unknown[], T>(write: (...args: Args) => T) =>
        (...args: Args): T => {
          progress.isWriting = true;
          return write(...args);
        };
      const insertWithEvent = row.insertWithEvent && noting(row.insertWithEvent);
      const keyed = row.keyed && { ...row.keyed, insertOnce: noting(row.keyed.insertOnce) };
      return this.recorder['recordWithRow'](joined, event, { ...row, insert, insertWithEvent, keyed });
    });
  }

  /** Begins to watch how the call's transaction ends. Returns undefined if the call has no transaction. */
  private watchFate(given: Transaction | undefined): TransactionFate | undefined {
    const { tx, scope } = this.surrounding.locate(given);
    if (!tx && !scope) return undefined;
    const followed = this.queue.applicationPool?.followed(scope?.statements.client.connection ?? tx);
    const isOfMethod = given === undefined && !scope && !followed;
    // A nested transactional method keeps its package's transaction after the end, while the outermost one loses it.
    if (isOfMethod && hasEnded(tx)) return undefined;
    const fate = new TransactionFate(this.database, scope, followed?.watchFate(), tx as TransactionHandle | undefined);
    if (isOfMethod) fate.watchMethod();
    return fate;
  }

  /**
   * Records the event of an email whose row was inserted before the commit, unless a savepoint has undone that row. It
   * finds that out by inserting the row again, because a role that only records can't read the table.
   *
   * @returns undefined if the row doesn't exist
   */
  private async completeAfterCommit(
    call: NamedCall,
    email: QueuedEmail,
    row: EventRow,
  ): Promise<RecordedEvent | undefined> {
    const undone = new Error('A savepoint has undone this email.');
    const insert = async (tx: CallerTransaction): Promise<void> => {
      if (await email.insert(tx, row.eventId)) throw undone;
    };
    try {
      return await this.repeatAlone(call, email, { eventId: row.eventId, insert });
    } catch (error) {
      if (error !== undone) throw error;
      return undefined;
    }
  }

  /** Repeats a call that its transaction's commit has overtaken. */
  private async repeatAlone(call: NamedCall, email: QueuedEmail, row: EventRow): Promise<RecordedEvent> {
    try {
      return await this.surrounding.runAlone(call, () => this.recorder['recordWithRow'](undefined, email.event, row));
    } catch (error) {
      // The event exists already if the client has dropped the result of the statement that stored it.
      if (isDuplicateEvent(error)) return { eventId: row.eventId, deliveries: [], queried: 0 };
      throw error;
    }
  }

  /** Logs an email whose transaction was rolled back, and returns a result without deliveries. */
  private drop({ site }: NamedCall, eventId: string): RecordedEvent {
    this.logger.warn(
      `The email at ${describeCallers(site)} is not sent, because its transaction was rolled back. If it should be sent ` +
        'anyway, call sendMail without tx in recorder.outside(() => …).',
    );
    return { eventId, deliveries: [], queried: 0 };
  }

  /** Logs a failed statement. If the caller swallows its error, the commit resolves although it saves nothing. */
  private logAbort({ site }: NamedCall, error: unknown): void {
    const isOfStatement = !(error instanceof DeliveriesError) || error.cause !== undefined;
    if (!isOfStatement || error instanceof TransactionRequiredError) return;
    this.logger.error(
      `The email at ${describeCallers(site)} was not queued, because a statement failed (${codeOf(error)}). Its transaction ` +
        "can't commit any more. Don't swallow this error: PostgreSQL would roll back your other changes without a further one.",
    );
  }
}

/**
 * Whether the caller's `tx` is known to have had a transaction. An id doesn't prove that, because a statement that
 * commits by itself has one too.
 */
function wasOpen({ joined }: Progress, error: unknown): boolean {
  const isFollowed = joined !== undefined && joined.xid === undefined;
  return isFollowed || fateInError(error) !== undefined;
}

const isDuplicateEvent = (error: unknown): boolean => propertyOf(error, 'constraint') === 'events_pkey';

/** Whether an error may mean that the transaction has ended, or is about to end, without waiting for the call. */
const mayBeOvertaken = (error: unknown): boolean =>
  isAbortedError(error) || (error instanceof TransactionRequiredError && error.message !== otherDatabaseMessage);
