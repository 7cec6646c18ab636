import { runInThisContext } from 'node:vm';
import { Injectable, type OnApplicationBootstrap, type Type } from '@nestjs/common';
import { CronExpression, ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, type DeliveriesOptions, DeliveryOperations, gaveUp, scheduled } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { hostDatabase, startApp, testPace } from '../../support/deliveries-app';
import { until } from '../../support/until';
import { asApplication, report as reportProcesses } from '../../support/handlers/named-applications';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { commandsOn } from '../../support/operators/commands-on';
import { by, daily, tick, useSchedules } from './support';

// What the owner of a method that was moved from `@Cron()` is told.

const { fixture, runs, report, start } = useSchedules();
const command = commandsOn(fixture);
const situation = async () => JSON.parse((await command('situation', '--json')).stdout) as { severity: string };

describe('ScheduleModule with cronJobs: false', () => {
  async function startWith(cron: object, provider: Type, handlers: DeliveriesOptions['handlers'] = {}) {
    const app = await startApp({
      imports: [
        hostDatabase(fixture.database.url),
        ScheduleModule.forRootAsync({ useFactory: () => cron }),
        DeliveriesModule.forRoot({ ...testPace, handlers }),
        DeliveriesTestingModule,
      ],
      providers: [provider],
    });
    return fixture.keep(app).get(DeliveriesTester);
  }

  it.each([false, undefined, 0, ''])(
    'stops the start if it is %j, and the error names the switch',
    async (cronJobs) => {
      await expect(startWith({ cronJobs }, report())).rejects.toThrow(
        /cronJobs: false.*"report".*schedules: false.*schedules: true/,
      );
    },
  );

  it.each([
    [true, [tick(0)]],
    [false, []],
  ])('leaves the decision to handlers.schedules: %j', async (schedules, ticks) => {
    await (await startWith({ cronJobs: false }, report(), { schedules })).drain({ until: '1d' });
    expect(runs).toEqual(ticks);
  });

  it('is accepted beside disabled, and without a schedule', async () => {
    await startWith({ cronJobs: false }, report({}, undefined, scheduled(daily(), { disabled: true })));
    await startWith({ cronJobs: false }, handlerOf(orderPaid, { name: 'crm' }));
    await startWith({ cronJobs: false }, report(), { byName: { report: { schedule: { disabled: true } } } });
    await startWith({ intervals: false }, report());
    expect(fixture.warnings).toEqual([]);
  });
});

describe('a schedule without timeZone', () => {
  // Jest gives each file a copy of `process.env`, which the clock doesn't read.
  const { env } = runInThisContext('process') as NodeJS.Process;
  const { TZ } = env;
  afterEach(() => void (env.TZ = TZ));
  const jobs = (...expressions: string[]) =>
    expressions.map((each, n) => handlerOf(scheduled(each), { name: `job-${n}` }));

  it.each([
    ['America/New_York', '0 9 * * *'],
    ['Europe/London', '@daily'],
    ['Asia/Tokyo', '*/5 * * * MON-FRI'],
    ['Europe/Berlin', '0 0 */2 * * *'],
  ])('stops the start on a host in %s, if it is %s', async (zone, expression) => {
    env.TZ = zone;
    await expect(start(jobs(expression))).rejects.toThrow(
      new RegExp(`^Handler "job-0".*timeZone: '${zone}'.*timeZone: 'UTC' keeps`),
    );
  });

  it('stops it if handlers.byName fixes the hour', async () => {
    env.TZ = 'America/New_York';
    const handlers = { byName: { 'job-0': { schedule: { cron: '0 9 * * *' } } } };
    await expect(start(jobs('@hourly'), { handlers })).rejects.toThrow('needs a timeZone');
  });

  it('starts if it ticks every hour, or gets its zone from handlers.byName', async () => {
    env.TZ = 'America/New_York';
    const handlers = { byName: { 'job-0': { schedule: { timeZone: 'UTC' } } } };
    const inUtc = handlerOf(scheduled('0 9 * * *', { timeZone: 'UTC' }), { name: 'in-utc' });
    const providers = [...jobs('0 9 * * *', '@hourly', '*/5 * * * *', CronExpression.EVERY_HOUR), inUtc];
    const { operations } = await start(providers, { handlers });
    expect(await operations.schedules()).toHaveLength(5);
  });

  it('starts on a host whose clocks show UTC all year', async () => {
    env.TZ = 'Atlantic/Reykjavik';
    const { operations } = await start(jobs('0 9 * * *'));
    expect(await operations.schedules()).toHaveLength(1);
  });
});

describe('a tick that was missed by more than maxAge', () => {
  const skipped = { severity: 'warning', handler: 'report', error: 'tick_skipped' };

  async function missTick(run?: () => unknown) {
    const reaction = handlerOf(gaveUp(scheduled(daily()), 'report'), { name: 'tell' });
    const app = await start([report({ maxAge: '10m', retry: ['5m'] }, run), reaction]);
    await app.clock.advance(Date.parse(tick(0)) - Date.now() + 15 * 60_000);
    await reportProcesses(app);
    expect(await app.tester.drain()).toEqual([]);
    return app;
  }

  it('neither runs nor reacts, and is a warning until the next tick succeeds', async () => {
    const { tester, operations } = await missTick();
    expect(await situation()).toMatchObject(skipped);
    expect((await command('situation')).stdout).toMatch(
      /report has skipped its run of .* UTC\. It was missed by more than maxAge/,
    );
    expect((await command('schedules')).stdout).toContain('report has skipped its run of');
    expect(await operations.handlers()).toMatchObject([{ name: 'report', severity: 'warning', label: 'Skipped' }, {}]);
    const { url } = fixture.keep(await asApplication('admin', () => startDashboardApp(fixture.database.url)));
    const page = await fetch(`${url}handler?name=report`, { headers: { cookie: 'operator=ada' } });
    expect(await page.text()).toContain('report has skipped its run of');

    await tester.drain({ until: '23h' });
    expect(await situation()).toMatchObject(skipped);
    await tester.drain({ until: '1h' });
    expect(runs).toEqual([tick(1)]);
    await until('the warning has ended', async () => !(await operations.schedules())[0]!.skippedAt);
    expect(await situation()).toMatchObject({ severity: 'ok' });
  });

  it('outlasts a failed attempt and a restart, and ends with an extra run in another process', async () => {
    const first = await missTick(() => Promise.reject(new Error('down')));
    await first.operations.runNow('report', by);
    expect(await first.tester.drain()).toMatchObject([{ outcome: 'retried' }]);
    await first.close();
    expect((await command('schedules')).stdout).toContain('skipped');

    await fixture.database.query('UPDATE deliveries.deliveries SET due_at = now()');
    const { operations } = await fixture.start([report({ maxAge: '10m' })]);
    await until('the warning has ended', async () => !(await operations.schedules())[0]!.skippedAt);
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  });
});

describe('in the first deployment', () => {
  function atBootstrap(work: (operations: DeliveryOperations) => Promise<unknown>) {
    const results: unknown[] = [];
    @Injectable()
    class Startup implements OnApplicationBootstrap {
      constructor(private readonly operations: DeliveryOperations) {}
      async onApplicationBootstrap() {
        results.push(await work(this.operations));
      }
    }
    return { Startup, results };
  }

  it('a startup hook can run a schedule now', async () => {
    const { Startup, results } = atBootstrap((operations) => operations.runNow('report', by));
    const { operations } = await fixture.start([Startup, report()]);
    expect(await fixture.ended()).toMatchObject([{ lane: 'report', status: 'succeeded' }]);
    expect(results).toEqual([{ channel: 'handlers', handler: 'report', deliveryId: expect.any(String) }]);
    expect(await operations.schedules()).toMatchObject([{ lastAt: null, nextAt: new Date(tick(0)) }]);
  });

  it('a startup hook can pause and replay a handler', async () => {
    const { Startup, results } = atBootstrap(async (operations) => [
      (await operations.pause({ channel: 'handlers', lane: 'crm' }, by)).warning,
      await operations.replay({ handler: 'crm', from: new Date(Date.now() - 60_000) }, by),
    ]);
    await (await start([])).recorder.emit(orderPaid({ orderId: 'A-1' }));
    await fixture.start([Startup, handlerOf(orderPaid, { name: 'crm' })]);
    expect(results).toEqual([[undefined, expect.anything()]]);
  });

  it('a command can pause a handler before any has a delivery', async () => {
    expect(await command('pause', 'handlers', '--lane', 'report')).toMatchObject({ code: 0 });
    const { tester } = await start([report(), handlerOf(orderPaid, { name: 'crm' })]);
    expect(await tester.drain({ until: '1d' })).toEqual([]);
    const { code, stdout, stderr } = await command('pause', 'handlers', '--lane', 'crm');
    expect([code, stdout + stderr]).toEqual([0, expect.not.stringContaining('No receiver')]);
  });
});

it('an expression with a day and a weekday is described with "or"', async () => {
  const expressions = ['0 8 1-7 * MON', '0 0 8 13 * 5', '0 8 * * MON', '0 8 1 * *', '0 8 1 * 0-6', '@weekly'];
  await start(expressions.map((each, n) => handlerOf(scheduled(each), { name: `job-${n}` })));
  for (const name of ['schedules', 'handlers']) {
    expect((await command(name)).stdout.match(/on days? \S+ of the month or on (weekday )?\w+/g)).toEqual([
      'on days 1-7 of the month or on MON',
      'on day 13 of the month or on weekday 5',
    ]);
  }
});
