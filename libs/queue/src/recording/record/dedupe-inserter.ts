import { isDedupedUntilDeleted, isDedupedUntilEnded } from '../../core/delivery/handler-rows';
import { toArrayLiteral } from '../../core/delivery/row';
import { DedupeConflictError, DedupeUnsettledError, DeliveriesError } from '../../core/errors';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { dedupedValues, dedupeHolders, deleteDeliveries, insertDeduped } from './dedupe.sql';
import { type HeldKey, keyedDraftsJson, lockOrFreeKeys } from './ended-keys.sql';
import type { NewDelivery } from './plan';
import { recordRepeats, repeatValues } from './repeats.sql';

/**
 * How often the insert of a delivery with a dedupe key is tried. It is repeated once this call has freed the key of an
 * ended delivery, and if the conflicting delivery was deleted before its id could be read. Only a concurrent clean-up
 * of the same keys can make that happen repeatedly. The insert then locks its key out of order, so a deadlock (40P01)
 * is possible after a deletion.
 */
export const maxDedupeTries = 20;

/** Inserts deliveries that have a dedupe key, and marks as duplicates those whose key is taken. */
export class DedupeInserter {
  private readonly insertDeduped: GuardedStatement;
  private readonly dedupeHolders: GuardedStatement;
  private readonly lockOrFreeKeys: GuardedStatement;
  private readonly recordRepeats: GuardedStatement;
  private readonly deleteDeliveries: GuardedStatement;

  constructor(schema: string) {
    this.insertDeduped = insertDeduped(schema);
    this.dedupeHolders = dedupeHolders(schema);
    this.lockOrFreeKeys = lockOrFreeKeys(schema);
    this.recordRepeats = recordRepeats(schema);
    this.deleteDeliveries = deleteDeliveries(schema);
  }

  /**
   * Inserts deliveries with a dedupe key, or finds the existing ones with the same key.
   *
   * @throws DedupeConflictError if a key exists with different content; none of `deliveries` is inserted then
   */
  async insert(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    let remaining = deliveries;
    try {
      for (let tries = 0; remaining.length > 0; tries += 1) {
        if (tries === maxDedupeTries) throw new DedupeUnsettledError(remaining[0]!.draft.channel, maxDedupeTries);
        remaining = await this.tryInsert(tx, remaining);
      }
    } catch (error) {
      // Any other error has aborted the transaction, including the inserts.
      if (error instanceof DeliveriesError) await this.deleteInserted(tx, deliveries);
      throw error;
    }
  }

  /**
   * Stores those of `deliveries` that {@link insert} has found to be duplicates, so that readers can follow them to
   * their first deliveries, and a purge finds their events.
   *
   * @param areListed whether their events have been written, and list them as deliveries
   */
  async insertRepeats(
    tx: CallerTransaction,
    deliveries: readonly NewDelivery[],
    { areListed }: { areListed: boolean },
  ): Promise<void> {
    const repeats = deliveries.filter(({ recorded }) => recorded.state === 'duplicate');
    await tx.query(this.recordRepeats, repeatValues(tx.token, repeats, areListed));
  }

  /** Tries once to insert deliveries with a dedupe key, and returns those that must be tried again. */
  private async tryInsert(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<NewDelivery[]> {
    const inserted = await tx.query<{ id: string }>(this.insertDeduped, dedupedValues(tx.token, deliveries));
    const ids = new Set(inserted.map((row) => row.id));
    for (const { id, recorded } of deliveries) if (ids.has(id)) recorded.state = 'inserted';
    const refused = deliveries.filter(({ id }) => !ids.has(id));
    const untilDeleted = refused.filter(({ draft }) => !isDedupedUntilEnded(draft));
    const untilEnded = refused.filter(({ draft }) => isDedupedUntilEnded(draft));
    // A conflict must throw before a key is freed, because the caller may still commit.
    const withDeletedHolder = untilDeleted.length > 0 ? await this.resolveUntilDeleted(tx, untilDeleted) : [];
    const withFreedKey = untilEnded.length > 0 ? await this.resolveUntilEnded(tx, untilEnded) : [];
    return [...withDeletedHolder, ...withFreedKey];
  }

  /**
   * Marks deliveries with `dedupeUntil: 'ended'` as duplicates, unless the delivery with their key has ended.
   *
   * @returns the deliveries whose key is free again
   */
  private async resolveUntilEnded(tx: CallerTransaction, refused: NewDelivery[]): Promise<NewDelivery[]> {
    // The insert gives a key to the lowest id.
    const sorted = refused.toSorted((a, b) => a.id.localeCompare(b.id, 'en'));
    // The lock makes a run see the changes of a repeat's transaction. Overlapping locks would keep it from starting.
    const drafts = keyedDraftsJson(sorted, { skipsLock: tx.hasOnlyRecords });
    const held = await tx.query<HeldKey>(this.lockOrFreeKeys, [tx.token, drafts]);
    const holderIds = new Map(held.map((row) => [row.draft_id, row.holder_id]));
    for (const { id, recorded } of refused) {
      if (holderIds.has(id)) Object.assign(recorded, { id: holderIds.get(id), state: 'duplicate' });
    }
    return refused.filter(({ id }) => !holderIds.has(id));
  }

  /**
   * Marks deliveries whose key stays taken until its holder is deleted as duplicates of those holders.
   *
   * @returns the deliveries whose key is free again
   */
  private async resolveUntilDeleted(tx: CallerTransaction, refused: NewDelivery[]): Promise<NewDelivery[]> {
    const holders = await tx.query<{ draft_id: string; id: string; same: boolean }>(
      this.dedupeHolders,
      dedupedValues(tx.token, refused),
    );
    const holdersByDraftId = new Map(holders.map((holder) => [holder.draft_id, holder]));
    return refused.filter(({ id, draft, recorded }) => {
      const holder = holdersByDraftId.get(id);
      if (!holder) return true;
      // A handler's delivery is a duplicate whatever its content.
      const isConflict = !holder.same && !isDedupedUntilDeleted(draft);
      if (isConflict) throw new DedupeConflictError(draft.channel, draft.dedupeKey!, holder.id);
      Object.assign(recorded, { id: holder.id, state: 'duplicate' });
      return false;
    });
  }

  /** Deletes the deliveries that were inserted before another one conflicted. */
  private async deleteInserted(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    const inserted = deliveries.filter(({ recorded }) => recorded.state === 'inserted');
    if (inserted.length === 0) return;
    await tx.query(this.deleteDeliveries, [tx.token, toArrayLiteral(inserted.map(({ id }) => id))]);
  }
}
