import { Injectable } from '@nestjs/common';
import { Interval } from '../../../core/calendar/recurrence';
import { answerStatement, type GuardedStatement, isOpen } from '../../../database/connections/guarded-statement';
import { numberParameters } from '../../../database/connections/named-sql';
import { Queue } from '../../../database/queue';
import type { Transaction } from '../../../database/transaction/caller-transaction';
import { CallerTransactions } from '../../../database/transaction/caller-transactions';
import { readEventScheduleId, readEventType, readNewSchedule } from './read-schedule';

/**
 * Builds the statement that calls a database function while the caller's transaction is open.
 *
 * @param parameters the names in `call`, in the order of their values, which follow the transaction's token
 */
export function guardedScheduleCall(schema: string, parameters: readonly string[], call: string): GuardedStatement {
  const sql = `SELECT CASE WHEN ${isOpen('$token')} THEN ${schema}.${call}::text END AS answer`;
  return answerStatement('deliveries_schedule', numberParameters(['token', ...parameters], sql));
}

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
    this.clockStatement = guardedScheduleCall(schema, ['type', 'key'], 'event_schedule_clock($type::text, $key::text)');
    this.saveStatement = guardedScheduleCall(schema, ['row'], 'save_event_schedule($row::text::json)');
    this.removeStatement = guardedScheduleCall(
      schema,
      ['type', 'key'],
      'remove_event_schedule($type::text, $key::text)',
    );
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
