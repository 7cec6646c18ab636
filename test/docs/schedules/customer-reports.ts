// Schedules that customers choose. The new times and the events commit together, so a crash neither loses nor repeats a
// report. This uses `cron-parser` 5, because `cron` runs a daily time twice on the day when the clocks go back.
import { BadRequestException, Injectable } from '@nestjs/common';
import { CronExpressionParser } from 'cron-parser';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, type Handling, scheduled } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';

export const reportTablesSql = `
  CREATE TABLE report_schedules (account_id text PRIMARY KEY, cron text NOT NULL, time_zone text NOT NULL, next_at timestamptz NOT NULL);
  CREATE INDEX ON report_schedules (next_at);`;

export const reportDue = deliveryEvent<{ accountId: string; dueAt: string }>('report_due');

export interface ReportSchedule {
  accountId: string;
  cron: string;
  timeZone: string;
}

function nextTime({ accountId, cron, timeZone }: ReportSchedule, after: Date): Date {
  // Without a seed, an H in the expression would mean another time at each call.
  return CronExpressionParser.parse(cron, { tz: timeZone, currentDate: after, hashSeed: accountId }).next().toDate();
}

/** Throws if the schedule can't run. The parser itself accepts missing fields, seconds and an empty time zone. */
function firstTime(schedule: ReportSchedule): Date {
  if (schedule.cron?.trim().split(/\s+/).length !== 5 || !schedule.timeZone) {
    throw new BadRequestException('Give a time zone, and an expression with five fields.');
  }
  try {
    return nextTime(schedule, new Date());
  } catch (cause) {
    throw new BadRequestException('The expression or the time zone is invalid.', { cause });
  }
}

@Injectable()
export class CustomerReports {
  constructor(private readonly recorder: DeliveryRecorder) {}

  async save(tx: EntityManager, schedule: ReportSchedule) {
    await tx.query(
      `INSERT INTO report_schedules AS stored VALUES ($1, $2, $3, $4)
       ON CONFLICT (account_id) DO UPDATE SET cron = $2, time_zone = $3,
         -- A report that is already due stays due.
         next_at = CASE WHEN stored.next_at <= now() THEN stored.next_at ELSE $4 END`,
      [schedule.accountId, schedule.cron, schedule.timeZone, firstTime(schedule)],
    );
  }

  @DeliveryHandler(scheduled('* * * * *'), { name: 'due-reports', transactional: true, sendTimeout: '10m' })
  async recordDue({ at }: { at: string }, { tx }: Handling<EntityManager>) {
    const due = await tx.query<(ReportSchedule & { dueAt: Date })[]>(
      `SELECT account_id AS "accountId", cron, time_zone AS "timeZone", next_at AS "dueAt"
         FROM report_schedules WHERE next_at <= $1 FOR UPDATE SKIP LOCKED`,
      [at],
    );
    for (const schedule of due) {
      const nextAt = nextTime(schedule, new Date(at));
      await tx.query('UPDATE report_schedules SET next_at = $2 WHERE account_id = $1', [schedule.accountId, nextAt]);
    }
    await this.recorder.emit(due.map(({ accountId, dueAt }) => reportDue({ accountId, dueAt: dueAt.toISOString() })));
  }
}
