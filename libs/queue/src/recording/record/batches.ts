import { Injectable } from '@nestjs/common';
import type { AdoptedTransaction } from '../../database/transaction/adopted-transaction';
import type { CallerTransaction, Transaction } from '../../database/transaction/caller-transaction';
import { CallerTransactions } from '../../database/transaction/caller-transactions';
import type { CallbackPlace } from '../../database/transaction/surrounding-transaction';
import { DeferredDeliveries } from './deferred-deliveries';
import { DeliveryInserter } from './delivery-inserter';
import type { NewDelivery } from './plan';

/**
 * Knows which connections have an open batch. A batch defers the deliveries with an ordering key or a dedupe key until
 * it ends, so that their keys are locked briefly and in one order.
 */
@Injectable()
export class RecordingBatches {
  /** The deliveries that each connection's open batch or `recorder.transaction` will insert at its end. */
  private readonly deferred = new WeakMap<object, NewDelivery[]>();
  /**
   * The batch of each connection's adopted transaction, for the calls that have joined it without a `tx`. It lasts
   * until the outermost callback returns.
   */
  private readonly adoptedBatches = new WeakMap<object, DeferredDeliveries>();

  constructor(
    private readonly transactions: CallerTransactions,
    private readonly inserter: DeliveryInserter,
  ) {}

  /** Whether a call in this transaction hands its deliveries with a key to a batch. */
  isOpenFor({ connection, adopted }: CallerTransaction): boolean {
    return this.deferred.has(connection) || adopted !== undefined;
  }

  /**
   * Runs `work` as a batch: deliveries with an ordering key or a dedupe key are inserted when it ends. In a savepoint
   * of an adopted transaction, they wait for the end of that transaction.
   */
  async run<T>(tx: Transaction, work: () => Promise<T>, { rollsBackOnError, adopted }: CallbackPlace): Promise<T> {
    const connection = this.transactions.connectionOf(tx);
    // A batch inside another one is part of it.
    if (this.deferred.has(connection)) return work();
    if (adopted) {
      this.deferred.set(connection, this.batchOf(adopted, connection).waiting);
      try {
        return await work();
      } finally {
        this.deferred.delete(connection);
      }
    }
    const batch = new DeferredDeliveries(
      (insert) => this.transactions.join(tx, insert),
      (joined, deliveries) => this.insertInOrder(joined, deliveries),
    );
    this.deferred.set(connection, batch.waiting);
    const insertWaiting = (): Promise<void> => batch.insertAll(() => this.deferred.delete(connection));
    const endBatch = this.transactions.batches.begin(connection, batch);
    try {
      const result = await work();
      await insertWaiting();
      return result;
    } catch (error) {
      // The caller may handle the error and commit. If the transaction was aborted, this fails as well.
      if (!rollsBackOnError) await insertWaiting().catch(() => undefined);
      throw error;
    } finally {
      this.deferred.delete(connection);
      endBatch();
    }
  }

  /** Hands deliveries with a key, whose events have been written, to the open batch. Without one, it inserts them. */
  async defer(tx: CallerTransaction, keyed: NewDelivery[]): Promise<void> {
    const { connection, adopted } = tx;
    const waiting = this.deferred.get(connection) ?? (adopted && this.batchOf(adopted, connection).waiting);
    if (waiting) {
      for (const delivery of keyed) waiting.push(delivery);
    } else {
      // A batch may have ended during a call that was not awaited.
      await this.insertInOrder(tx, keyed);
    }
  }

  /** Inserts the deferred deliveries of an adopted transaction that have the same keys as `later`, to keep the order. */
  async insertAheadOf(tx: CallerTransaction, later: readonly NewDelivery[]): Promise<void> {
    await this.adoptedBatches.get(tx.connection)?.insertAheadOf(tx, later);
  }

  /** Returns the batch of an adopted transaction, and begins it if necessary. */
  private batchOf(adopted: AdoptedTransaction, connection: object): DeferredDeliveries {
    const open = this.adoptedBatches.get(connection);
    if (open) return open;
    const batch = new DeferredDeliveries(
      (insert) => this.transactions.join(adopted.tx, insert),
      (joined, deliveries) => this.inserter.insertDeferred(joined, deliveries),
    );
    this.adoptedBatches.set(connection, batch);
    const endBatch = this.transactions.batches.begin(connection, batch);
    adopted.addFinalStep({
      run: () => batch.insertAll(),
      close: () => {
        this.adoptedBatches.delete(connection);
        endBatch();
      },
    });
    return batch;
  }

  /** Inserts deliveries, after those with the same keys that an adopted transaction has deferred. */
  private async insertInOrder(tx: CallerTransaction, deferred: NewDelivery[]): Promise<void> {
    await this.insertAheadOf(tx, deferred);
    await this.inserter.insertDeferred(tx, deferred);
  }
}
