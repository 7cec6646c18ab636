// Every call that records takes the same four steps:
//
// 1. Plan (`FanOut`): the channels turn the events into deliveries, which are checked before anything is written.
// 2. Enter (`CallerTransactions`, `StandaloneCalls`): the call enters the caller's transaction, or opens one.
// 3. Write (`PlanWriter`): the events and deliveries are inserted, with one statement unless there are keys or queries.
// 4. Announce: the commit will wake the workers, and the caller gets the ids.
//
// Steps 1 and 2 swap if a channel needs the transaction, or if entering costs no statement. Otherwise, an early plan
// saves a round trip, because one statement can then enter and write.
import { Injectable } from '@nestjs/common';
import { ProcessReports } from '../../channels/applications/process-reports';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { UnwantedEvents } from '../../channels/registry/unwanted-events';
import type { DeliveryEvent } from '../../core/delivery/delivery';
import type { TransactionHandle } from '../../database/clients/adapter';
import { Queue } from '../../database/queue';
import type { CallerTransaction, Transaction } from '../../database/transaction/caller-transaction';
import { CallerTransactions } from '../../database/transaction/caller-transactions';
import { StandaloneCalls } from '../../database/transaction/standalone-calls';
import { TransactionFinder } from '../../database/transaction/transaction-finder';
import { CommitWatch } from '../../database/wake-up/commit-watch';
import type { EventRow } from './event-row';
import { FanOut } from './fan-out';
import { fitsOneStatement, type RecordedEvent, type RecordPlan } from './plan';
import { PlanWriter, type Written } from './plan-writer';
import { SliceCounter } from './slices';
import { TransactionlessFanOut } from './without-transaction';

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
    private readonly planWriter: PlanWriter,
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
    if (this.transactions.takesShortcuts(tx)) return this.recordWithEarlyPlan(tx, events, toResult);
    return this.transactions.join(tx, async (entered) => {
      const plan = await this.newFanOut(events, entered.handle).finish();
      const written = await this.planWriter.write(entered, plan);
      return toResult(await this.announce(entered, plan, written));
    });
  }

  /** Records like {@link recordIn}, but plans first, so that the statement that enters can also write. */
  private recordWithEarlyPlan<T>(
    tx: TransactionHandle,
    events: readonly DeliveryEvent[],
    toResult: (all: RecordedEvent[]) => T,
  ): Promise<T> {
    const fanOut = this.newFanOut(events, tx);
    const earlyPlan = fanOut.trySync();
    if (earlyPlan && fitsOneStatement(earlyPlan)) {
      const write = this.planWriter.prepareShortcut(this.transactions.connectionOf(tx), earlyPlan);
      return this.transactions.joinWithWrite(tx, write, async (answer, entered) => {
        const written = await write.readAnswer(entered, answer);
        return toResult(await this.announce(entered, earlyPlan, written));
      });
    }
    return this.transactions.join(tx, async (entered) => {
      const plan = earlyPlan ?? (await fanOut.finish());
      const written = await this.planWriter.write(entered, plan);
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
    const planIn = (tx: TransactionHandle): Promise<RecordPlan> => this.newFanOut(events, tx, row?.eventId).finish();
    const earlyPlan = await this.withoutTransaction.tryFanOut(events, planIn);

    const recorded = await this.enterAlone(earlyPlan, row, async (entered) => {
      // The application's option `transaction` may join a transaction that we can't see.
      entered.hasOnlyRecords = !(options.transaction && options.standaloneCalls === 'transaction');
      const plan = earlyPlan ?? (await planIn(entered.handle));
      if (row) return [await this.writeAndAnnounceRow(entered, plan, row)];
      const written = await this.planWriter.write(entered, plan);
      return await this.announce(entered, plan, written);
    });
    const unwantedTypes = events.filter((_, index) => recorded[index]!.deliveries.length === 0).map(({ type }) => type);
    await this.reports.awaitReportOfUnwanted(unwantedTypes);
    return recorded;
  }

  /** Records an event together with its row, in a transaction that has been entered, or else by itself. */
  async recordWithRow(tx: CallerTransaction | undefined, event: DeliveryEvent, row: EventRow): Promise<RecordedEvent> {
    if (!tx) return (await this.recordAlone([event], row))[0]!;
    const plan = await this.newFanOut([event], tx.handle, row.eventId).finish();
    tx.delaySavepoints?.();
    return await this.writeAndAnnounceRow(tx, plan, row);
  }

  /** Writes an event with its row, and announces it unless the row's dedupe key was taken. */
  private async writeAndAnnounceRow(tx: CallerTransaction, plan: RecordPlan, row: EventRow): Promise<RecordedEvent> {
    const written = await this.planWriter.writeWithRow(tx, plan, row);
    return 'eventId' in written ? written : (await this.announce(tx, plan, written))[0]!;
  }

  /** Creates the fan-out that plans these events. It calls no channel yet. */
  private newFanOut(events: readonly DeliveryEvent[], tx: TransactionHandle, eventId?: string): FanOut {
    return new FanOut(this.channels.all(), this.unwanted, events, tx, this.newSliceCounter(), eventId);
  }

  /** Returns the counter for the plan of one call. Each slice gives the call more time before a warning says it hangs. */
  newSliceCounter(): SliceCounter {
    return new SliceCounter((rows) => this.finder.warnings.allowTimeFor(rows));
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
