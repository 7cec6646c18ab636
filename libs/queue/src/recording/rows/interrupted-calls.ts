import { DeliveriesLogger } from '../../../../options/src';
import { DeliveriesError, TransactionRequiredError } from '../../core/errors';
import { propertyOf } from '../../core/thrown/thrown';
import { fateInError, isAbortedError } from '../../database/clients/errors';
import { codeOf } from '../../database/connections/connection-errors';
import type { Queue } from '../../database/queue';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { unknownOutcomeMessage } from '../../database/transaction/guarded-transaction';
import { otherDatabaseMessage } from '../../database/transaction/home-database';
import { describeCallers, type NamedCall } from '../../database/transaction/call-sites';
import type { StandaloneCalls } from '../../database/transaction/standalone-calls';
import type { TransactionFate } from '../../database/transaction/transaction-fate';
import type { EventRow } from '../record/event-row';
import type { RecordedEvent } from '../record/plan';
import type { RowCall } from './row-call';
import type { RowKind } from './row-kind';

/** Decides what becomes of a call whose transaction has ended, or has failed, before the call was done. */
export class InterruptedCalls {
  private readonly logger: DeliveriesLogger;

  constructor(
    private readonly kind: RowKind,
    private readonly queue: Queue,
    private readonly standalone: StandaloneCalls,
  ) {
    this.logger = new DeliveriesLogger(kind.logContext);
  }

  /**
   * Drops a failed call after a rollback, and finishes it by itself after a commit.
   *
   * @throws `error` if the transaction is still open, or if its end is unknown
   */
  async recover(call: RowCall, watch: TransactionFate | undefined, error: unknown): Promise<RecordedEvent> {
    const { named, row } = call;
    const hasTx = call.given.tx !== undefined;
    // Behind a service that nothing awaits, this error would end the process instead of the request.
    if (isAbortedError(error) && watch?.reportAtCommit(error, hasTx)) return this.drop(named, row.eventId);
    // The module's rollback may close the connection, so that the driver rejects the call's statement.
    // An aborted handler gets that error, because it would otherwise go on to its next step.
    if (watch?.hasWorkFailed && !(error instanceof DeliveriesError)) return this.drop(named, row.eventId);

    // A caller whose `tx` still saves other changes expects it to save the row too, so dropping that would lose it.
    const isOvertaken = watch && mayBeOvertaken(error) && !(watch.isInAutocommit && hasTx);
    const fate = isOvertaken && (await this.queue.runningCalls.track(watch.read(error, call.joined?.xid)));
    if (fate === 'rolled back') return this.drop(named, row.eventId);
    if (fate === 'missed') return await this.standalone.run(named, () => call.writeAlone(row));
    const recorded = fate === 'committed' && (await this.finishAfterCommit(call, error));
    if (recorded) return recorded;
    if (call.isWriting) this.logAbort(named, error);
    throw error;
  }

  /** Logs a call whose transaction was rolled back, and returns a result without deliveries. */
  drop({ name, site }: NamedCall, eventId: string): RecordedEvent {
    this.logger.warn(
      `The ${this.kind.noun} at ${describeCallers(site)} is not sent, because its transaction was rolled back. ` +
        `If it should be sent anyway, call ${name} without tx in recorder.outside(() => …).`,
    );
    return { eventId, deliveries: [], queried: 0 };
  }

  /** Writes what a commit has left unwritten. Returns no event if the call may never have been in a transaction. */
  private async finishAfterCommit(call: RowCall, error: unknown): Promise<RecordedEvent | false | undefined> {
    const { named, given, row } = call;
    if (call.hasRow) return (await this.addEventToRow(call)) ?? this.drop(named, row.eventId);
    // A surrounding transaction was open at the call, but a given `tx` may never have had one.
    if (given.tx === undefined || wasOpen(call, error)) return await this.repeatAlone(call, row);
    // A rejected insert may have run, and nothing would ever delete a row without an event.
    const mayHaveRow = !given.key && propertyOf(error, 'message') === unknownOutcomeMessage;
    return mayHaveRow && (await this.addEventToRow(call));
  }

  /**
   * Records the event of a row that was inserted before the commit, unless a savepoint has undone that row. It finds
   * that out by inserting the row again, because a role that only records can't read the table.
   *
   * @returns undefined if the row doesn't exist
   */
  private async addEventToRow(call: RowCall): Promise<RecordedEvent | undefined> {
    const { eventId } = call.row;
    const undone = new Error('A savepoint has undone this row.');
    const insert = async (tx: CallerTransaction): Promise<void> => {
      if (await call.given.insert(tx, eventId)) throw undone;
    };
    try {
      return await this.repeatAlone(call, { eventId, insert });
    } catch (error) {
      if (error !== undone) throw error;
      return undefined;
    }
  }

  /** Repeats a call that its transaction's commit has overtaken. */
  private async repeatAlone(call: RowCall, row: EventRow): Promise<RecordedEvent> {
    try {
      return await this.standalone.run(call.named, () => call.writeAlone(row));
    } catch (error) {
      // The event exists already if the client has dropped the result of the statement that stored it.
      if (isDuplicateEvent(error)) return { eventId: row.eventId, deliveries: [], queried: 0 };
      throw error;
    }
  }

  /** Logs a failed statement. If the caller swallows its error, the commit resolves although it saves nothing. */
  private logAbort({ site }: NamedCall, error: unknown): void {
    const isOfStatement = !(error instanceof DeliveriesError) || error.cause !== undefined;
    if (!isOfStatement || error instanceof TransactionRequiredError) return;
    this.logger.error(
      `The ${this.kind.noun} at ${describeCallers(site)} was not queued, because a statement failed (${codeOf(error)}). Its transaction ` +
        "can't commit any more. Don't swallow this error: PostgreSQL would roll back your other changes without a further one.",
    );
  }
}

/**
 * Whether the caller's `tx` is known to have had a transaction. An id doesn't prove that, because a statement that
 * commits by itself has one too.
 */
function wasOpen({ joined }: RowCall, error: unknown): boolean {
  const isFollowed = joined !== undefined && joined.xid === undefined;
  return isFollowed || fateInError(error) !== undefined;
}

const isDuplicateEvent = (error: unknown): boolean => propertyOf(error, 'constraint') === 'events_pkey';

/** Whether an error may mean that the transaction has ended, or is about to end, without waiting for the call. */
const mayBeOvertaken = (error: unknown): boolean =>
  isAbortedError(error) || (error instanceof TransactionRequiredError && error.message !== otherDatabaseMessage);
