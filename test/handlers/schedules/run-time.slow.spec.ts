import {
  DeliveryChannel,
  DeliveryDrainer,
  type DeliveryEvent,
  deliveryEvent,
  InvalidRequestError,
  type ScheduleOptions,
} from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { until } from '../../support/until';
import { by, daily, day, hour, tick } from './support';

type Report = { accountId: string; at: string };
const reportDue = deliveryEvent<Report>('report_due', {
  subject: ({ accountId, at }) => (accountId === 'no subject' && at > tick(0, -1) ? Object(undefined).x.y : accountId),
});
const syncDue = deliveryEvent<{ at: string }>('sync_due');

const fixture = useHandlers();
const { database } = fixture;
const runs: string[] = [];
let brokenTenants: string[] = [];
beforeEach(async () => {
  runs.length = 0;
  brokenTenants = [];
  await database.query(
    'DELETE FROM deliveries.event_schedules; DELETE FROM deliveries.delivery_pauses; DELETE FROM deliveries.events',
  );
});

const tenant = ({ accountId }: Report): string => {
  if (brokenTenants.includes(accountId)) throw new RangeError(accountId);
  return accountId;
};
const report = handlerOf(
  reportDue,
  { name: 'report', tenant, maxAge: '6h', recipient: ({ accountId }) => ({ accountId }) },
  ({ accountId, at }) => void runs.push(`${accountId} ${at}`),
);
const sync = handlerOf(syncDue, { name: 'sync', latestOnly: () => 'all' }, ({ at }) => void runs.push(`sync ${at}`));

/** Schedules the report of an account, daily unless the options have other times. */
const schedule = ({ recorder }: DeliveriesApp, accountId: string, options: object = {}): Promise<Date> => {
  const times = 'every' in options ? {} : { cron: daily(), timeZone: 'UTC' };
  const all = { key: accountId, payload: { accountId }, ...times, ...options } as ScheduleOptions<Report>;
  return recorder.transaction((tx) => recorder.schedule(tx, reportDue, all));
};
const stored = () => database.query<any>('SELECT * FROM deliveries.event_schedules ORDER BY type, key');
const recorded = async (): Promise<string[]> =>
  (await database.query<any>(`SELECT payload FROM deliveries.events WHERE type = 'report_due'`))
    .map(({ payload }) => `${payload.accountId} ${payload.at}`)
    .toSorted();
const makeDue = () => database.query('UPDATE deliveries.event_schedules SET next_at = now(), due_at = now()');

describe('with the testing kit', () => {
  /** A channel whose own SQL fails for one account, which aborts the transaction. */
  @DeliveryChannel({ name: 'audit', maxAge: '1d' })
  class Audit {
    async deliveries(event: DeliveryEvent, tx: any) {
      if (Object(event.payload).accountId === 'aborts') await tx.query('SELECT 1 / 0');
      return [];
    }
    async send() {
      return undefined as never;
    }
  }
  const archive = handlerOf(reportDue, { name: 'archive', maxAge: '1h' });
  const app = fixture.share(() =>
    fixture.start([report, archive, sync, Audit], { imports: [DeliveriesTestingModule] }),
  );
  const tester = () => app().module.get(DeliveriesTester);

  it('records each tick as an event with its planned time and subject, for all of its handlers', async () => {
    expect(await schedule(app(), 'ada')).toEqual(new Date(tick(0)));
    await tester().drain({ until: '2d' });
    expect(runs).toEqual([`ada ${tick(0)}`, `ada ${tick(1)}`]);
    const { deliveries } = await app().operations.list({ handler: 'archive' });
    expect(deliveries.map(({ subject }) => subject)).toEqual(['ada', 'ada']);
  });

  it('counts every from the call, and keeps that rhythm after missed ticks', async () => {
    const before = Date.now();
    const first = (await schedule(app(), 'ada', { every: '15m' })).getTime();
    expect(first - 900_000).toBeGreaterThanOrEqual(before - 1);
    expect(first - 900_000).toBeLessThanOrEqual(Date.now());
    await tester().drain({ until: '31m' });
    await tester().clock.advance('1h');
    await tester().drain();
    expect(runs).toEqual([0, 1, 5].map((nth) => `ada ${new Date(first + nth * 900_000).toISOString()}`));
  });

  it('needs no payload for an event that has only at, and takes an integer as a key', async () => {
    const { recorder } = app();
    await recorder.transaction((tx) => recorder.schedule(tx, syncDue, { key: 7, cron: daily(), timeZone: 'UTC' }));
    await tester().drain({ until: '1d' });
    expect(runs).toEqual([`sync ${tick(0)}`]);
    expect(await recorder.transaction((tx) => recorder.unschedule(tx, syncDue, '7'))).toBe(true);
    expect(await recorder.transaction((tx) => recorder.unschedule(tx, syncDue, '7'))).toBe(false);
  });

  it('replaces a schedule, and moves its next tick only if the times differ', async () => {
    const first = await schedule(app(), 'ada', { every: '1h' });
    await tester().clock.advance('61m');
    expect(await schedule(app(), 'ada', { every: '60 min', payload: { accountId: 'grace' } })).toEqual(first);
    await tester().drain();
    expect(await schedule(app(), 'ada', { cron: daily(1) })).toEqual(new Date(tick(0, 1)));
    await tester().drain({ until: '1d' });
    expect(runs).toEqual([`grace ${first.toISOString()}`, `ada ${tick(0, 1)}`]);
  });

  it('changes nothing if the transaction rolls back', async () => {
    const { recorder } = app();
    await schedule(app(), 'ada');
    const before = await stored();
    const payload = { accountId: 'grace' };
    for (const change of [
      (tx: any) => recorder.schedule(tx, reportDue, { key: 'grace', every: '1h', payload }),
      (tx: any) => recorder.schedule(tx, reportDue, { key: 'ada', every: '1h', payload }),
      (tx: any) => recorder.unschedule(tx, reportDue, 'ada'),
    ]) {
      const failing = recorder.transaction((tx) => change(tx).then(() => Promise.reject(new Error('undone'))));
      await expect(failing).rejects.toThrow('undone');
    }
    expect(await stored()).toEqual(before);
  });

  it('runs a tick that was recorded before unschedule, and no later one', async () => {
    const { recorder, workers } = app();
    await schedule(app(), 'ada');
    await tester().clock.advance('13h');
    await workers.recordTicks();
    await recorder.transaction((tx) => recorder.unschedule(tx, reportDue, 'ada'));
    await tester().drain({ until: '2d' });
    expect(runs).toEqual([`ada ${tick(0)}`]);
  });

  it('runs only the newest missed tick, and none that is older than the longest maxAge', async () => {
    await schedule(app(), 'ada');
    await tester().clock.advance(Date.parse(tick(2)) + 5 * hour - Date.now());
    await tester().drain();
    await tester().clock.advance(day + 2 * hour);
    await tester().drain();
    expect(await stored()).toMatchObject([{ skipped_at: expect.any(Date) }]);
    await tester().drain({ until: '1d' });
    expect(runs).toEqual([`ada ${tick(2)}`, `ada ${tick(4)}`]);
    expect(await stored()).toMatchObject([{ skipped_at: null }]);
  });

  it('records no tick while everything is paused, but does while one handler is', async () => {
    await schedule(app(), 'ada');
    await app().operations.pause({ channel: '*' }, by);
    await tester().drain({ until: '13h' });
    expect(await recorded()).toEqual([]);
    await app().operations.resume({ channel: '*' }, by);
    await app().operations.pause({ channel: 'handlers', lane: 'archive' }, by);
    await tester().drain();
    expect(runs).toEqual([`ada ${tick(0)}`]);
  });

  it('records the others when the events of some schedules cannot be recorded, and retries those', async () => {
    const healthy = ['a', 'b', 'n', 'z'];
    for (const accountId of [...healthy, 'aborts', 'broken', 'no subject'].toSorted()) await schedule(app(), accountId);
    brokenTenants = ['broken'];
    await tester().clock.advance('13h');
    await tester().drain();
    expect(await recorded()).toEqual(healthy.map((accountId) => `${accountId} ${tick(0)}`));
    expect((await stored()).flatMap(({ key, error }) => (error ? `${key}: ${error}` : []))).toEqual([
      'aborts: QueryFailedError 22012',
      expect.stringContaining('broken: Handler "report": tenant threw RangeError'),
      'no subject: TypeError',
    ]);
    brokenTenants = [];
    await tester().drain({ until: '5s' });
    expect(await recorded()).toContain(`broken ${tick(0)}`);
    expect((await stored()).filter(({ error }) => error)).toHaveLength(2);
  });

  it('gives way to a transaction that holds the key of a tick and then changes its schedule', async () => {
    const { recorder, workers } = app();
    const options = { key: 'all', cron: daily(), timeZone: 'UTC' };
    await recorder.transaction((tx) => recorder.schedule(tx, syncDue, options));
    await tester().clock.advance('13h');
    const runner = app().dataSource.createQueryRunner();
    await runner.startTransaction();
    await recorder.record(runner.manager, syncDue({ at: 'by hand' }));
    const ticking = workers.recordTicks();
    const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    let hasEnded = false;
    void ticking.finally(() => (hasEnded = true));
    await until('the tick waits for the key', async () => hasEnded || (await database.query(waiting)).length > 0);
    await recorder.schedule(runner.manager, syncDue, options);
    await runner.commitTransaction();
    await runner.release();
    await ticking;
    await tester().drain({ until: '5s' });
    expect(runs.at(-1)).toBe(`sync ${tick(0)}`);
  });

  it('removes the schedules of a recipient in a purge of the channel that handles them', async () => {
    const { recorder, operations } = app();
    await schedule(app(), 'ada', { recipient: { accountId: 7, shop: 'a' } });
    await schedule(app(), 'grace', { recipient: { accountId: 8 } });
    await schedule(app(), 'linus');
    const purge = (channel: string) =>
      recorder.transaction((tx) => operations.purge(tx, channel, { recipient: { accountId: '7' } }));
    await purge('email.handlers');
    expect(await stored()).toHaveLength(3);
    await purge('handlers');
    expect((await stored()).map(({ key }) => key)).toEqual(['grace', 'linus']);
  });

  it.each([
    [{ cron: '  0  8 * *\tmon-FRI ', timeZone: ' europe/berlin' }, '0 8 * * mon-FRI', 'Europe/Berlin'],
    [{ cron: '@daily', timeZone: 'Asia/Kolkata', every: null, minInterval: '1d' }, '@daily', 'Asia/Kolkata'],
    [{ cron: '0 8 * * 1', timeZone: 'utc', minInterval: '7d' }, '0 8 * * 1', 'UTC'],
    [{ cron: '0 0 29 2 *', timeZone: 'UTC', minInterval: '365d' }, '0 0 29 2 *', 'UTC'],
    [{ cron: '*/5 * * * * *', timeZone: 'UTC', minInterval: '5s' }, '*/5 * * * * *', 'UTC'],
    [{ every: ' 1h 30m', cron: '', timeZone: null }, null, null],
  ])('accepts %j', async (options, expression, zone) => {
    await schedule(app(), 'ada', options);
    expect(await stored()).toMatchObject([{ expression, time_zone: zone }]);
  });

  it.each<[object, string, string]>([
    [{ cron: '61 * * * *' }, 'cron', 'cron "61 * * * *" is invalid'],
    [{ cron: '0 8 * * monday' }, 'cron', 'Write weekdays with three letters'],
    [{ cron: '0 0 30 2 *' }, 'cron', 'never matches'],
    [{ cron: '*/90 * * * *' }, 'cron', 'has a step of 90 minutes'],
    [{ cron: '0 8 * * 1\0' }, 'cron', 'NUL'],
    [{ cron: '1,'.repeat(600) }, 'cron', 'at most 1,000 characters'],
    [{ cron: undefined }, 'cron', 'is required, unless every is set'],
    [{ cron: '*/30 * * * * *' }, 'cron', 'are 30s apart, but they must be at least 1m apart'],
    [{ cron: '*/50 * * * *', minInterval: '15m' }, 'cron', 'are 10m apart'],
    [{ cron: '0 1,23 * * *', minInterval: '3h' }, 'cron', 'are 2h apart'],
    [{ cron: '0 8 1,31 * *', minInterval: '7d' }, 'cron', 'are 1d apart'],
    [{ timeZone: undefined }, 'timeZone', 'is required with cron'],
    [{ timeZone: 'Berlin' }, 'timeZone', 'timeZone "Berlin" is unknown'],
    [{ timeZone: 'EST' }, 'timeZone', 'is ambiguous'],
    [{ every: '0s' }, 'every', 'must be at least 1m; got "0s"'],
    [{ every: '15' }, 'every', 'must be at least 1m'],
    [{ every: 'monthly' }, 'every', 'must be a duration'],
    [{ every: '9999999d' }, 'every', 'must be at most 3660d'],
    [{ every: '1h', cron: '@daily' }, 'every', 'cannot be combined with cron'],
    [{ every: '1h', timeZone: 'UTC' }, 'timeZone', 'is only for cron'],
    [{ minInterval: 0 }, 'minInterval', 'must be at least 1s'],
    [{ timezone: 'UTC' }, 'timezone', 'timeZone'],
    [{ key: '' }, 'key', 'must have 1 to 200 characters'],
    [{ key: undefined }, 'key', 'must be text'],
    [{ payload: ['ada'] }, 'payload', 'must be an object'],
    [{ payload: { accountId: 'ada', at: 'noon' } }, 'payload.at', 'must be left out'],
    [{ payload: { accountId: 'a\0' } }, 'payload.accountId', 'must not contain'],
    [{ recipient: { id: 'x'.repeat(3_000) } }, 'recipient', 'at most 2048 bytes'],
  ])('refuses the options of case %#, and leaves the transaction usable', async (wrong, path, text) => {
    const { recorder } = app();
    const times = 'every' in wrong ? {} : { cron: daily(), timeZone: 'UTC' };
    const options = { key: 'ada', payload: { accountId: 'ada' }, ...times, ...wrong } as ScheduleOptions<Report>;
    await recorder.transaction(async (tx) => {
      const refused = recorder.schedule(tx, reportDue, options);
      await expect(refused).rejects.toMatchObject({ path, message: expect.stringContaining(text) });
      await recorder.schedule(tx, syncDue, { key: 'next', every: '1h' });
    });
    expect(await stored()).toMatchObject([{ key: 'next' }]);
  });

  it('refuses an event without at, and one that was called, in its types or when it runs', async () => {
    const { recorder } = app();
    const options = { key: 'ada', every: '1h' } as const;
    const withoutAt = deliveryEvent<{ accountId: string }>('no_time');
    await recorder.transaction(async (tx) => {
      // @ts-expect-error -- the payload lacks `at`
      await recorder.unschedule(tx, withoutAt, 'ada');
      // @ts-expect-error -- `payload` is missing
      await recorder.schedule(tx, reportDue, options);
      // @ts-expect-error -- the event was called
      await expect(recorder.schedule(tx, syncDue({ at: '' }), options)).rejects.toThrow(InvalidRequestError);
      await expect(recorder.schedule(tx, syncDue, undefined as never)).rejects.toThrow('options must be an object');
    });
  });
});

describe('without the testing kit', () => {
  it('records every tick of a schedule that another process has made', async () => {
    await fixture.start([report]);
    const web = await fixture.start([], { run: [] });
    const first = (await schedule(web, 'ada', { every: '1s', minInterval: '1s' })).getTime();
    await until('two ticks have run', () => runs.length >= 2);
    const expected = [0, 1_000].map((ms) => `ada ${new Date(first + ms).toISOString()}`);
    expect((await recorded()).slice(0, 2)).toEqual(expected);
  });

  it('leaves ticks to a drain, if the workers have schedules off or lack a handler', async () => {
    const off = await fixture.start([report], { handlers: { schedules: false } });
    const other = await fixture.start([sync]);
    await schedule(off, 'ada');
    await other.recorder.transaction((tx) => other.recorder.schedule(tx, syncDue, { key: 'all', every: '1h' }));
    await makeDue();
    await until('the other schedule has ticked', () => runs.length === 1);
    await off.module.get(DeliveryDrainer).drain({ for: '10s' });
    expect(await recorded()).toEqual([]);

    const job = await fixture.start([report], { run: [] });
    await job.module.get(DeliveryDrainer).drain({ for: '10s' });
    expect(await recorded()).toHaveLength(1);
  });
});
