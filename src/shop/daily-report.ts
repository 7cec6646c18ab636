import { Injectable } from '@nestjs/common';
import { type PayloadOf, scheduled } from 'nest-deliveries';
import { type Email, email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { DataSource } from 'typeorm';
import { dailyReport } from '../mail/message-kinds';

const timeZone = 'Europe/Berlin';
const eachMorning = scheduled('0 6 * * *', { timeZone });

@Injectable()
export class DailyReport {
  constructor(private readonly dataSource: DataSource) {}

  /**
   * Writes the report about the last day's orders. It counts back from the planned time, so a report that runs late
   * covers the same orders. A local day can have 23 or 25 hours.
   */
  @EmailHandler(eachMorning, { name: 'daily-report' })
  async write({ at }: PayloadOf<typeof eachMorning>): Promise<Email> {
    const [counts] = await this.dataSource.query<[{ orders: string; refunded: string }]>(
      `SELECT count(*)::text AS orders, count(*) FILTER (WHERE status = 'refunded')::text AS refunded FROM orders
        WHERE placed_at < $1::timestamptz AND placed_at >= ($1::timestamptz AT TIME ZONE $2 - interval '1 day') AT TIME ZONE $2`,
      [at, timeZone],
    );
    const until = new Date(at).toLocaleString('en-GB', { timeZone, dateStyle: 'long', timeStyle: 'short' });
    return email(dailyReport, emailAddress('owner@shop.example'), { until, ...counts });
  }
}
