import type { Provider } from '@nestjs/common';
import { DeliveriesModule } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Pool } from 'pg';
import { DataSource } from 'typeorm';
import { useHandlers } from '../support/handlers/handlers';
import { hostDatabase, startApp } from '../support/deliveries-app';
import { isLongRun, longOnly } from '../support/long-run';
import { AccountReports } from './schedules/account-reports';
import { Billing, Shops } from './schedules/billing';
import { playThreeDays, runReportNow } from './schedules/calls';
import { Carts, Database } from './schedules/carts';
import { Calendar } from './schedules/dates';
import { Reports, Usage } from './schedules/reports';

// Runs the examples of docs/handlers/schedules.md.

const stage = useHandlers();
const year = new Date().getUTCFullYear() + 1;
beforeAll(() => stage.database.query('CREATE TABLE carts (changed_at timestamptz)'));

describe.each(['TypeORM', ...longOnly('pg')])('with %s', (client) => {
  /** Its schedules are at 12:30 UTC on 20 January, with no tick due. */
  async function start(...providers: Provider[]) {
    const { url } = stage.database;
    await stage.database.query('DELETE FROM deliveries.delivery_schedules; DELETE FROM carts');
    const pool = new Pool({ connectionString: url });
    stage.keep({ close: () => pool.end() });
    const isPg = client === 'pg';
    const app = await startApp({
      imports: [
        ...(isPg ? [] : [hostDatabase(url)]),
        DeliveriesModule.forRoot({ metrics: false, ...(isPg && { connection: url }) }),
        DeliveriesTestingModule,
      ],
      providers: [{ provide: Database, ...(isPg ? { useValue: pool } : { useExisting: DataSource }) }, ...providers],
    });
    const deliveries = stage.keep(app).get(DeliveriesTester);
    await deliveries.clock.advance(Date.UTC(year, 0, 20, 12, 30) - Date.now());
    await deliveries.drain();
    return { app, deliveries };
  }

  test('the report is written at 06:00 in Berlin, and on request', async () => {
    const { app, deliveries } = await start(Reports);
    expect(await playThreeDays(deliveries)).toHaveLength(4);
    expect(app.get(Reports).reported).toEqual([20, 21, 22, 23].map((day) => new Date(Date.UTC(year, 0, day, 5))));
    const { schedules, deliveryId } = await runReportNow(deliveries.operations);
    expect(await deliveries.drain()).toMatchObject([{ delivery: { id: deliveryId }, outcome: 'succeeded' }]);
    expect(await deliveries.operations.schedules()).toEqual(schedules);
  });

  test('an account gets its report at the time that it has chosen, until it stops that', async () => {
    const { app, deliveries } = await start(AccountReports);
    const reports = app.get(AccountReports);
    await expect(reports.choose('ada', '0 8 * * 1', 'Tokyo')).rejects.toThrow('timeZone "Tokyo" is unknown');
    await reports.choose('ada', '30 9 * * *', 'Asia/Tokyo');
    await deliveries.drain({ until: '2d' });
    await reports.stop('ada');
    await deliveries.drain({ until: '2d' });
    expect(reports.sent).toEqual(['ada 00:30', 'ada 00:30']);
  });

  test('the moved method deletes old carts, and usage is metered for each hour', async () => {
    const { app, deliveries } = await start(Carts, Usage);
    await stage.database.query(`INSERT INTO carts VALUES (now()), (now() - interval '31 days')`);
    await deliveries.drain({ until: '2h' });
    expect(await stage.database.query('SELECT FROM carts')).toHaveLength(1);
    expect(app.get(Usage).metered.map((at) => at.getUTCHours())).toEqual([12, 13, 14]);
  });

  test('each shop gets one invoice, although the tick and one shop fail once', async () => {
    const written: string[] = [];
    const writeInvoice = jest.fn(async (...given: string[]) => void written.push(given.join(' ')));
    writeInvoice.mockRejectedValueOnce(new Error('busy'));
    const shops: Shops = { activeIds: async () => ['a', 'b'], writeInvoice };
    const { app, deliveries } = await start(Billing, { provide: Shops, useValue: shops });
    const billing = app.get(Billing);
    jest.spyOn(billing, 'start').mockImplementationOnce(async (tick) => {
      await Billing.prototype.start.call(billing, tick);
      throw new Error('after the events were recorded');
    });
    await deliveries.drain({ until: '20d' });
    expect(written.toSorted()).toEqual([`a ${year}-02`, `b ${year}-02`]);
    expect(await deliveries.recordedFor('billing')).toMatchObject([{ attempts: 2 }]);
  });

  if (client === 'pg') return;

  // The shorter period still has the end of February, and the first month of summer time.
  const dayCount = isLongRun ? 365 : 72;

  test('each month in London has an invoice, a first Monday and a last day', async () => {
    const months: string[] = [];
    const shops: Shops = { activeIds: async () => ['a'], writeInvoice: async (_, month) => void months.push(month) };
    const { app, deliveries } = await start(Billing, Calendar, { provide: Shops, useValue: shops });
    const { firstMondays, lastDays } = app.get(Calendar);
    firstMondays.length = lastDays.length = 0;
    await deliveries.drain({ until: `${dayCount}d` });

    const days = Array.from({ length: dayCount }, (_, n) => new Date(Date.UTC(year, 0, 21 + n)));
    const datesOf = (fits: (day: Date) => boolean) => days.filter(fits).map((day) => day.toISOString().slice(0, 10));
    expect(months).toEqual(datesOf((day) => day.getUTCDate() === 1).map((date) => date.slice(0, 7)));
    expect(firstMondays).toEqual(datesOf((day) => day.getUTCDay() === 1 && day.getUTCDate() <= 7));
    expect(lastDays).toEqual(datesOf((day) => new Date(day.getTime() + 86_400_000).getUTCDate() === 1));
  });
});

test('the last day of a month is also found at times near midnight, when the clocks change', () => {
  const calendar = new Calendar();
  // In London: midnight on a day of 25 hours, and 23:59 before and on a day of 23 hours.
  for (const at of ['2027-10-30T23:00:00Z', '2030-03-30T23:59:00Z', '2030-03-31T22:59:00Z']) calendar.close({ at });
  expect(calendar.lastDays).toEqual(['2027-10-31', '2030-03-31']);
});
