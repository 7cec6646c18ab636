// A library can store a row of its own table together with an event, as `EmailQueue.sendMail` stores an email. It
// describes its table in a `RowKind`, and calls `QueueSeam.recordWithRow`.
//
// One statement saves a round trip, and lets callers commit without awaiting the call. A row with a dedupe key is one
// statement too, which no batch defers. So a repeat writes neither a row nor an event.
import { v7 as uuidv7 } from 'uuid';
import { DeliveriesError } from '../../core/errors';
import { codeOf } from '../../database/connections/connection-errors';
import type { OwnDatabase } from '../../database/connections/own-database';
import type { Queue } from '../../database/queue';
import { AdoptedTransaction } from '../../database/transaction/adopted-transaction';
import type { CallerTransaction, Transaction } from '../../database/transaction/caller-transaction';
import type { CallerTransactions } from '../../database/transaction/caller-transactions';
import { type LockCheck, withLockCheck } from '../../database/transaction/locked-keys';
import { MaybeFloating } from '../../database/transaction/maybe-floating';
import { callSite, describeCallers, type NamedCall } from '../../database/transaction/call-sites';
import type { SurroundingTransaction } from '../../database/transaction/surrounding-transaction';
import { type FateSources, watchFate } from '../../database/transaction/transaction-fate';
import { DeliveryRecorder } from '../record/delivery-recorder';
import type { RecordedEvent } from '../record/plan';
import { InterruptedCalls } from './interrupted-calls';
import { RowCall } from './row-call';
import { RowInserter } from './row-inserter';
import type { EventWithRow, RowKind } from './row-kind';

/**
 * Records events that each have a row in a library's table. Its callers may not await it, or may swallow its errors. So
 * a transaction that ends during the call is no error, and a failure that the caller may miss is logged.
 */
export class RowRecorder {
  private readonly inserter: RowInserter;
  private readonly interrupted: InterruptedCalls;
  private readonly fateSources: FateSources;

  constructor(
    private readonly kind: RowKind,
    private readonly queue: Queue,
    private readonly recorder: DeliveryRecorder,
    private readonly transactions: CallerTransactions,
    private readonly surrounding: SurroundingTransaction,
    database: OwnDatabase,
  ) {
    this.inserter = new RowInserter(queue.schema, kind);
    this.interrupted = new InterruptedCalls(kind, queue, surrounding.standalone);
    this.fateSources = { finder: surrounding.finder, pool: queue.applicationPool, database };
  }

  /**
   * Records an event and its row in their `tx`, or else in the surrounding transaction, or else by themselves. It
   * enters the transaction in the caller's tick, before the caller can commit it.
   *
   * @param prepare checks the caller's arguments. Its error rejects the result
   */
  record(prepare: () => EventWithRow): Promise<RecordedEvent> {
    const named: NamedCall = { name: this.kind.callName, site: callSite() };
    return MaybeFloating.of(this.prepareAndRecord(named, prepare), (error) => {
      // The messages of other errors may quote values.
      const reason = error instanceof DeliveriesError ? error.message : `The error was ${codeOf(error)}.`;
      return `The ${this.kind.noun} at ${describeCallers(named.site)} was not queued. ${reason}`;
    });
  }

  /** Does the work of {@link record}. It is async, so that an error of `prepare` rejects instead of being thrown. */
  private async prepareAndRecord(named: NamedCall, prepare: () => EventWithRow): Promise<RecordedEvent> {
    const given = prepare();
    const rowWriter = DeliveryRecorder.rowWriterOf(this.recorder);
    const isRecorderStubbed = rowWriter === undefined;
    if (isRecorderStubbed) return await this.recordWithStub(named, given);

    const row = this.inserter.rowOf(given, uuidv7());
    const call = new RowCall(named, given, row, rowWriter);
    if (!given.key) return await this.writeOrRecover(call, (joined) => call.write(joined));

    // Writing locks the dedupe key, so the call could wait for a transaction that is itself waiting for the call.
    const key = `${this.queue.schema}.${given.key.stored}`;
    return await withLockCheck(named, this.queue.transactionSource, key, (check) =>
      this.writeOrRecover(call, (joined) => this.writeAndLock(call, key, check, joined)),
    );
  }

  /**
   * Writes a row with a dedupe key. If that locks the key in an adopted transaction, it notes the lock there, where
   * {@link withLockCheck} finds it for later calls.
   */
  private async writeAndLock(
    call: RowCall,
    key: string,
    check: LockCheck | undefined,
    joined: CallerTransaction | undefined,
  ): Promise<RecordedEvent> {
    if (check) await check(joined?.connection);
    const recorded = await call.write(joined);
    const adopted = AdoptedTransaction.of(this.queue.transactionSource);
    const isRepeat = recorded.deliveries[0]?.state === 'duplicate';
    if (adopted && !isRepeat && joined?.connection === this.transactions.connectionOf(adopted.tx)) {
      adopted.noteLock(key, joined.connection);
    }
    return recorded;
  }

  /**
   * Finds the call's transaction, and lets the call write in it, or else by itself. If that fails,
   * {@link InterruptedCalls} decides by the transaction's fate whether the call is dropped, repeated or rejected.
   */
  private async writeOrRecover(
    call: RowCall,
    write: (joined?: CallerTransaction) => Promise<RecordedEvent>,
  ): Promise<RecordedEvent> {
    const { named, given, row } = call;
    const ways = {
      join: (tx: Transaction) => this.transactions.join(tx, write),
      alone: () => write(),
      drop: () => this.interrupted.drop(named, row.eventId),
    };
    const fateWatch = watchFate(this.fateSources, given.tx);
    // There is nothing to recover from: the call has no transaction, or an adopted one, which waits for its calls.
    if (!fateWatch && given.tx === undefined) return await this.surrounding.useWithoutScope(named, ways);
    try {
      return await (given.tx === undefined ? this.surrounding.use(named, ways) : ways.join(given.tx));
    } catch (error) {
      return await this.interrupted.recover(call, fateWatch, error);
    }
  }

  /**
   * Records an event and its row in a test that has replaced the recorder with an object that has only its public
   * methods.
   */
  private recordWithStub(named: NamedCall, given: EventWithRow): Promise<RecordedEvent> {
    const recordThenInsert = async (joined: CallerTransaction): Promise<RecordedEvent> => {
      const recorded = await this.recorder.record(joined, given.event);
      await given.insert(joined, recorded.eventId);
      return recorded;
    };
    const join = (tx: Transaction): Promise<RecordedEvent> => this.transactions.join(tx, recordThenInsert);
    if (given.tx !== undefined) return join(given.tx);
    const alone = (): Promise<RecordedEvent> =>
      this.surrounding.standalone.runBriefTransaction(recordThenInsert, { needsClient: true });
    return this.surrounding.use(named, { join, alone, drop: () => this.interrupted.drop(named, uuidv7()) });
  }
}
