import { BadRequestException } from '@nestjs/common';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { handlerOf } from '../../support/handlers/handlers';
import { rarePolls } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { CustomerReports, reportTablesSql, reportDue } from './customer-reports';

// Runs the example of schedules that customers choose, from docs/handlers/schedules.md.

const stage = useApp({ database: 'shared' });
const year = new Date().getUTCFullYear() + 1;
const hourMs = 3_600_000;

/** Midnight UTC on the last Sunday of a month, when the clocks in Europe change an hour later. */
function lastSundayOf(month: number): number {
  const lastDay = new Date(Date.UTC(year, month, 0));
  return lastDay.getTime() - lastDay.getUTCDay() * 24 * hourMs;
}

const reported: { accountId: string; dueAt: string }[] = [];
const sharedApp = stage.share(async () => {
  await stage.database.query(reportTablesSql);
  const report = handlerOf(reportDue, { name: 'report' }, (payload) => void reported.push(payload));
  return stage.start([CustomerReports, report], { ...rarePolls, imports: [DeliveriesTestingModule] });
});

afterEach(async () => {
  await stage.database.query('DELETE FROM report_schedules');
  await sharedApp().module.get(DeliveriesTester).reset();
});

/** Saves a schedule in Berlin for each account, and lets their first reports run at `startsAt`. */
async function start(startsAt: number, crons: Record<string, string>) {
  const app = sharedApp();
  const service = app.module.get(CustomerReports);
  const deliveries = app.module.get(DeliveriesTester);
  const save = (accountId: string, cron: string, timeZone = 'Europe/Berlin') =>
    app.dataSource.transaction((tx) => service.save(tx, { accountId, cron, timeZone }));
  for (const [accountId, cron] of Object.entries(crons)) {
    await save(accountId, cron);
  }
  await deliveries.clock.advance(startsAt - Date.now());
  await deliveries.drain();
  reported.length = 0;

  /** Runs one tick after each half hour. Returns the new reports, each with its planned time in hours after `startsAt`. */
  async function pass(hours: number): Promise<string[]> {
    for (let step = 0; step < 2 * hours; step += 1) {
      await deliveries.clock.advance('30m');
      await deliveries.drain();
    }
    return reported
      .splice(0)
      .map(({ accountId, dueAt }) => `${accountId} ${(Date.parse(dueAt) - startsAt) / hourMs}`)
      .toSorted();
  }
  return { service, deliveries, save, pass };
}

it('records each report once, also after a failed tick and after downtime, until its row is deleted', async () => {
  const { service, deliveries, pass } = await start(Date.UTC(year, 0, 20, 5, 10), {
    ada: '10 7 * * *',
    bob: '10 * * * *',
  });
  jest.spyOn(service, 'recordDue').mockImplementation(async (tick, handling) => {
    await CustomerReports.prototype.recordDue.call(service, tick, handling);
    throw new Error('after the events were recorded');
  });
  expect(await pass(1)).toEqual([]);
  jest.spyOn(service, 'recordDue').mockRestore();
  expect(await pass(1)).toEqual(['ada 1', 'bob 1', 'bob 2']);

  await deliveries.clock.advance('3d');
  expect(await pass(0.5)).toEqual(['ada 25', 'bob 3']);
  await stage.database.query(`DELETE FROM report_schedules WHERE account_id = 'bob'`);
  expect(await pass(2)).toEqual([]);
});

it('still records an overdue report if its schedule is saved before the tick', async () => {
  const { deliveries, save } = await start(Date.now() + 60_000, { ada: '0 3 1 1 *', bob: '0 3 1 1 *' });
  await stage.database.query(
    `UPDATE report_schedules SET next_at = now() - interval '1 hour' WHERE account_id = 'ada'`,
  );
  await Promise.all([save('ada', '0 0 29 2 *'), save('bob', '0 0 29 2 *')]);
  const before = await deliveries.recordedFor('report');

  await deliveries.drain({ until: '2m' });

  const reports = await deliveries.recordedFor('report');
  expect(reports.slice(before.length)).toMatchObject([{ payload: { accountId: 'ada' } }]);
  const days = await stage.database.query(
    `SELECT to_char(next_at AT TIME ZONE time_zone, 'MM-DD') AS day FROM report_schedules`,
  );
  expect(days).toEqual([{ day: '02-29' }, { day: '02-29' }]);
});

it.each([
  ['back', 10, ['at 02:30 1.5', 'at 03:00 3']],
  ['forward', 3, ['at 02:30 2.5', 'at 03:00 2']],
])('runs a daily time once when the clocks go %s', async (_, month, expected) => {
  const { pass } = await start(lastSundayOf(month) - hourMs, { 'at 02:30': '30 2 * * *', 'at 03:00': '0 3 * * *' });
  expect(await pass(6)).toEqual(expected);
});

it('keeps the minute that H has chosen', async () => {
  const { pass } = await start(Date.UTC(year, 0, 20), { ada: 'H * * * *' });
  const hours = (await pass(4)).map((report) => Number(report.split(' ')[1]));
  expect(hours).toHaveLength(4);
  expect(new Set(hours.map((hour) => Math.round(hour * 60) % 60)).size).toBe(1);
});

it('refuses a schedule that would stop the tick, or run more often than it seems to', async () => {
  const { save } = await start(Date.UTC(year, 0, 20), {});
  for (const cron of ['', '5', '* * * * * *', '61 * * * *', '0 0 31 2 *', '0 0 31 2,4 *', 'at five in the morning']) {
    await expect(save('ada', cron)).rejects.toThrow(BadRequestException);
  }
  await expect(save('ada', undefined as never)).rejects.toThrow(BadRequestException);
  for (const timeZone of ['', 'Europe/Atlantis']) {
    await expect(save('ada', '0 3 * * *', timeZone)).rejects.toThrow(BadRequestException);
  }
  expect(await stage.database.query('SELECT FROM report_schedules')).toEqual([]);

  await save('ada', '0 3 * * *');
  await save('ada', ' 0 4 * * MON ');
  expect(await stage.database.query('SELECT FROM report_schedules')).toHaveLength(1);
});
