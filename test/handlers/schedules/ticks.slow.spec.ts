import { ChannelPauses, DeliveryDrainer, scheduled } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { Client } from 'pg';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { longOnly } from '../../support/long-run';
import { createTestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { mailer } from '../integrations/support';
import { clockOf, gate } from '../../support/handlers/jobs';
import { handlerOf, increment, orderPaid } from '../../support/handlers/handlers';
import { by, daily, type Tick, tick, useSchedules } from './support';

const { fixture, runs, report, start, recorded } = useSchedules();
const ordered = { orderingKey: () => 'all' };
const everySecond = scheduled('* * * * * *');
const reportAt = (later: number) => report({}, undefined, scheduled(daily(later)));
const ran = (count: number) => until(`${count} ticks have run`, () => runs.length >= count);

describe('a tick', () => {
  it('comes at the next planned time after the first start, and at each one after that', async () => {
    const { tester } = await start([report()]);
    expect(await tester.drain()).toEqual([]);
    await tester.drain({ until: '3d' });
    expect(runs).toEqual([tick(0), tick(1), tick(2)]);
  });

  it('needs no poll', async () => {
    await fixture.start([report({}, undefined, everySecond)], { pollInterval: '1h' });
    await ran(2);
    expect(runs[0]).toMatch(/:\d\d\.000Z$/);
  });

  it('goes to its own handler alone, also with subscriptions, and cannot be emitted', async () => {
    const other = handlerOf(scheduled(daily(1)), { name: 'other' });
    const { tester, recorder } = await start([report(), other], { handlers: { subscribe: true } });
    await recorder.emit({ type: 'delivery_tick', payload: { at: 'forged' } });
    await tester.drain({ until: '1d' });
    expect(runs).toEqual([tick(0)]);
    expect(await tester.recordedFor('other')).toMatchObject([{ payload: { at: tick(0, 1) } }]);
  });

  it('is retried with the same time, and a transactional handler writes once', async () => {
    const { tester } = await start([
      report({ transactional: true }, async (_, { tx, attempt }) => {
        await tx.query(increment);
        if (attempt === 1) throw new Error('busy');
      }),
    ]);
    await tester.drain({ until: '1d' });
    expect([runs, await fixture.counter()]).toEqual([[tick(0), tick(0)], 1]);
  });

  it('reaches an email handler', async () => {
    class Digest {
      @EmailHandler(scheduled(daily()), { name: 'report' })
      write({ at }: Tick) {
        return { from: 'shop@example.com', to: 'team@example.com', subject: at, text: 'Sales' };
      }
    }
    const { tester, operations, recorder } = await start([Digest, reportAt(1)], { imports: mailer() });
    await recorder.emit({ type: 'delivery_tick', payload: { at: 'forged' } });
    const email = { outcome: 'succeeded', delivery: { channel: 'email.handlers' } };
    expect(await tester.drain({ until: '1d' })).toMatchObject([email, { delivery: { channel: 'handlers' } }]);
    await expect(operations.runNow('report', by)).rejects.toThrow(/channel.*email\.handlers/);
    await operations.runNow('report', { ...by, channel: 'email.handlers' });
    expect(await tester.drain()).toMatchObject([email]);
  });

  it('is kept while email has paused itself, as it does for a refused account', async () => {
    class Digest {
      @EmailHandler(scheduled(`0,30${daily().slice(1)}`), { name: 'report', ...ordered })
      write({ at }: Tick) {
        runs.push(at);
        return { from: 'shop@example.com', to: 'team@example.com', subject: at, text: 'Sales' };
      }
    }
    const { tester, module } = await start([Digest], { imports: mailer() });
    await module.get(ChannelPauses).pause('email.handlers', 'quota', '14h');
    await tester.drain({ until: '15h' });
    expect(runs).toEqual([tick(0), tick(0, 0.5)]);
  });

  it('is recorded once by processes that have all found it due', async () => {
    const apps = [await start([report(ordered)]), await start([report(ordered)]), await start([report(ordered)])];
    await apps[0]!.clock.advance('1d');
    await fixture.database.query('BEGIN; SELECT FROM deliveries.delivery_schedules FOR UPDATE');
    const drains = Promise.all(apps.map(({ tester }) => tester.drain()));
    const waiting = `SELECT FROM pg_locks WHERE relation = 'deliveries.delivery_schedules'::regclass AND mode = 'RowExclusiveLock'
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
    await until('all wait for the row', async () => (await fixture.database.query(waiting)).length === 3);
    await fixture.database.query('COMMIT');
    await drains;
    expect(await recorded()).toEqual([tick(0)]);
  });

  it('is not lost while PostgreSQL refuses to store it, or when the process then loses a race', async () => {
    await fixture.database.query(
      `ALTER TABLE deliveries.events ADD CONSTRAINT no_ticks CHECK (type <> 'delivery_tick')`,
    );
    const { operations } = await fixture.start([report(ordered, undefined, everySecond)]);
    const { nextAt } = (await operations.schedules())[0]!;
    await until('two ticks are due', () => Date.now() > nextAt.getTime() + 1_100);
    await until('the situation names the problem', async () =>
      (await operations.situation()).problem?.includes('get no ticks'),
    );
    await fixture.database.query(`BEGIN; ALTER TABLE deliveries.events DROP CONSTRAINT no_ticks;
      UPDATE deliveries.delivery_schedules SET version = version + 1`);
    await until('it tries again', async () => {
      await fixture.database.query('SELECT pg_stat_clear_snapshot()');
      const waiting = await fixture.database.query(`SELECT FROM pg_stat_activity
        WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%save_schedules%'`);
      return waiting.length > 0;
    });
    await fixture.database.query('COMMIT');
    await ran(2);
    expect(runs.slice(0, 2).map(Date.parse)).toEqual([nextAt.getTime(), nextAt.getTime() + 1_000]);
  });
});

describe('of missed ticks', () => {
  it.each([{}, ordered])('the newest runs once (%p)', async (options) => {
    const old = await start([report(options)]);
    await old.clock.advance('400d');
    await old.close();
    await fixture.start([report(options)]);
    await fixture.ended();
    expect([runs, await recorded()]).toEqual([[tick(399)], [tick(399)]]);
  });

  it('none runs if the newest is older than maxAge', async () => {
    const { tester, clock } = await start([report({ maxAge: '1h' })]);
    await clock.advance('2d');
    expect(await tester.drain()).toEqual([]);
    expect(fixture.warnings).toEqual([expect.stringContaining(`"report" skips its missed tick of ${tick(1)}`)]);
    await tester.drain({ until: '1d' });
    expect(runs).toEqual([tick(2)]);
  });
});

describe('overlap and failure', () => {
  it.each([
    { which: 'the newest tick', options: {}, minutes: [0, 3] },
    { which: 'with orderingKey, every tick', options: ordered, minutes: [0, 1, 2, 3] },
  ])('$which runs after a slow run', async ({ options, minutes }) => {
    const { opened, open } = gate();
    const minutely = scheduled(`0-3${daily().slice(1)}`);
    const slow = report({ ...options, sendTimeout: '1h' }, () => opened, minutely);
    const { clock, tester } = await start([slow], { lease: '1h' });
    await clock.advance(Date.parse(tick(0)) - Date.now() + 100);
    const first = tester.drain();
    await ran(1);
    for (let ticks = 0; ticks < 3; ticks += 1) {
      await clock.advance('1m');
      expect(await tester.drain()).toEqual([]);
    }
    open();
    await first;
    await tester.drain({ until: '1m' });
    expect(runs.map((at) => new Date(at).getUTCMinutes())).toEqual(minutes);
  });
});

describe('a changed expression', () => {
  it('counts from the change, also for the older process', async () => {
    const old = await start([report()]);
    await old.clock.advance('8h');
    await start([reportAt(-6)]);
    expect(await old.tester.drain()).toEqual([]);
    await old.tester.drain({ until: '2d' });
    expect(runs).toEqual([tick(1, -6), tick(2, -6)]);
  });

  it('may tick earlier than the old one, and a change of the zone alone counts', async () => {
    await start([report()]);
    const { tester } = await start([report({}, undefined, scheduled(daily(), { timeZone: 'Asia/Dubai' }))]);
    await tester.drain({ until: '1d' });
    expect(runs).toEqual([tick(0, -4)]);
  });

  it('is undone five minutes after an aborted deployment', async () => {
    const { clock, module, operations } = await start([report()]);
    await (await start([reportAt(1)])).close();
    for (const expression of [daily(1), daily()]) {
      await clock.advance('3m');
      await module.get(DeliveryDrainer).drain({ cleanUp: false });
      expect(await operations.schedules()).toMatchObject([{ expression }]);
    }
  });

  it("repeats no tick after the database's clock was set back", async () => {
    await start([report()]);
    await fixture.database.query(`UPDATE deliveries.delivery_schedules SET last_at = $1, next_at = $2`, [
      tick(0),
      tick(1),
    ]);
    const { operations } = await start([report({}, undefined, scheduled('@hourly'))]);
    expect(await operations.schedules()).toMatchObject([{ nextAt: new Date(tick(0, 1)) }]);
  });
});

describe('no ticks are recorded, and one on resuming,', () => {
  it.each([{ channel: 'handlers', lane: 'report' }, { channel: '*' }, ...longOnly({ channel: 'handlers' })])(
    'during a pause of %j',
    async (target) => {
      const { operations, tester } = await start([report(ordered)]);
      await operations.pause(target, by);
      await tester.drain({ until: '3d' });
      const worker = await fixture.start([report(ordered)], { pollInterval: '1h' });
      expect(await recorded()).toEqual([]);
      await worker.operations.resume(target, by);
      await ran(1);
      expect(await recorded()).toEqual([tick(2)]);
    },
  );

  it.each([{ run: [] }, { workers: 0 }])('with %j', async (options) => {
    await clockOf(await fixture.start([report()], options)).advance('3d');
    await fixture.start([report()], options);
    expect(await recorded()).toEqual([]);
    await fixture.start([report()]);
    expect(await recorded()).toEqual([tick(2)]);
  });

  it('in a copied database', async () => {
    const original = await createTestDatabase();
    const app = await startDeliveriesApp(original.url, [report()]);
    await app.recorder.emit(orderPaid({ orderId: '1' }));
    await app.workers.beforeApplicationShutdown();
    await clockOf(app).advance('3d');
    await app.close();
    const copy = await createTestDatabase({ copyOf: original });
    fixture.keep({ close: () => Promise.all([original.drop(), copy.drop()]) });
    const { operations } = fixture.keep(await startDeliveriesApp(copy.url, [report()]));
    expect(await operations.schedules()).toMatchObject([{ paused: true, lastAt: null }]);
    await operations.resume({ channel: '*' }, by);
    await ran(1);
    expect(runs).toEqual([tick(2)]);
  });
});

describe('drain', () => {
  it('records and runs the due tick of its channels', async () => {
    const app = await fixture.start([report()], { workers: 0 });
    const drainer = app.module.get(DeliveryDrainer);
    await clockOf(app).advance('2d');
    await drainer.drain({ channels: [] });
    expect(await recorded()).toEqual([]);
    expect(await drainer.drain()).toMatchObject({ succeeded: 1, complete: true });
    expect(await drainer.drain()).toMatchObject({ succeeded: 0, complete: true });
    expect(runs).toEqual([tick(1)]);
  });

  it('of the testing kit goes on with the ticks when a pause runs out', async () => {
    const { tester, operations } = await start([report()]);
    await operations.pause({ channel: 'handlers' }, { ...by, for: '2d' });
    await tester.drain({ until: '3d' });
    expect(runs).toEqual([tick(1), tick(2)]);
  });

  it('of the testing kit ends, although ticks keep coming and failing', async () => {
    const failing = report({ retry: ['1h', '1h'] }, () => Promise.reject(new Error('down')), everySecond);
    const { tester, clock } = await start([failing]);
    await clock.advance('1m');
    expect(await tester.settled()).toMatchObject([{ status: 'failed', attempts: 3 }]);
    expect(await tester.drain()).toMatchObject([{ outcome: 'retried' }]);
  });
});

it("the testing kit's clock reaches the ticks of workers, and reset() sets it back", async () => {
  const { tester, clock } = await start([report()], { withWorkers: true });
  await clock.advance('4000d');
  await tester.settled();
  await tester.reset();
  await clock.advance('1d');
  await ran(2);
  expect(runs).toEqual([tick(3_999), tick(0)]);
});

it('a role that only records starts without an error, and stores no schedule', async () => {
  const role = `${fixture.database.name}_web`;
  await fixture.database.query(
    `CREATE ROLE ${role} LOGIN PASSWORD 'x'; ${grantsOf('rights-of-recording', 'web', role).join(';')}`,
  );
  fixture.keep({ close: () => fixture.database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`) });
  const { href } = Object.assign(new URL(fixture.database.url), { username: role, password: 'x' });
  fixture.keep(await startDeliveriesApp(href, [report()], { workers: 0, migrate: false }));
  expect([fixture.errors, await fixture.database.query('SELECT FROM deliveries.delivery_schedules')]).toEqual([[], []]);
});

it('200 schedules take as many statements as one, and an application without any takes none', async () => {
  const query = jest.spyOn(Client.prototype, 'query');
  const realNow = performance.now.bind(performance);
  let skipped = 0;
  const now = jest.spyOn(performance, 'now').mockImplementation(() => realNow() + skipped);
  fixture.keep({ close: async () => [query, now].map((spy) => spy.mockRestore()) });
  const sent = (pattern: RegExp) => query.mock.calls.filter(([first]) => pattern.test(JSON.stringify(first))).length;
  const ofSchedules = () => sent(/_schedules|deliveries_clock/);

  async function statementsOf(count: number): Promise<number[]> {
    const some = Array.from({ length: count }, (_, n) => handlerOf(scheduled(daily(n % 6)), { name: `report-${n}` }));
    const providers = [handlerOf(orderPaid, { name: 'crm' }), ...some];
    await (await start(providers)).close();
    query.mockClear();
    const app = await startDeliveriesApp(fixture.database.url, providers, { runsOperations: false });
    const counts = [ofSchedules()];
    for (const ms of [0, 61_000]) {
      skipped += ms;
      query.mockClear();
      await until('it has polled', () => sent(/deliveries_waiting/) >= 4 && (ofSchedules() > 0 || ms * count === 0));
      counts.push(ofSchedules());
    }
    await app.close();
    return counts;
  }
  // At the start, during some polls, and after a minute. The start also names `save_schedules` in its check of rights.
  expect(await statementsOf(0)).toEqual([0, 0, 0]);
  expect(await statementsOf(1)).toEqual([2, 0, 1]);
  expect(await statementsOf(200)).toEqual([2, 0, 1]);
});
