import { deliveryEvent } from 'nest-deliveries';
import { asApplication } from '../../support/handlers/named-applications';
import { handlerOf } from '../../support/handlers/handlers';
import { commandsOn } from '../../support/operators/commands-on';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { ServedPage } from '../../support/operators/served-page';
import { by, daily, tick, useSchedules } from './support';

const reportDue = deliveryEvent<{ accountId: string; at: string }>('report_due');
const syncDue = deliveryEvent<{ at: string }>('sync_due');

const { fixture, runs, start } = useSchedules();
const command = commandsOn(fixture);
const hostileKey = '<b>"ada"</b> ü';

/** Starts an application with four reports and a sync. The tenant of the report for `broken` throws. */
async function startWithSchedules(hasHandlers = true) {
  const tenant = ({ accountId }: { accountId: string }) => (accountId === 'broken' ? Object(null).a.b : accountId);
  const report = handlerOf(reportDue, { name: 'report', tenant }, ({ accountId }) => void runs.push(accountId));
  const app = await start(hasHandlers ? [report, handlerOf(syncDue, { name: 'sync' })] : []);
  const { recorder } = app;
  await recorder.transaction(async (tx) => {
    await recorder.schedule(tx, syncDue, { key: 7, every: '20h' });
    for (const key of ['grace', 'broken', '7', hostileKey]) {
      await recorder.schedule(tx, reportDue, { key, cron: daily(), timeZone: 'UTC', payload: { accountId: key } });
    }
  });
  return app;
}

it('lists and finds schedules page by page, and runs or removes one with an audit entry', async () => {
  const { operations, tester } = await startWithSchedules();
  const pagesOf = async (filter: object): Promise<string[][]> => {
    const pages: string[][] = [];
    let after: string | undefined;
    do {
      const page = await operations.eventSchedules({ ...filter, limit: 2, after });
      pages.push(page.schedules.map(({ key }) => key));
      after = page.next;
    } while (after !== undefined);
    return pages;
  };
  expect(await pagesOf({})).toEqual([['7', hostileKey], ['broken', 'grace'], ['7']]);
  expect(await pagesOf({ event: 'report_due' })).toHaveLength(2);
  expect((await operations.eventSchedules({ key: 7, payloads: true })).schedules).toEqual([
    {
      event: 'report_due',
      key: '7',
      cron: daily(),
      timeZone: 'UTC',
      every: null,
      lastAt: null,
      nextAt: new Date(tick(0)),
      payload: { accountId: '7' },
    },
    expect.objectContaining({ event: 'sync_due', cron: null, every: '20h' }),
  ]);
  await expect(operations.eventSchedules({ after: 'x' })).rejects.toMatchObject({ path: 'after' });

  const grace = { event: 'report_due', key: 'grace' };
  const before = await operations.eventSchedules(grace);
  await operations.runEventSchedule(grace, by);
  await operations.runEventSchedule(grace, by);
  await tester.drain();
  expect(runs).toEqual(['grace']);
  expect(await operations.eventSchedules(grace)).toEqual(before);
  expect(await fixture.database.query(`SELECT actor FROM deliveries.events WHERE type = 'report_due'`)).toEqual([by]);

  expect(await operations.removeEventSchedule(grace, by)).toEqual(grace);
  await expect(operations.removeEventSchedule(grace, by)).rejects.toThrow('"report_due" has none for "grace"');
  await expect(operations.runEventSchedule(grace, by)).rejects.toMatchObject({ path: 'key' });
  const { events } = await operations.audit();
  expect(events.map(({ type }) => type)).toEqual(['schedule_removed', 'schedule_run_now', 'schedule_run_now']);
});

it('shows a schedule whose event cannot be recorded as a problem, until it is removed', async () => {
  const { operations, tester, clock } = await startWithSchedules();
  await clock.advance('13h');
  await tester.drain();
  expect(await operations.situation()).toMatchObject({
    severity: 'warning',
    problem: expect.stringMatching(/"report_due" cannot be recorded for 1 of its schedules.*tenant threw TypeError/),
  });
  expect((await command('event-schedules', '--limit', '3')).stdout).toMatch(
    /report_due +7 +0 \d+ \* \* \* +UTC.*report_due broken cannot be recorded.*For more, add --after \w+/s,
  );
  await operations.removeEventSchedule({ event: 'report_due', key: 'broken' }, by);
  expect(await operations.situation()).toMatchObject({ severity: 'ok' });
});

it('shows ticks that no process records as a problem, and says so when an extra one is asked for', async () => {
  const { operations, clock } = await asApplication('api', () => startWithSchedules(false));
  await clock.advance('13h');
  expect(await operations.situation()).toMatchObject({ problem: 'No process records the ticks of "report_due".' });
  expect((await command('run-schedule', 'sync_due', '7')).stdout).toContain('No worker runs a handler of the event');
  expect((await command('unschedule', 'sync_due', '7')).stdout).toContain('Removed the schedule sync_due 7');
  expect((await command('event-schedules', '--event', 'sync_due')).stdout).toContain('No schedule was found');
  expect(JSON.parse((await command('event-schedules', '--key', '7', '--json')).stdout).schedules).toHaveLength(1);
  await operations.pause({ channel: '*' }, by);
  expect(JSON.stringify(await operations.situation())).not.toContain('schedule_overdue');
});

it('offers schedules in the API and the dashboard, to those who may see or change them', async () => {
  const { tester, recorder } = await startWithSchedules();
  const { url } = fixture.keep(await startDashboardApp(fixture.database.url));
  const call = async (user: string, path: string, body?: object) => {
    const headers = { cookie: `operator=${user}`, 'content-type': 'application/json' };
    const answer = await fetch(url + path, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) });
    return { status: answer.status, text: await answer.text() };
  };
  const grace = { event: 'report_due', key: 'grace' };
  expect((await call('guest', 'api/event-schedules?key=grace')).text).not.toContain('accountId');
  expect(await call('ada', 'api/event-schedules?payloads=true')).toMatchObject({ status: 403 });
  expect((await call('grace', 'api/event-schedules?payloads=true&limit=1')).text).toContain('{"accountId":"7"}');
  for (const path of ['api/run-schedule', 'api/unschedule']) {
    expect(await call('guest', path, grace)).toMatchObject({ status: 403 });
    expect(await call('ada', path, { ...grace, actor: 'other' })).toMatchObject({ status: 400 });
    expect(await call('ada', path, { ...grace, key: '7' })).toMatchObject({ status: 200 });
  }

  const list = await (await ServedPage.open(`${url}handlers`, 'operator=guest')).follow(/^Schedules$/);
  expect(list.rows('Schedules')).toEqual([
    expect.stringContaining(`${hostileKey} report_due ${daily()} UTC`),
    expect.stringMatching(/^broken report_due/),
    expect.stringMatching(/^grace report_due/),
    expect.stringMatching(/^7 sync_due every 20h/),
  ]);
  expect(list.html).not.toMatch(/Run now|<b>"ada"/);
  expect((await ServedPage.open(`${url}schedules?event=&key=nobody`)).text).toContain('No schedule matches');

  for (const pasted of ['key=+Grace%C2%A0', 'event=REPORT_DUE&key=grace', 'event="report_due"&key=grace%E2%80%8B']) {
    const found = (await ServedPage.open(`${url}schedules?${pasted}`)).rows('Schedules');
    expect([pasted, found]).toEqual([pasted, [expect.stringMatching(/^grace report_due/)]]);
  }

  const openTab = () => ServedPage.open(`${url}schedules?event=report_due`);
  const oldTabs = [await openTab(), await openTab(), await openTab()] as const;
  const afterRun = await (await openTab()).click('Run now');
  expect(afterRun.notice).toContain('Queued an extra tick');
  await tester.drain();
  expect((await oldTabs[0].click('Run now')).notice).toMatch(/Nothing was changed.* has already queued an extra tick/);
  await tester.drain();
  expect(runs).toEqual([hostileKey]);
  expect((await afterRun.click('Remove this schedule')).rows('Schedules')).toHaveLength(2);
  expect((await oldTabs[1].click('Run now')).notice).toBe('Nothing was changed. The schedule no longer exists.');
  await recorder.transaction((tx) =>
    recorder.schedule(tx, reportDue, { key: hostileKey, every: '1d', payload: { accountId: 'ada' } }),
  );
  expect((await oldTabs[2].click('Remove this schedule')).rows('Schedules')).toHaveLength(3);
  expect((await ServedPage.open(`${url}log`)).text).toMatch(/Removed the schedule.*"ada".*Ran the schedule/s);
});
