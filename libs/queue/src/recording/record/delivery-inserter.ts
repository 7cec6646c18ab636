import { Injectable } from '@nestjs/common';
import { DedupeConflictError, DedupeUnsettledError, DeliveriesError } from '../../core/errors';
import type { CallerTransaction, Shortcut } from '../../database/transaction/caller-transaction';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import { isDedupedUntilDeleted, isDedupedUntilEnded } from '../../core/delivery/handler-rows';
import { toArrayLiteral } from '../../core/delivery/row';
import { takeOrdinals } from '../../channels/order/ordinals.sql';
import { Queue } from '../../database/queue';
import type { Names } from '../story/names';
import type { StoryCall } from '../story/story.sql';
import { type HeldKey, keyedDraftsJson, lockOrFreeKeys } from './ended-keys.sql';
import { hasOne } from './has-one';
import {
  dedupedValues,
  dedupeHolders,
  type DeliveryRow,
  enteringInserts,
  insertDeduped,
  type Inserts,
  insertMany,
  insertOne,
  insertOrdered,
  insertManyValues,
  type NewEvent,
  insertOneValues,
  insertOrderedValues,
  survivingEvents,
  deleteDeliveries,
  insertsWithStory,
  insertWithOrdinals,
} from './insert.sql';
import { recordRepeats, repeatValues } from './repeats.sql';

/** The result of recording one draft. */
export interface RecordedDelivery {
  /** The id of the new delivery, or of the existing one with the same dedupe key. */
  readonly id: string;
  readonly channel: string;
  /**
   * - `inserted`
   * - `duplicate`: a retained delivery has the same dedupe key and, for a channel, the same content; `id` is its id
   * - `deferred`: recorded inside `recorder.transaction`, or emitted inside `dataSource.transaction`; becomes `inserted`
   *   or `duplicate` just before the commit
   */
  readonly state: 'inserted' | 'duplicate' | 'deferred';
}

/** A delivery that is being recorded: its row, the names by which operators find it, and the caller's result. */
export interface NewDelivery extends DeliveryRow {
  /** The delivery's position within its ordering key. It is assigned just before the insert. */
  ordinal: string | null;
  readonly names: Names;
  /** The result that the caller gets. It is updated in place when the delivery is inserted. */
  readonly recorded: { -readonly [K in keyof RecordedDelivery]: RecordedDelivery[K] };
}

/**
 * How often the insert of a delivery with a dedupe key is tried. It is repeated once this call has freed the key of an
 * ended delivery, and if the conflicting delivery was deleted before its id could be read. Only a concurrent clean-up
 * of the same keys can make that happen repeatedly. The insert then locks its key out of order, so a deadlock (40P01)
 * is possible after a deletion.
 */
export const maxDedupeTries = 20;

/** The most deliveries whose insert also takes their ordinals. That statement compares each with all of their keys. */
const maxDeliveriesWithOrdinals = 20;

/** Whether one of these deliveries has an ordering key, and {@link DeliveryInserter.insertWithOrdinals} can write all. */
export const mayInsertWithOrdinals = (deliveries: readonly NewDelivery[]): boolean =>
  deliveries.length <= maxDeliveriesWithOrdinals &&
  deliveries.some(({ draft }) => draft.orderingKey !== null) &&
  deliveries.every(({ draft }) => draft.dedupeKey === null);

/** Writes events and deliveries on the caller's connection. */
@Injectable()
export class DeliveryInserter {
  /** The statement that reserves the next sequence numbers (ordinals) of ordering keys. */
  private readonly takeOrdinals: GuardedStatement;
  /**
   * The statements that insert events and deliveries, by the function that stores their story (searchable names and
   * cause). `plain` stores none.
   */
  private readonly inserts: Record<StoryCall['of'] | 'plain', Inserts>;
  /** The variants of {@link inserts} that also enter the caller's transaction, which saves a round trip. */
  private readonly shortcuts: typeof this.inserts;
  /** The variants of {@link inserts} that also take ordinals, which saves a round trip. */
  private readonly insertsWithOrdinals: Record<StoryCall['of'] | 'plain', GuardedStatement>;
  /** The statement that assigns ordinals to the deferred deliveries of a batch, and inserts them. */
  private readonly insertOrdered: GuardedStatement;
  /** The statement that inserts the deliveries whose dedupe key is unused. */
  private readonly insertDeduped: GuardedStatement;
  /** The statement that finds the existing deliveries with the same dedupe keys. */
  private readonly dedupeHolders: GuardedStatement;
  /** The statement that applies `dedupeUntil: 'ended'` to the deliveries whose key is taken. */
  private readonly lockOrFreeKeys: GuardedStatement;
  /** The statement that finds the events that no savepoint's rollback has removed. */
  private readonly survivingEvents: GuardedStatement;
  /** The statement that stores which delivery each repeat of a dedupe key points to. */
  private readonly recordRepeats: GuardedStatement;
  /** The statement that deletes the deliveries that a call inserted before it failed. */
  private readonly deleteDeliveries: GuardedStatement;

  constructor({ schema }: Queue) {
    this.takeOrdinals = takeOrdinals(schema);
    this.inserts = {
      plain: { one: insertOne(schema), many: insertMany(schema) },
      record_subject: insertsWithStory(schema, 'record_subject'),
      record_story: insertsWithStory(schema, 'record_story'),
    };
    this.shortcuts = {
      plain: enteringInserts(schema),
      record_subject: enteringInserts(schema, 'record_subject'),
      record_story: enteringInserts(schema, 'record_story'),
    };
    this.insertsWithOrdinals = {
      plain: insertWithOrdinals(schema),
      record_subject: insertWithOrdinals(schema, 'record_subject'),
      record_story: insertWithOrdinals(schema, 'record_story'),
    };
    this.insertOrdered = insertOrdered(schema);
    this.insertDeduped = insertDeduped(schema);
    this.dedupeHolders = dedupeHolders(schema);
    this.lockOrFreeKeys = lockOrFreeKeys(schema);
    this.survivingEvents = survivingEvents(schema);
    this.recordRepeats = recordRepeats(schema);
    this.deleteDeliveries = deleteDeliveries(schema);
  }

  /**
   * Takes the locks that other transactions may hold: those on ordering keys, then those on dedupe keys, each in sorted
   * order, so that calls can't deadlock. Inserts the deliveries with a dedupe key; {@link insertPlain} inserts the
   * others.
   *
   * @throws DedupeConflictError
   */
  async lockKeys(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    const ordered = deliveries.filter(({ draft }) => draft.orderingKey !== null);
    if (ordered.length > 0) {
      await assignOrdinals(ordered, (request) => tx.query(this.takeOrdinals, [tx.token, request]));
    }
    const withDedupeKey = deliveries.filter(({ draft }) => draft.dedupeKey !== null);
    if (withDedupeKey.length > 0) await this.insertWithDedupeKeys(tx, withDedupeKey);
  }

  /** Inserts events with their story (searchable names and cause), and the deliveries that have no dedupe key. */
  async insertPlain(
    tx: CallerTransaction,
    events: NewEvent[],
    deliveries: NewDelivery[],
    story?: StoryCall,
  ): Promise<void> {
    const plain = deliveries.filter(({ draft }) => draft.dedupeKey === null);
    if (events.length === 0 && plain.length === 0) return;
    const { statement, values } = buildInsert(this.inserts, tx.token, events, plain, story);
    await tx.query(statement, values);
    for (const { recorded } of plain) recorded.state = 'inserted';
  }

  /** Does the work of both `lockKeys` and `insertPlain` in one statement, if {@link mayInsertWithOrdinals} allows it. */
  async insertWithOrdinals(
    tx: CallerTransaction,
    events: NewEvent[],
    deliveries: NewDelivery[],
    story: StoryCall | undefined,
  ): Promise<void> {
    const keys = assignRelativeOrdinals(deliveries.filter(({ draft }) => draft.orderingKey !== null));
    const values = [...insertManyValues(tx.token, events, deliveries), keys, ...(story?.values ?? [])];
    await tx.query(this.insertsWithOrdinals[story?.of ?? 'plain'], values);
    for (const { recorded } of deliveries) recorded.state = 'inserted';
  }

  /**
   * Inserts ordered deliveries whose events have been written. One statement does the work of both `lockKeys` and
   * `insertPlain`.
   *
   * @returns false if it wrote nothing, because a delivery has a dedupe key or an event was rolled back
   */
  async tryInsertOrdered(tx: CallerTransaction, eventIds: string[], deliveries: NewDelivery[]): Promise<boolean> {
    if (deliveries.some(({ draft }) => draft.dedupeKey !== null)) return false;
    const keys = assignRelativeOrdinals(deliveries);
    const rows = await tx.query(this.insertOrdered, insertOrderedValues(tx.token, keys, eventIds, deliveries));
    if (rows.length === 0) return false;
    for (const { recorded } of deliveries) recorded.state = 'inserted';
    return true;
  }

  /** Builds the statement that enters the caller's transaction and writes what {@link insertPlain} would write. */
  buildShortcut(events: NewEvent[], deliveries: NewDelivery[], story: StoryCall | undefined): Shortcut {
    const { statement, values } = buildInsert(this.shortcuts, null, events, deliveries, story);
    return { statement, values: values.slice(1) };
  }

  /**
   * Inserts deliveries with a dedupe key, or finds the existing ones with the same key.
   *
   * @throws DedupeConflictError if a key exists with different content; none of `deliveries` is inserted then
   */
  private async insertWithDedupeKeys(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    let remaining = deliveries;
    try {
      for (let tries = 0; remaining.length > 0; tries += 1) {
        if (tries === maxDedupeTries) throw new DedupeUnsettledError(remaining[0]!.draft.channel, maxDedupeTries);
        remaining = await this.tryInsertWithDedupeKeys(tx, remaining);
      }
    } catch (error) {
      // Any other error has aborted the transaction, including the inserts.
      if (error instanceof DeliveriesError) await this.deleteInserted(tx, deliveries);
      throw error;
    }
  }

  /** Returns those of `eventIds` that still exist, because no savepoint's rollback has removed them. */
  async findSurvivingEvents(tx: CallerTransaction, eventIds: string[]): Promise<Set<string>> {
    const rows = await tx.query<{ id: string }>(this.survivingEvents, [tx.token, toArrayLiteral(eventIds)]);
    return new Set(rows.map((row) => row.id));
  }

  /** Deletes the deliveries that were inserted before another one conflicted. */
  private async deleteInserted(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<void> {
    const inserted = deliveries.filter(({ recorded }) => recorded.state === 'inserted');
    if (inserted.length === 0) return;
    await tx.query(this.deleteDeliveries, [tx.token, toArrayLiteral(inserted.map(({ id }) => id))]);
  }

  /**
   * Stores those of `deliveries` that {@link lockKeys} has found to be duplicates, so that readers can follow them to
   * their first deliveries, and a purge finds their events.
   *
   * @param areListed whether their events have been written, and list them as deliveries
   */
  async insertRepeats(
    tx: CallerTransaction,
    deliveries: NewDelivery[],
    { areListed }: { areListed: boolean },
  ): Promise<void> {
    const repeats = deliveries.filter(({ recorded }) => recorded.state === 'duplicate');
    if (repeats.length > 0) await tx.query(this.recordRepeats, repeatValues(tx.token, repeats, areListed));
  }

  /** Tries once to insert deliveries with a dedupe key, and returns those that must be tried again. */
  private async tryInsertWithDedupeKeys(tx: CallerTransaction, deliveries: NewDelivery[]): Promise<NewDelivery[]> {
    const inserted = await tx.query<{ id: string }>(this.insertDeduped, dedupedValues(tx.token, deliveries));
    const ids = new Set(inserted.map((row) => row.id));
    for (const { id, recorded } of deliveries) if (ids.has(id)) recorded.state = 'inserted';
    const refused = deliveries.filter(({ id }) => !ids.has(id));
    const untilDeleted = refused.filter(({ draft }) => !isDedupedUntilEnded(draft));
    const untilEnded = refused.filter(({ draft }) => isDedupedUntilEnded(draft));
    // A conflict must throw before a key is freed, because the caller may still commit.
    const deleted = untilDeleted.length > 0 ? await this.resolveDuplicates(tx, untilDeleted) : [];
    const freed = untilEnded.length > 0 ? await this.resolveUntilEnded(tx, untilEnded) : [];
    return [...deleted, ...freed];
  }

  /**
   * Marks deliveries with `dedupeUntil: 'ended'` as duplicates, unless the delivery with their key has ended.
   *
   * @returns the deliveries whose key is free again
   */
  private async resolveUntilEnded(tx: CallerTransaction, refused: NewDelivery[]): Promise<NewDelivery[]> {
    // The insert gives a key to the lowest id.
    const drafts = keyedDraftsJson(refused.toSorted((a, b) => a.id.localeCompare(b.id, 'en')));
    const held = await tx.query<HeldKey>(this.lockOrFreeKeys, [tx.token, drafts]);
    const holderIds = new Map(held.map((row) => [row.draft_id, row.holder_id]));
    for (const { id, recorded } of refused) {
      if (holderIds.has(id)) Object.assign(recorded, { id: holderIds.get(id), state: 'duplicate' });
    }
    return refused.filter(({ id }) => !holderIds.has(id));
  }

  /**
   * Marks deliveries whose dedupe key was taken as duplicates of the existing ones.
   *
   * @returns the deliveries whose key is free again
   */
  private async resolveDuplicates(tx: CallerTransaction, refused: NewDelivery[]): Promise<NewDelivery[]> {
    const holders = await tx.query<{ draft_id: string; id: string; same: boolean }>(
      this.dedupeHolders,
      dedupedValues(tx.token, refused),
    );
    const holdersByDraftId = new Map(holders.map((holder) => [holder.draft_id, holder]));
    return refused.filter(({ id, draft, recorded }) => {
      const holder = holdersByDraftId.get(id);
      if (!holder) return true;
      const isConflict = !holder.same && !isDedupedUntilDeleted(draft);
      if (isConflict) throw new DedupeConflictError(draft.channel, draft.dedupeKey!, holder.id);
      Object.assign(recorded, { id: holder.id, state: 'duplicate' });
      return false;
    });
  }
}

/**
 * Assigns rising ordinals to the deliveries of each ordering key, in the order in which they were recorded.
 *
 * @param take runs {@link takeOrdinals}
 */
export async function assignOrdinals(
  ordered: readonly NewDelivery[],
  take: (request: string) => Promise<OrdinalRow[]>,
): Promise<void> {
  const keys = groupByOrderingKey(ordered);
  for (const row of await take(ordinalRequestJson(keys))) {
    assignOrdinalsEndingAt(BigInt(row.last_ordinal), keys.get(JSON.stringify([row.channel, row.ordering_key]))!);
  }
}

/**
 * Numbers the deliveries of each ordering key up to 0, for a statement that adds the key's last ordinal.
 *
 * @returns the JSON parameter that says how many ordinals each key needs
 */
function assignRelativeOrdinals(ordered: readonly NewDelivery[]): string {
  const keys = groupByOrderingKey(ordered);
  for (const group of keys.values()) assignOrdinalsEndingAt(0n, group);
  return ordinalRequestJson(keys);
}

/** The deliveries that share one channel and ordering key. */
type KeyGroup = [NewDelivery, ...NewDelivery[]];

/** Groups deliveries by channel and ordering key. The keys of the map are those two as a JSON array. */
function groupByOrderingKey(ordered: readonly NewDelivery[]): Map<string, KeyGroup> {
  const groups = new Map<string, KeyGroup>();
  for (const delivery of ordered) {
    const key = JSON.stringify([delivery.draft.channel, delivery.draft.orderingKey]);
    const group = groups.get(key);
    if (group) group.push(delivery);
    else groups.set(key, [delivery]);
  }
  return groups;
}

/** Builds the JSON parameter of {@link takeOrdinals}, which says how many ordinals each ordering key needs. */
function ordinalRequestJson(groups: ReadonlyMap<string, KeyGroup>): string {
  const requests = [...groups.values()].map((group) => {
    const { channel, orderingKey } = group[0].draft;
    return { channel, ordering_key: orderingKey, count: group.length };
  });
  return JSON.stringify(requests);
}

/** Gives the deliveries of one ordering key consecutive ordinals that end with `last`. */
function assignOrdinalsEndingAt(last: bigint, group: readonly NewDelivery[]): void {
  group.forEach((delivery, index) => {
    delivery.ordinal = String(last - BigInt(group.length - 1 - index));
  });
}

/** Chooses the statement that inserts these events and deliveries, and builds its parameters. */
export function buildInsert(
  statements: Record<StoryCall['of'] | 'plain', Inserts>,
  token: string | null,
  events: readonly NewEvent[],
  deliveries: readonly NewDelivery[],
  story: StoryCall | undefined,
): Shortcut {
  const isOne = hasOne(events) && hasOne(deliveries) && events[0].deliveryIds.length === 1;
  const { one, many } = statements[story?.of ?? 'plain'];
  const values = isOne ? insertOneValues(token, events[0], deliveries[0]) : insertManyValues(token, events, deliveries);
  return { statement: isOne ? one : many, values: story ? [...values, ...story.values] : values };
}

/** A row of {@link takeOrdinals}: the highest ordinal that it has reserved for one ordering key. */
interface OrdinalRow {
  readonly channel: string;
  readonly ordering_key: string;
  readonly last_ordinal: string;
}
