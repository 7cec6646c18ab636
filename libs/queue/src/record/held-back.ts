import { randomUUID } from 'node:crypto';
import { GuardedStatement, isOpen } from '../database/guarded-statement';
import { hasLatestOnlyKey } from '../delivery/handler-rows';
import { TransactionRequiredError } from '../errors';
import type { Batch, CallerTransaction } from '../transaction/caller-transaction';
import { notStored } from '../transaction/refusals';
import type { NewDelivery } from './delivery-inserter';

/** Adds $2 to a setting and returns all of it. The rollback of a savepoint removes what was added in it. */
const addMark = new GuardedStatement(
  `marked AS (
  SELECT set_config('deliveries.inserted', concat(current_setting('deliveries.inserted', true), $2::text), true) AS marks WHERE ${isOpen()}
)`,
  { rows: 'SELECT marks FROM marked' },
);

/** The deliveries with a key that a batch inserts at its end. */
export class HeldBack implements Batch {
  readonly waiting: NewDelivery[] = [];
  /**
   * Those that were inserted for a purge. They keep waiting, because the purge may be in a savepoint that is rolled
   * back.
   */
  private readonly marks = new Map<NewDelivery, string>();
  private inserting: Promise<void> | undefined;

  constructor(
    private readonly join: (work: (tx: CallerTransaction) => Promise<void>) => Promise<void>,
    private readonly insert: (tx: CallerTransaction, deliveries: NewDelivery[]) => Promise<void>,
  ) {}

  /** @param onEmpty called in the same tick as the last check, because a call without `await` may add some at any time */
  async insertAll(onEmpty?: () => void): Promise<void> {
    while (this.inserting || this.waiting.length > 0) {
      await (this.inserting ?? this.track(this.insertForGood(this.waiting.splice(0))));
    }
    onEmpty?.();
  }

  /**
   * Ordered deliveries keep waiting. The purge would refuse them, and so fail a transaction that announces the erasure
   * itself.
   */
  async beforePurge(tx: CallerTransaction, channel: string): Promise<void> {
    while (this.inserting) await this.inserting;
    const purgeable = this.waiting.filter(({ draft }) => draft.orderingKey === null || hasLatestOnlyKey(draft));
    if (purgeable.some(({ draft }) => draft.channel === channel && draft.recipient !== null)) {
      await this.track(this.insertEarly(tx, purgeable));
    }
  }

  private track(insert: Promise<void>): Promise<void> {
    return (this.inserting = insert.finally(() => (this.inserting = undefined)));
  }

  private async insertForGood(deliveries: NewDelivery[]): Promise<void> {
    try {
      await this.join(async (tx) => this.insert(tx, await this.missing(tx, deliveries)));
    } catch (error) {
      throw error instanceof TransactionRequiredError ? notStored(deliveries, error) : error;
    }
  }

  private async insertEarly(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    const missing = await this.missing(tx, deliveries);
    if (missing.length === 0) return;
    const mark = randomUUID();
    for (const delivery of missing) this.marks.set(delivery, mark);
    await this.insert(tx, missing);
    await tx.query(addMark, [tx.token, mark]);
  }

  private async missing(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<NewDelivery[]> {
    if (this.marks.size === 0) return deliveries;
    const [row] = await tx.query<{ marks: string }>(addMark, [tx.token, '']);
    const missing = deliveries.filter((each) => !this.marks.has(each) || !row!.marks.includes(this.marks.get(each)!));
    for (const { id, recorded } of missing) Object.assign(recorded, { id, state: 'deferred' });
    return missing;
  }
}
