import { randomInt } from 'node:crypto';
import { Injectable } from '@nestjs/common';
import { takeOrdinals } from '../../channels/order/ordinals.sql';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import { orderValues } from '../../database/connections/named-sql';
import { Queue } from '../../database/queue';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { currentCause } from '../story/cause';
import { storyCall } from '../story/story.sql';
import { DedupeInserter } from './dedupe-inserter';
import {
  addingMark,
  insertOrdered,
  insertOrderedValues,
  rolledBackEvents,
  rolledBackEventsValues,
} from './deferred.sql';
import {
  type ExtraWork,
  type InsertCall,
  insertStatement,
  insertValues,
  recordManyCall,
  slicedInsertCall,
  takingOrdinals,
  withNote,
} from './insert.sql';
import { assignOrdinals, assignRelativeOrdinals } from './ordinals';
import { isKeyed, markInserted, type NewDelivery, type PlannedEvent, type RecordPlan, withDeliveryIds } from './plan';
import { RecordSize } from './record-size';

/** The most deliveries whose insert also takes their ordinals. That statement compares each with all of their keys. */
const maxDeliveriesWithOrdinals = 20;

const hasOrderingKey = ({ draft }: NewDelivery): boolean => draft.orderingKey !== null;
const hasDedupeKey = ({ draft }: NewDelivery): boolean => draft.dedupeKey !== null;
const isDuplicate = ({ recorded }: NewDelivery): boolean => recorded.state === 'duplicate';

/** What the statement of an insert does besides its call. */
interface Additions extends Pick<InsertCall, 'note'> {
  /** Further work, with the values of its named parameters. */
  readonly extra?: { readonly work: ExtraWork; readonly values: Readonly<Record<string, string>> };
}

/**
 * Checks that deliveries are small enough for one statement.
 *
 * @throws InvalidDraftError
 */
function checkTotalSize(deliveries: readonly NewDelivery[]): void {
  const size = new RecordSize();
  for (const { draft } of deliveries) size.addDraft(draft);
}

/** Inserts deliveries that may have ordering keys and dedupe keys, on the caller's connection. */
@Injectable()
export class DeliveryInserter {
  private readonly schema: string;
  private readonly dedupe: DedupeInserter;
  private readonly takeOrdinals: GuardedStatement;
  private readonly insertOrdered: GuardedStatement;
  private readonly rolledBackEvents: GuardedStatement;
  /** The last mark that each connection has given to deferred deliveries. */
  private readonly lastMarks = new WeakMap<object, number>();

  constructor({ schema }: Queue) {
    this.schema = schema;
    this.dedupe = new DedupeInserter(schema);
    this.takeOrdinals = takeOrdinals(schema);
    this.insertOrdered = insertOrdered(schema);
    this.rolledBackEvents = rolledBackEvents(schema);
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
    { skipIdleEvent, note }: { readonly skipIdleEvent?: boolean } & Pick<InsertCall, 'note'>,
  ): Promise<void> {
    const canLockInInsert = deliveries.length <= maxDeliveriesWithOrdinals && !deliveries.some(hasDedupeKey);
    if (canLockInInsert && deliveries.some(hasOrderingKey)) {
      return await this.insertWithOrdinals(tx, events, deliveries, note);
    }

    // This also inserts each delivery that has a dedupe key, or finds that it is a duplicate.
    if (deliveries.some(isKeyed)) await this.lockKeys(tx, deliveries);
    if (skipIdleEvent && deliveries.every(isDuplicate)) return;
    if (deliveries.some(isDuplicate)) await this.dedupe.insertRepeats(tx, deliveries, { areListed: false });

    // The caller has recorded an empty list.
    if (events.length === 0) return;
    // An event lists the ids of its deliveries, but a duplicate belongs to an earlier event.
    const listed = deliveries.filter((delivery) => !isDuplicate(delivery));
    const notYetInserted = deliveries.filter((delivery) => !hasDedupeKey(delivery));
    const story = storyCall(events, listed, currentCause());
    await this.sendInsert(tx, slicedInsertCall(withDeliveryIds(events, listed), notYetInserted, story), { note });
    markInserted(notYetInserted);
  }

  /**
   * Inserts a plan's events, and its deliveries that have no key. {@link insertDeferred} inserts the others later. The
   * insert leaves a mark, which shows whether the events still exist by then; see `deferred.sql.ts`.
   */
  async insertUnkeyed(tx: CallerTransaction, plan: RecordPlan, note: string | undefined): Promise<void> {
    const deliveries = plan.deliveries.flat();
    const unkeyed = deliveries.filter((delivery) => !isKeyed(delivery));
    const story = storyCall(plan.events, deliveries, currentCause());
    const mark = this.nextMark(tx.connection);
    const call = slicedInsertCall(withDeliveryIds(plan.events, deliveries), unkeyed, story);
    await this.sendInsert(tx, call, { note, extra: { work: addingMark, values: { mark: String(mark) } } });
    markInserted(unkeyed);
    // An invalid row of a query deletes the events again, which a mark wouldn't show.
    if (plan.queries.length === 0) for (const delivery of deliveries) delivery.mark = mark;
  }

  /**
   * Inserts the deliveries that a batch has deferred, except those whose event was rolled back with a savepoint.
   *
   * @throws DedupeConflictError, and InvalidDraftError if the deliveries are too large
   */
  async insertDeferred(tx: CallerTransaction, deferred: readonly NewDelivery[]): Promise<void> {
    // Several calls that are each within the limit can exceed it together.
    checkTotalSize(deferred);
    if (!deferred.some(hasDedupeKey) && (await this.tryInsertOrdered(tx, deferred))) return;

    const rows = await tx.query<{ id: string }>(this.rolledBackEvents, rolledBackEventsValues(tx.token, deferred));
    const rolledBack = new Set(rows.map(({ id }) => id));
    const survivors = deferred.filter(({ eventId }) => !rolledBack.has(eventId));
    await this.lockKeys(tx, survivors);
    const notYetInserted = survivors.filter((delivery) => !hasDedupeKey(delivery));
    if (notYetInserted.length > 0) await this.sendInsert(tx, recordManyCall([], notYetInserted, undefined));
    markInserted(notYetInserted);
    // The events were written before the duplicates were known, so this also removes those from their lists.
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

  /** Locks the ordering keys, and inserts the events and deliveries, with one statement. */
  private async insertWithOrdinals(
    tx: CallerTransaction,
    events: readonly PlannedEvent[],
    deliveries: readonly NewDelivery[],
    note: string | undefined,
  ): Promise<void> {
    const keys = assignRelativeOrdinals(deliveries.filter(hasOrderingKey));
    const story = storyCall(events, deliveries, currentCause());
    const call = recordManyCall(withDeliveryIds(events, deliveries), deliveries, story);
    await this.sendInsert(tx, call, { note, extra: { work: takingOrdinals, values: { keys } } });
    markInserted(deliveries);
  }

  /**
   * Locks the ordering keys of deferred deliveries, and inserts those, with one statement.
   *
   * @returns false if it wrote nothing, because one of the events was rolled back
   */
  private async tryInsertOrdered(tx: CallerTransaction, deliveries: readonly NewDelivery[]): Promise<boolean> {
    const keys = assignRelativeOrdinals(deliveries);
    const rows = await tx.query(this.insertOrdered, insertOrderedValues(tx.token, keys, deliveries));
    if (rows.length === 0) return false;
    markInserted(deliveries);
    return true;
  }

  /** Returns a new mark. It starts at random, because other modules may add marks in the same transaction. */
  private nextMark(connection: object): number {
    const mark = (this.lastMarks.get(connection) ?? randomInt(2 ** 47)) + 1;
    this.lastMarks.set(connection, mark);
    return mark;
  }

  /**
   * Sends the statement of an insert.
   *
   * @param call a promise if it is large, because its rows are then serialized in slices. Any other call is sent at
   *   once
   */
  private sendInsert(
    tx: CallerTransaction,
    call: InsertCall | Promise<InsertCall>,
    additions: Additions = {},
  ): Promise<string> {
    if (call instanceof Promise) return call.then((built) => this.sendInsert(tx, built, additions));
    const { note, extra } = additions;
    const noted = withNote(call, note);
    const statement = insertStatement(this.schema, noted, extra?.work);
    const extraValues = extra ? orderValues(extra.work.parameters, extra.values) : [];
    return tx.answer(statement, [tx.token, ...insertValues(noted), ...extraValues]);
  }
}
