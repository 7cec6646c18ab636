import { BadRequestException, Injectable } from '@nestjs/common';
import {
  deliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
  InvalidRequestError,
  type PayloadOf,
} from 'nest-deliveries';
import { type Email, email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { DataSource } from 'typeorm';
import { dailyReport } from '../mail/message-kinds';

const storeReportDue = deliveryEvent<{ store: string; timeZone: string; at: string }>('store_report_due', {
  subject: ({ store }) => `store:${store}`,
});

const wrongZoneError = (): Error => new BadRequestException('The time zone must be one such as Europe/Berlin.');

/** When the owner of a store gets its report. */
export interface ReportTime {
  readonly store: string;
  /** The time of day, such as `08:30`. */
  readonly time: string;
  readonly timeZone: string;
  readonly nextAt: Date;
}

/** Emails the owner of a store a daily report, at the time that they have chosen. */
@Injectable()
export class StoreReports {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
    private readonly dataSource: DataSource,
  ) {}

  /** @throws BadRequestException for an invalid time or time zone */
  async choose(store: string, time: string, timeZone: string): Promise<void> {
    const [, hour, minute] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(time) ?? [];
    if (hour === undefined) throw new BadRequestException('The time must be one such as 08:30.');
    // The email's date needs the bare name, although `schedule` would also take one in quotes.
    if (!/^[\w/+-]+$/.test(timeZone)) throw wrongZoneError();
    const options = { key: store, cron: `${Number(minute)} ${Number(hour)} * * *`, timeZone };
    try {
      await this.recorder.transaction((tx) =>
        this.recorder.schedule(tx, storeReportDue, { ...options, payload: { store, timeZone } }),
      );
    } catch (error) {
      const isWrongZone = error instanceof InvalidRequestError && error.path === 'timeZone';
      throw isWrongZone ? wrongZoneError() : error;
    }
  }

  async stop(store: string): Promise<void> {
    await this.recorder.transaction((tx) => this.recorder.unschedule(tx, storeReportDue, store));
  }

  /** Returns the times that owners have chosen. The schedules are the only place that stores them. */
  async chosen(): Promise<ReportTime[]> {
    const { schedules } = await this.operations.eventSchedules({ event: storeReportDue.type });
    return schedules.map(({ key, cron, timeZone, nextAt }) => {
      const [minute, hour] = cron!.split(' ').map((field) => field.padStart(2, '0'));
      return { store: key, time: `${hour}:${minute}`, timeZone: timeZone!, nextAt };
    });
  }

  /** Writes the report about the 24 hours before the planned time. After an outage, only the newest one is sent. */
  @EmailHandler(storeReportDue, { name: 'store-report', latestOnly: ({ store }) => store })
  async write({ store, timeZone, at }: PayloadOf<typeof storeReportDue>): Promise<Email> {
    const [counts] = await this.dataSource.query<[{ orders: string; refunded: string }]>(
      `SELECT count(*)::text AS orders, count(*) FILTER (WHERE status = 'refunded')::text AS refunded FROM orders
        WHERE store = $1 AND placed_at < $2::timestamptz AND placed_at >= $2::timestamptz - interval '24 hours'`,
      [store, at],
    );
    const until = new Date(at).toLocaleString('en-GB', { timeZone, dateStyle: 'long', timeStyle: 'short' });
    return email(dailyReport, emailAddress(`${store}@stores.example`), { until, ...counts });
  }
}
