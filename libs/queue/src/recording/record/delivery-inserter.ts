import { Injectable } from '@nestjs/common';
import { takeOrdinals } from '../../channels/order/ordinals.sql';
import { toArrayLiteral } from '../../core/delivery/row';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import { Queue } from '../../database/queue';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { currentCause } from '../story/cause';
import { storyCall } from '../story/story.sql';
import { DedupeInserter } from './dedupe-inserter';
import { insertOrdered, insertOrderedValues, survivingEvents } from './deferred.sql';
import {
  type InsertCall,
  insertCall,
  insertStatement,
  insertValues,
  recordManyCall,
  takingOrdinals,
} from './insert.sql';
import { assignOrdinals, assignRelativeOrdinals } from './ordinals';
import { isKeyed, markInserted, type NewDelivery, type PlannedEvent, withDeliveryIds } from './plan';
import { RecordSize } from './record-size';

/** The most deliveries whose insert also takes their ordinals. That statement compares each with all of their keys. */
const maxDeliveriesWithOrdinals = 20;

const hasOrderingKey = ({ draft }: NewDelivery): boolean => draft.orderingKey !== null;
const hasDedupeKey = ({ draft }: NewDelivery): boolean => draft.dedupeKey !== null;
const isDuplicate = ({ recorded }: NewDelivery): boolean => recorded.state === 'duplicate';

/** Inserts deliveries that may have ordering keys and dedupe keys, on the caller's connection. */
@Injectable()
export class DeliveryInserter {
  private readonly schema: string;
  private readonly dedupe: DedupeInserter;
  private readonly takeOrdinals: GuardedStatement;
  private readonly insertOrdered: GuardedStatement;
  private readonly survivingEvents: GuardedStatement;

  constructor({ schema }: Queue) {
    this.schema = schema;
    this.dedupe = new DedupeInserter(schema);
    this.takeOrdinals = takeOrdinals(schema);
    this.insertOrdered = insertOrdered(schema);
    this.survivingEvents = survivingEvents(schema);
  }

  /**
   * Inserts events with all of their deliveries. It starts with the deliveries that can conflict, so that nothing else
   * has been written if one does.
   *
   * @param options.skipIdleEvent doesn't write the events if all deliveries are duplicates
   * @throws DedupeConflictError
   */
  async insertAll(
    tx: CallerTransaction,
    events: readonly PlannedEvent[],
    deliveries: readonly NewDelivery[],
    { skipIdleEvent = false } = {},
  ): Promise<void> {
    const mayTakeOrdinals = deliveries.length <= maxDeliveriesWithOrdinals && !deliveries.some(hasDedupeKey);
    if (mayTakeOrdinals && deliveries.some(hasOrderingKey)) {
      return await this.insertWithOrdinals(tx, events, deliveries);
    }
    if (deliveries.some(isKeyed)) await this.lockKeys(tx, deliveries);
    if (skipIdleEvent && deliveries.every(isDuplicate)) return;
    if (deliveries.some(isDuplicate)) await this.dedupe.insertRepeats(tx, deliveries, { areListed: false });
    // A duplicate belongs to an earlier event.
    const listed = deliveries.filter((delivery) => !isDuplicate(delivery));
    const remaining = deliveries.filter((delivery) => !hasDedupeKey(delivery));
    await this.insertEvents(tx, events, listed, remaining);
  }

  /** Inserts events, and those of their deliveries that have no key. {@link insertDeferred} inserts the others later. */
  async insertUnkeyed(
    tx: CallerTransaction,
    events: readonly PlannedEvent[],
    deliveries: readonly NewDelivery[],
  ): Promise<void> {
    const unkeyed = deliveries.filter((delivery) => !isKeyed(delivery));
    await this.insertEvents(tx, events, deliveries, unkeyed);
  }

  /**
   * Inserts the deliveries that a batch has deferred, except those whose event was rolled back with a savepoint.
   *
   * @throws DedupeConflictError
   */
  async insertDeferred(tx: CallerTransaction, deferred: readonly NewDelivery[]): Promise<void> {
    // Several calls that are each within the limit can exceed it together.
    const size = new RecordSize();
    for (const { draft } of deferred) size.addDraft(draft);
    const eventIds = [...new Set(deferred.map(({ eventId }) => eventId))];
    if (!deferred.some(hasDedupeKey) && (await this.tryInsertOrdered(tx, eventIds, deferred))) return;

    const rows = await tx.query<{ id: string }>(this.survivingEvents, [tx.token, toArrayLiteral(eventIds)]);
    const surviving = new Set(rows.map(({ id }) => id));
    const survivors = deferred.filter(({ eventId }) => surviving.has(eventId));
    await this.lockKeys(tx, survivors);
    const remaining = survivors.filter((delivery) => !hasDedupeKey(delivery));
    if (remaining.length > 0) await this.run(tx, recordManyCall([], remaining, undefined));
    markInserted(remaining);
    if (survivors.some(isDuplicate)) await this.dedupe.insertRepeats(tx, survivors, { areListed: true });
  }

  /**
   * Takes the locks that other transactions may hold: those on ordering keys, then those on dedupe keys, each in sorted
   * order, so that calls can't deadlock. A dedupe key is locked by inserting its delivery.
   */
  private async lockKeys(tx: CallerTransaction, deliveries: readonly NewDelivery[]): Promise<void> {
    const ordered = deliveries.filter(hasOrderingKey);
    if (ordered.length > 0) {
      await assignOrdinals(ordered, (request) => tx.query(this.takeOrdinals, [tx.token, request]));
    }
    const withDedupeKey = deliveries.filter(hasDedupeKey);
    if (withDedupeKey.length > 0) await this.dedupe.insert(tx, withDedupeKey);
  }

  /**
   * Inserts events with their searchable names and cause.
   *
   * @param listed the deliveries that the events list as theirs
   * @param inserted those of them that the same statement inserts
   */
  private async insertEvents(
    tx: CallerTransaction,
    events: readonly PlannedEvent[],
    listed: readonly NewDelivery[],
    inserted: readonly NewDelivery[],
  ): Promise<void> {
    if (events.length === 0) return;
    const story = storyCall(events, listed, currentCause());
    await this.run(tx, insertCall(withDeliveryIds(events, listed), inserted, story));
    markInserted(inserted);
  }

  /** Locks the ordering keys, and inserts the events and deliveries, with one statement. */
  private async insertWithOrdinals(
    tx: CallerTransaction,
    events: readonly PlannedEvent[],
    deliveries: readonly NewDelivery[],
  ): Promise<void> {
    const keys = assignRelativeOrdinals(deliveries.filter(hasOrderingKey));
    const story = storyCall(events, deliveries, currentCause());
    const call = recordManyCall(withDeliveryIds(events, deliveries), deliveries, story);
    await tx.answer(insertStatement(this.schema, call, takingOrdinals), [tx.token, ...insertValues(call), keys]);
    markInserted(deliveries);
  }

  /**
   * Locks the ordering keys of deferred deliveries, and inserts those, with one statement.
   *
   * @returns false if it wrote nothing, because one of the events was rolled back
   */
  private async tryInsertOrdered(
    tx: CallerTransaction,
    eventIds: readonly string[],
    deliveries: readonly NewDelivery[],
  ): Promise<boolean> {
    const keys = assignRelativeOrdinals(deliveries);
    const rows = await tx.query(this.insertOrdered, insertOrderedValues(tx.token, keys, eventIds, deliveries));
    if (rows.length === 0) return false;
    markInserted(deliveries);
    return true;
  }

  private run(tx: CallerTransaction, call: InsertCall): Promise<string> {
    return tx.answer(insertStatement(this.schema, call), [tx.token, ...insertValues(call)]);
  }
}
