import { randomUUID } from 'node:crypto';
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { TransactionRequiredError } from '../../core/errors';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { Batch } from '../../database/transaction/open-batches';
import { notStoredError } from '../../database/transaction/refusals';
import type { NewDelivery } from './plan';

/**
 * Appends the mark $2 to a setting of the transaction, and returns all marks. Rolling back a savepoint removes the
 * marks that were added in it, which shows which early inserts were undone.
 */
const appendInsertMark = new GuardedStatement(
  `marked AS (
  SELECT set_config('deliveries.inserted', concat(current_setting('deliveries.inserted', true), $2::text), true)
         AS marks
   WHERE ${isOpen()}
)`,
  { rows: 'SELECT marks FROM marked' },
);

/** Whether two deliveries have the same ordering key or the same dedupe key. */
const shareKey = ({ draft: a }: NewDelivery, { draft: b }: NewDelivery): boolean =>
  a.channel === b.channel &&
  ((a.orderingKey !== null && a.orderingKey === b.orderingKey) ||
    (a.dedupeKey !== null && a.dedupeKey === b.dedupeKey));

/** Holds back the deliveries that have an ordering key or a dedupe key, and inserts them at the end of a batch. */
export class DeferredDeliveries implements Batch {
  /** The deliveries that the batch still has to insert. */
  readonly waiting: NewDelivery[] = [];
  /**
   * The deliveries that were inserted early, each with the mark of that insert. They keep waiting, because that insert
   * may be in a savepoint that is rolled back.
   */
  private readonly earlyInsertMarks = new Map<NewDelivery, string>();
  /** The insert of deferred deliveries that is running. Only one runs at a time. */
  private inserting: Promise<void> | undefined;

  constructor(
    private readonly join: (work: (tx: CallerTransaction) => Promise<void>) => Promise<void>,
    private readonly insert: (tx: CallerTransaction, deliveries: NewDelivery[]) => Promise<void>,
  ) {}

  /**
   * Inserts the deferred deliveries until none is left.
   *
   * @param onEmpty called in the same tick as the last check, because a call without `await` may add deliveries at any
   *   time
   */
  async insertAll(onEmpty?: () => void): Promise<void> {
    while (this.inserting || this.waiting.length > 0) {
      await (this.inserting ?? this.trackInsert(this.insertAtBatchEnd(this.waiting.splice(0))));
    }
    onEmpty?.();
  }

  /**
   * Inserts deferred deliveries early, so that a purge of `channel` finds them. Ordered deliveries keep waiting: the
   * purge would refuse them, and so fail a transaction that announces the erasure itself.
   */
  async beforePurge(tx: CallerTransaction, channel: string): Promise<void> {
    while (this.inserting) await this.inserting;
    const purgeable = this.waiting.filter(({ draft }) => draft.orderingKey === null || hasLatestOnlyKey(draft));
    if (purgeable.some(({ draft }) => draft.channel === channel && draft.recipient !== null)) {
      await this.trackInsert(this.insertEarly(tx, purgeable));
    }
  }

  /** Inserts early what has to precede `later`, because it shares a key with them or with another such delivery. */
  async insertAheadOf(tx: CallerTransaction, later: readonly NewDelivery[]): Promise<void> {
    while (this.inserting) await this.inserting;
    const chain = [...later];
    for (const delivery of this.waiting.toReversed()) {
      if (chain.some((other) => shareKey(delivery, other))) chain.push(delivery);
    }
    const earlier = chain.slice(later.length).toReversed();
    if (earlier.length > 0) await this.trackInsert(this.insertEarly(tx, earlier));
  }

  /** Remembers `insert` as the running insert until it settles. */
  private trackInsert(insert: Promise<void>): Promise<void> {
    this.inserting = insert.finally(() => {
      this.inserting = undefined;
    });
    return this.inserting;
  }

  /** Inserts deliveries that have left the waiting list. If the transaction has ended, the error names their events. */
  private async insertAtBatchEnd(deliveries: NewDelivery[]): Promise<void> {
    try {
      await this.join(async (tx) => this.insert(tx, await this.findNotInserted(tx, deliveries)));
    } catch (error) {
      throw error instanceof TransactionRequiredError ? notStoredError(deliveries, error) : error;
    }
  }

  /** Inserts deliveries before the end of the batch, and leaves a mark that a savepoint's rollback would remove. */
  private async insertEarly(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    const missing = await this.findNotInserted(tx, deliveries);
    if (missing.length === 0) return;
    const mark = randomUUID();
    for (const delivery of missing) this.earlyInsertMarks.set(delivery, mark);
    await this.insert(tx, missing);
    await tx.query(appendInsertMark, [tx.token, mark]);
  }

  /** Returns the deliveries that were not inserted early, or whose early insert was rolled back. */
  private async findNotInserted(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<NewDelivery[]> {
    if (this.earlyInsertMarks.size === 0) return deliveries;
    const [row] = await tx.query<{ marks: string }>(appendInsertMark, [tx.token, '']);
    const missing = deliveries.filter((delivery) => {
      const mark = this.earlyInsertMarks.get(delivery);
      return mark === undefined || !row!.marks.includes(mark);
    });
    for (const { id, recorded } of missing) Object.assign(recorded, { id, state: 'deferred' });
    return missing;
  }
}
