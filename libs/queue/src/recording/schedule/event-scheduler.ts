import { Injectable } from '@nestjs/common';
import { Interval } from '../../core/calendar/recurrence';
import { answerStatement, type GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { Queue } from '../../database/queue';
import type { Transaction } from '../../database/transaction/caller-transaction';
import { CallerTransactions } from '../../database/transaction/caller-transactions';
import { readEventScheduleId, readEventType, readNewSchedule } from './read-schedule';

/** Builds the statement that calls a database function while the transaction of the token `$1` is open. */
export const guardedScheduleCall = (schema: string, call: string): GuardedStatement =>
  answerStatement('deliveries_schedule', `SELECT CASE WHEN ${isOpen()} THEN ${schema}.${call}::text END AS answer`);

/** Stores and removes the schedules of events, in the caller's transaction. `EventTicker` records their ticks. */
@Injectable()
export class EventScheduler {
  private readonly clockStatement: GuardedStatement;
  private readonly saveStatement: GuardedStatement;
  private readonly removeStatement: GuardedStatement;

  constructor(
    private readonly transactions: CallerTransactions,
    { schema }: Queue,
  ) {
    this.clockStatement = guardedScheduleCall(schema, 'event_schedule_clock($2::text, $3::text)');
    this.saveStatement = guardedScheduleCall(schema, 'save_event_schedule($2::text::json)');
    this.removeStatement = guardedScheduleCall(schema, 'remove_event_schedule($2::text, $3::text)');
  }

  /** Stores a schedule, and returns its next tick. That is computed by the database's clock, as all later ones are. */
  schedule(tx: Transaction, event: unknown, options: unknown): Promise<Date> {
    return this.transactions.join(tx, async (entered) => {
      const { times, ...schedule } = readNewSchedule(event, options);
      const now = await entered.answer(this.clockStatement, [entered.token, schedule.type, schedule.key]);
      const storedTimes =
        times instanceof Interval
          ? { everyMs: times.ms }
          : { expression: times.expression, timeZone: times.zone.usualName };
      const row = { ...schedule, ...storedTimes, nextAt: times.after(Number(now)) };
      const nextAt = await entered.answer(this.saveStatement, [entered.token, JSON.stringify(row)]);
      return new Date(Number(nextAt));
    });
  }

  /** Removes a schedule, and returns whether it existed. */
  unschedule(tx: Transaction, event: unknown, key: unknown): Promise<boolean> {
    return this.transactions.join(tx, async (entered) => {
      const id = readEventScheduleId(readEventType(event), key);
      return (await entered.answer(this.removeStatement, [entered.token, id.type, id.key])) === 'true';
    });
  }
}
