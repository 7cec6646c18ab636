// Every call that records takes the same four steps:
//
// 1. Plan: the channels turn the events into deliveries, which are checked before anything is written.
// 2. Enter: the call enters the caller's transaction, or opens one.
// 3. Write: the events and deliveries are inserted. That is one statement, unless there are keys or queries.
// 4. Announce: the commit will wake the workers, and the caller gets the ids.
//
// A channel that needs the transaction moves the plan after step 2. A plan that is ready without it saves a round trip,
// because one statement can then enter and write.
import { Injectable } from '@nestjs/common';
import { ProcessReports } from '../../channels/applications/process-reports';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { UnwantedEvents } from '../../channels/registry/unwanted-events';
import type { DeliveryEvent } from '../../core/delivery/delivery';
import type { DueWork } from '../../core/delivery/due-work';
import type { TransactionHandle } from '../../database/clients/adapter';
import { Queue } from '../../database/queue';
import type { CallerTransaction, Transaction } from '../../database/transaction/caller-transaction';
import { CallerTransactions } from '../../database/transaction/caller-transactions';
import { SingleStatement } from '../../database/transaction/single-statement';
import { StandaloneCalls } from '../../database/transaction/standalone-calls';
import { TransactionFinder } from '../../database/transaction/transaction-finder';
import { CommitWatch } from '../../database/wake-up/commit-watch';
import { type LeaseOffer, RecordedLeases } from '../lease/recorded-leases';
import { currentCause } from '../story/cause';
import { generalStoryCall, storyCall } from '../story/story.sql';
import { RecordingBatches } from './batches';
import { DeliveryInserter } from './delivery-inserter';
import { workDueNow } from './due-now';
import type { EventRow, KeyedRow } from './event-row';
import { FanOut } from './fan-out';
import { entering, type InsertCall, insertCall, insertStatement, insertValues } from './insert.sql';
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
import { rowsPerSlice, SliceCounter } from './slices';
import { TransactionlessFanOut } from './without-transaction';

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

/** The options of {@link EventWriter.writeInSteps}. */
export interface WriteOptions {
  /** Doesn't write an event whose deliveries are all duplicates. */
  readonly skipIdleEvent?: boolean;
  /** Doesn't defer any delivery to the end of a batch. */
  readonly atOnce?: boolean;
}

/** Records events and their deliveries: plan, enter, write, announce. */
@Injectable()
export class EventWriter {
  private readonly withoutTransaction = new TransactionlessFanOut();

  constructor(
    private readonly queue: Queue,
    private readonly transactions: CallerTransactions,
    private readonly standalone: StandaloneCalls,
    private readonly channels: ChannelRegistry,
    private readonly unwanted: UnwantedEvents,
    private readonly inserter: DeliveryInserter,
    private readonly batches: RecordingBatches,
    private readonly queries: QueryInserter,
    private readonly leases: RecordedLeases,
    private readonly commits: CommitWatch,
    private readonly reports: ProcessReports,
    private readonly finder: TransactionFinder,
  ) {}

  /**
   * Records events in the caller's transaction, which it enters before it awaits anything.
   *
   * @param toResult shapes the result. A `then` of the caller would hide whether the application has awaited the call
   */
  recordIn<T>(tx: Transaction, events: readonly DeliveryEvent[], toResult: (all: RecordedEvent[]) => T): Promise<T> {
    const earlyFanOut = this.transactions.takesShortcuts(tx) ? this.plan(events, tx) : undefined;
    const earlyPlan = earlyFanOut?.trySync();
    if (earlyPlan && fitsOneStatement(earlyPlan)) return this.enterAndWrite(tx, earlyPlan, toResult);

    return this.transactions.join(tx, async (entered) => {
      const plan = earlyPlan ?? (await (earlyFanOut ?? this.plan(events, entered.handle)).finish());
      const written = await this.write(entered, plan);
      return toResult(await this.announce(entered, plan, written));
    });
  }

  /**
   * Records events outside any transaction: with one statement if possible, or else in a new transaction.
   *
   * @param row is written with the only event
   */
  async recordAlone(events: readonly DeliveryEvent[], row?: EventRow): Promise<RecordedEvent[]> {
    if (events.length === 0) return [];
    const { options } = this.queue;
    const planIn = (tx: TransactionHandle): Promise<RecordPlan> => this.plan(events, tx, row?.eventId).finish();
    const earlyPlan = await this.withoutTransaction.tryFanOut(events, planIn);

    const recorded = await this.enterAlone(earlyPlan, row, async (entered) => {
      // The application's option `transaction` may join a transaction that we can't see.
      entered.hasOnlyRecords = !(options.transaction && options.standaloneCalls === 'transaction');
      const plan = earlyPlan ?? (await planIn(entered.handle));
      if (row) return [await this.writeAndAnnounceRow(entered, plan, row)];
      const written = await this.write(entered, plan);
      return await this.announce(entered, plan, written);
    });
    const unwantedTypes = events.filter((_, index) => recorded[index]!.deliveries.length === 0).map(({ type }) => type);
    await this.reports.awaitReportOfUnwanted(unwantedTypes);
    return recorded;
  }

  /** Records an event together with its row, in a transaction that has been entered, or else by itself. */
  async recordWithRow(tx: CallerTransaction | undefined, event: DeliveryEvent, row: EventRow): Promise<RecordedEvent> {
    if (!tx) return (await this.recordAlone([event], row))[0]!;
    const plan = await this.plan([event], tx.handle, row.eventId).finish();
    tx.delaySavepoints?.();
    return await this.writeAndAnnounceRow(tx, plan, row);
  }

  // Step 1: plan

  private plan(events: readonly DeliveryEvent[], tx: TransactionHandle, eventId?: string): FanOut {
    return new FanOut(this.channels.all(), this.unwanted, events, tx, this.newSliceCounter(), eventId);
  }

  /** Returns the counter for the plan of one call. Each slice gives the call more time before a warning says it hangs. */
  newSliceCounter(): SliceCounter {
    return new SliceCounter((rows) => this.finder.warnings.allowTimeFor(rows));
  }

  // Step 2: enter

  /** Enters the caller's transaction with the statement that writes the plan. */
  private enterAndWrite<T>(tx: Transaction, plan: RecordPlan, toResult: (all: RecordedEvent[]) => T): Promise<T> {
    const insert = this.prepareInsert(this.transactions.connectionOf(tx), plan);
    const { schema } = this.queue;
    const shortcut = { statement: insertStatement(schema, insert.call, entering), values: insertValues(insert.call) };
    const runIn = (entered: CallerTransaction): Promise<string> => this.runInsert(entered, insert.call);
    return this.transactions.joinWithWrite(tx, { kind: 'shortcut', shortcut, runIn }, async (answer, entered) => {
      const written = await this.readAnswer(entered, plan, insert, answer);
      return toResult(await this.announce(entered, plan, written));
    });
  }

  /**
   * Gets a call that commits by itself the cheapest transaction that can write its plan.
   *
   * @param plan undefined if a channel needs the transaction
   */
  private enterAlone<T>(
    plan: RecordPlan | undefined,
    row: EventRow | undefined,
    work: (entered: CallerTransaction) => Promise<T>,
  ): Promise<T> {
    const needsClient = !plan || plan.queries.length > 0;
    const locksKeys = !needsClient && (!fitsOneStatement(plan) || row?.keyed !== undefined);
    if (needsClient || locksKeys || (row && !row.insertWithEvent)) {
      return this.standalone.runBriefTransaction(work, { needsClient, locksKeys });
    }
    return row ? this.standalone.runStatementOrTransaction(work) : this.standalone.runSingleStatement(work);
  }

  // Step 3: write

  private async write(tx: CallerTransaction, plan: RecordPlan): Promise<Written> {
    const rowCount = plan.deliveries.reduce((sum, { length }) => sum + length, plan.events.length);
    if (!fitsOneStatement(plan) || rowCount > rowsPerSlice) return await this.writeInSteps(tx, plan);
    const insert = this.prepareInsert(tx.connection, plan);
    const answer = await this.runInsert(tx, insert.call);
    return await this.readAnswer(tx, plan, insert, answer);
  }

  /** Builds the call that writes a plan without keys and queries, with a lease if this process can start at once. */
  private prepareInsert(connection: object, plan: RecordPlan): SingleInsert {
    const deliveries = plan.deliveries.flat();
    const story = storyCall(plan.events, deliveries, currentCause());
    const offer = this.leases.isOpen && isLeasable(plan) && this.leases.offer(connection, plan.events[0], deliveries);
    if (offer) return { call: { of: 'record_leased', values: offer.values, story }, offer };
    return { call: insertCall(withDeliveryIds(plan.events, deliveries), deliveries, story) };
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

  /** Writes any plan, with as many statements as its keys and queries need. An open batch gets the keyed deliveries. */
  async writeInSteps(tx: CallerTransaction, plan: RecordPlan, options: WriteOptions = {}): Promise<Written> {
    const deliveries = plan.deliveries.flat();
    const keyed = deliveries.filter(isKeyed);
    if (keyed.length > 0 && !options.atOnce && this.batches.isOpenFor(tx)) {
      // The events come first, because a deferred delivery whose event is missing counts as rolled back.
      await this.inserter.insertUnkeyed(tx, plan);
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

  /** Writes an event with its row, and announces it unless the row's dedupe key was taken. */
  private async writeAndAnnounceRow(tx: CallerTransaction, plan: RecordPlan, row: EventRow): Promise<RecordedEvent> {
    const written = row.keyed ? await this.writeKeyedRow(tx, plan, row.keyed) : await this.writeRow(tx, plan, row);
    return 'eventId' in written ? written : (await this.announce(tx, plan, written))[0]!;
  }

  /** Writes an event's row, the event and its deliveries, with one statement if possible. */
  private async writeRow(tx: CallerTransaction, plan: RecordPlan, row: EventRow): Promise<Written> {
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

  // Step 4: announce

  /** Makes the commit wake the workers, and builds the caller's result. */
  private async announce(tx: CallerTransaction, plan: RecordPlan, { due, queried }: Written): Promise<RecordedEvent[]> {
    this.commits.note(tx, [...due, ...this.reports.noteRecorded(plan.events)]);
    await this.reports.awaitReportForHandlers(plan.events);
    return plan.events.map(({ id }, index) => ({
      eventId: id,
      deliveries: plan.deliveries[index]!.map(({ recorded }) => recorded),
      queried: queried?.get(id) ?? 0,
    }));
  }
}
