import { Injectable } from '@nestjs/common';
import { ProcessReports } from '../../channels/applications/process-reports';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import type { DueWork } from '../../core/delivery/due-work';
import { Queue } from '../../database/queue';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { ShortcutCall } from '../../database/transaction/entry-statements';
import { SingleStatement } from '../../database/transaction/single-statement';
import { type LeaseOffer, RecordedLeases } from '../lease/recorded-leases';
import { currentCause } from '../story/cause';
import { generalStoryCall, storyCall } from '../story/story.sql';
import { RecordingBatches } from './batches';
import { DeliveryInserter } from './delivery-inserter';
import { workDueNow } from './due-now';
import type { EventRow, KeyedRow } from './event-row';
import { entering, type InsertCall, insertCall, insertStatement, insertValues, withNote } from './insert.sql';
import { isLeasable } from './leasable';
import {
  fitsOneStatement,
  isKeyed,
  markInserted,
  type RecordedDelivery,
  type RecordedEvent,
  type RecordPlan,
  withDeliveryIds,
} from './plan';
import { QueryInserter } from './query-inserter';
import { rowsPerSlice } from './slices';

/** The one statement that writes a whole plan. */
interface SingleInsert {
  readonly call: InsertCall;
  /** Set if the statement leases the deliveries to this process, which saves their claim. */
  readonly offer?: LeaseOffer;
}

/** What the write step has left to announce. */
export interface Written {
  /** The work for which the commit should wake workers. */
  readonly due: readonly DueWork[];
  /** The number of deliveries that queries have produced, by event id. */
  readonly queried?: ReadonlyMap<string, number>;
}

/** The write of a plan that `CallerTransactions` sends while it enters the transaction. */
interface ShortcutWrite extends ShortcutCall {
  readAnswer(tx: CallerTransaction, answer: string): Promise<Written>;
}

/** The options of {@link PlanWriter.writeInSteps}. */
export interface WriteOptions {
  /** Doesn't write an event whose deliveries are all duplicates. */
  readonly skipIdleEvent?: boolean;
  /** Doesn't defer any delivery to the end of a batch. */
  readonly atOnce?: boolean;
  /** Says which application records the events; see {@link InsertCall.note}. */
  readonly note?: string | undefined;
}

/** The write step of recording: it chooses and sends the statements that insert a plan's events and deliveries. */
@Injectable()
export class PlanWriter {
  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly inserter: DeliveryInserter,
    private readonly batches: RecordingBatches,
    private readonly queries: QueryInserter,
    private readonly leases: RecordedLeases,
    private readonly reports: ProcessReports,
  ) {}

  /** Writes a plan: with one statement, unless it has keys or queries, or is very large. */
  async write(tx: CallerTransaction, plan: RecordPlan): Promise<Written> {
    const rowCount = plan.deliveries.reduce((sum, { length }) => sum + length, plan.events.length);
    if (!fitsOneStatement(plan) || rowCount > rowsPerSlice) {
      return await this.writeInSteps(tx, plan, { note: this.reports.noteFor(plan.events) });
    }
    const insert = this.prepareInsert(tx.connection, plan);
    const answer = await this.runInsert(tx, insert.call);
    return await this.readAnswer(tx, plan, insert, answer);
  }

  /** Builds the call that writes a plan without keys and queries, with a lease if this process can start at once. */
  private prepareInsert(connection: object, plan: RecordPlan): SingleInsert {
    const deliveries = plan.deliveries.flat();
    const story = storyCall(plan.events, deliveries, currentCause());
    const offer = this.leases.isOpen && isLeasable(plan) && this.leases.offer(connection, plan.events[0], deliveries);
    const note = this.reports.noteFor(plan.events);
    if (offer) return { call: { of: 'record_leased', values: offer.values, story, note }, offer };
    return { call: withNote(insertCall(withDeliveryIds(plan.events, deliveries), deliveries, story), note) };
  }

  /** Sends the statement that inserts the events and deliveries, and returns the answer of its function. */
  private runInsert(tx: CallerTransaction, call: InsertCall): Promise<string> {
    return tx.answer(insertStatement(this.queue.schema, call), [tx.token, ...insertValues(call)]);
  }

  /** Takes the answer of a {@link SingleInsert}. Deliveries that it has leased start without a wake-up. */
  private async readAnswer(
    tx: CallerTransaction,
    plan: RecordPlan,
    { offer }: SingleInsert,
    answer: string,
  ): Promise<Written> {
    const deliveries = plan.deliveries.flat();
    markInserted(deliveries);
    if (offer) {
      const pgClient = tx.pgClient ?? (await tx.lentConnection?.());
      const isLeased = this.leases.written(offer, answer, pgClient, tx instanceof SingleStatement);
      if (isLeased) return { due: [] };
    }
    return { due: workDueNow(deliveries, this.channels) };
  }

  /** Prepares what {@link write} does for a plan that fits one statement, so that this statement can also enter. */
  prepareShortcut(connection: object, plan: RecordPlan): ShortcutWrite {
    const insert = this.prepareInsert(connection, plan);
    const statement = insertStatement(this.queue.schema, insert.call, entering);
    return {
      kind: 'shortcut',
      shortcut: { statement, values: insertValues(insert.call) },
      runIn: (tx) => this.runInsert(tx, insert.call),
      readAnswer: (tx, answer) => this.readAnswer(tx, plan, insert, answer),
    };
  }

  /** Writes any plan, with as many statements as its keys and queries need. An open batch gets the keyed deliveries. */
  async writeInSteps(tx: CallerTransaction, plan: RecordPlan, options: WriteOptions = {}): Promise<Written> {
    const deliveries = plan.deliveries.flat();
    const keyed = deliveries.filter(isKeyed);
    if (keyed.length > 0 && !options.atOnce && this.batches.isOpenFor(tx)) {
      // The events come first, because a deferred delivery whose event is missing counts as rolled back.
      await this.inserter.insertUnkeyed(tx, plan, options.note);
      await this.batches.defer(tx, keyed);
    } else {
      if (keyed.length > 0) await this.batches.insertAheadOf(tx, keyed);
      await this.inserter.insertAll(tx, plan.events, deliveries, options);
    }
    return await this.writeQueried(tx, plan);
  }

  /** Finishes a plan whose events have been written: inserts the deliveries that its queries produce. */
  private async writeQueried(tx: CallerTransaction, plan: RecordPlan): Promise<Written> {
    const due = workDueNow(plan.deliveries.flat(), this.channels);
    if (plan.queries.length === 0) return { due };
    const queried = await this.queries.insertAll(tx, plan);
    return { due: [...due, ...queried.due], queried: queried.counts };
  }

  /**
   * Writes an event's row, the event and its deliveries, with one statement if possible.
   *
   * @returns the first event with the row's dedupe key, if the row is a repeat
   */
  writeWithRow(tx: CallerTransaction, plan: RecordPlan, row: EventRow): Promise<Written | RecordedEvent> {
    return row.keyed ? this.writeKeyedRow(tx, plan, row.keyed) : this.writeUnkeyedRow(tx, plan, row);
  }

  private async writeUnkeyedRow(tx: CallerTransaction, plan: RecordPlan, row: EventRow): Promise<Written> {
    if (!row.insertWithEvent || !fitsOneStatement(plan)) {
      await row.insert(tx);
      return await this.write(tx, plan);
    }
    const deliveries = plan.deliveries.flat();
    const story = storyCall(plan.events, deliveries, currentCause());
    await row.insertWithEvent(tx, insertCall(withDeliveryIds(plan.events, deliveries), deliveries, story));
    markInserted(deliveries);
    return { due: workDueNow(deliveries, this.channels) };
  }

  /**
   * Writes a row that has a dedupe key, with its event. It doesn't wait for the end of a batch, which would have to
   * keep the row in memory.
   *
   * @returns the first event with this key, if the row is a repeat. Nothing is written then
   */
  private async writeKeyedRow(
    tx: CallerTransaction,
    plan: RecordPlan,
    row: KeyedRow,
  ): Promise<Written | RecordedEvent> {
    const deliveries = plan.deliveries.flat();
    const owner = deliveries.find((delivery) => row.isOwner(delivery))!;
    const unkeyed = deliveries.filter((delivery) => !isKeyed(delivery));
    const holder = await row.insertOnce(tx, {
      delivery: owner,
      events: withDeliveryIds(plan.events, deliveries),
      others: unkeyed.filter((delivery) => delivery !== owner),
      story: generalStoryCall(plan.events, deliveries, currentCause()),
    });
    if (holder.id !== owner.id) {
      const first: RecordedDelivery = { id: holder.id, channel: owner.draft.channel, state: 'duplicate' };
      return { eventId: holder.eventId, deliveries: [first], queried: 0 };
    }
    markInserted(unkeyed);
    if (unkeyed.length < deliveries.length) await this.batches.defer(tx, deliveries.filter(isKeyed));
    return await this.writeQueried(tx, plan);
  }
}
