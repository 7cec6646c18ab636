import { DeliveriesLogger, formatForError } from '../../../../options/src';
import { DeliveriesError } from '../../core/errors';
import { classOf } from '../../core/thrown/describe-thrown';
import { codeOf } from '../../database/connections/connection-errors';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { StandaloneCalls } from '../../database/transaction/standalone-calls';
import type { EventWriter } from '../../recording/record/event-writer';
import { guardedScheduleCall } from '../../recording/record/schedules/event-scheduler';
import { type DueSchedule, type HandledEvent, type TickPlan, TickPlanner } from './tick-planner';

/** The most schedules in one transaction. */
export const maxPortionSize = 1_000;
/** The size of the payloads from which a portion takes no further schedule. */
const maxPortionBytes = 2 * 1_048_576;
/** The number of events from which a portion takes no further schedule. One that is late can have several ticks. */
const maxPortionEvents = 2_000;
/** For how long a portion computes ticks, in ms. Each different expression blocks the event loop for a moment. */
const maxPlanningMs = 100;

/** A schedule whose event can't be recorded, as `fail_event_schedules` takes it. */
interface Failure {
  readonly key: string;
  readonly error: string;
}

/** Describes an error for operators. Only our own messages are kept, because others may quote the payload. */
function describeError(error: unknown): string {
  if (error instanceof DeliveriesError) return error.message;
  return [...new Set([classOf(error), codeOf(error)])].join(' ');
}

/**
 * Records the ticks of due schedules in portions. Each is one transaction, which locks its schedules, records their
 * events and moves them. So every tick is recorded once, and several processes can share the work.
 */
export class TickPortions {
  private readonly logger = new DeliveriesLogger();
  private readonly takeStatement: GuardedStatement;
  private readonly moveStatement: GuardedStatement;

  constructor(
    private readonly standalone: StandaloneCalls,
    private readonly writer: EventWriter,
    private readonly database: WorkerDatabase,
    private readonly schema: string,
  ) {
    const take = `take_event_schedules($type::text, $size::text::integer, ${maxPortionBytes})`;
    this.takeStatement = guardedScheduleCall(schema, ['type', 'size'], take);
    this.moveStatement = guardedScheduleCall(
      schema,
      ['type', 'moves'],
      'move_event_schedules($type::text, $moves::text::json)',
    );
  }

  /**
   * Records the ticks of up to `size` due schedules of an event type. If the transaction fails, the next portions get
   * smaller until the schedule that causes it is alone, and can be postponed.
   *
   * @returns the size of the next portion; 0 if no schedule was left, apart from those that others have locked
   * @throws the driver's error, if it has nothing to do with a schedule
   */
  async record(event: HandledEvent, size: number, watchedMs: number): Promise<number> {
    let taken: DueSchedule[] = [];
    let failures: Failure[] = [];
    let skipped = 0;
    try {
      const recordPortion = async (tx: CallerTransaction): Promise<void> => {
        // The option `transaction` may run this again.
        failures = [];
        taken = JSON.parse(await tx.answer(this.takeStatement, [tx.token, event.type, String(size)])) as DueSchedule[];
        if (taken.length === 0) return;
        const plans = planPortion(new TickPlanner(event, watchedMs), taken, failures);
        const moves = (await this.recordPlans(tx, plans, failures)).map(({ move }) => move);
        await tx.answer(this.moveStatement, [tx.token, event.type, JSON.stringify(moves)]);
        skipped = moves.filter(({ skippedAt }) => skippedAt !== undefined).length;
      };
      // The application's client opens the transaction, because a channel's `deliveries` may read in it.
      await this.standalone.runBriefTransaction(recordPortion, { needsClient: true });
    } catch (error) {
      if (taken.length === 0) throw error;
      if (taken.length > 1) return Math.ceil(taken.length / 2);
      await this.postpone(event, [failures[0] ?? { key: taken[0]!.key, error: describeError(error) }]);
      return 1;
    }
    if (failures.length > 0) await this.postpone(event, failures);
    if (skipped > 0) {
      this.logger.warn(
        `${skipped} of the schedules of ${formatForError(event.type)} skip a missed tick, which is older than the maxAge of its handlers.`,
      );
    }
    return taken.length === 0 ? 0 : Math.min(maxPortionSize, 2 * size);
  }

  /**
   * Records the events of the plans, and returns the plans that have succeeded. Invalid input leaves the transaction
   * usable, so each half is then tried by itself.
   */
  private async recordPlans(tx: CallerTransaction, plans: TickPlan[], failures: Failure[]): Promise<TickPlan[]> {
    const events = plans.flatMap((plan) => plan.events);
    try {
      if (events.length > 0) await this.writer.recordIn(tx, events, () => undefined);
      return plans;
    } catch (error) {
      if (!(error instanceof DeliveriesError)) throw error;
      if (plans.length === 1) {
        failures.push({ key: plans[0]!.move.key, error: describeError(error) });
        return [];
      }
      const half = Math.ceil(plans.length / 2);
      const recorded = await this.recordPlans(tx, plans.slice(0, half), failures);
      return [...recorded, ...(await this.recordPlans(tx, plans.slice(half), failures))];
    }
  }

  /** Stores the errors of schedules, which are then retried with a backoff. */
  private async postpone({ type }: HandledEvent, failures: readonly Failure[]): Promise<void> {
    const text = `SELECT ${this.schema}.fail_event_schedules($1, $2::text::json)`;
    await this.database.query('deliveries_fail_schedules', text, [type, JSON.stringify(failures)]);
    this.logger.warn(
      `The event ${formatForError(type)} cannot be recorded for ${failures.length} of its schedules, so they will be retried: ${failures[0]!.error}`,
    );
  }
}

/** Plans as many of the schedules as fit into a portion. The others stay due. */
function planPortion(planner: TickPlanner, schedules: readonly DueSchedule[], failures: Failure[]): TickPlan[] {
  const deadline = performance.now() + maxPlanningMs;
  const plans: TickPlan[] = [];
  let eventCount = 0;
  for (const schedule of schedules) {
    try {
      const plan = planner.plan(schedule);
      plans.push(plan);
      eventCount += plan.events.length;
    } catch (error) {
      failures.push({ key: schedule.key, error: describeError(error) });
    }
    if (eventCount >= maxPortionEvents || performance.now() > deadline) break;
  }
  return plans;
}
