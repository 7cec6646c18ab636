import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { MailerModule } from '@nestjs-modules/mailer';
import type { Type } from '@nestjs/common';
import {
  DeliveriesMetrics,
  DeliveryDrainer,
  type EndedAttempt,
  type Handled,
  postponed,
  scheduled,
} from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { Gauge, Registry } from 'prom-client';
import { QueueCounter } from '../../libs/monitoring/src';
import { channelsWithHandlers } from '../../libs/monitoring/src/backlog/backlog.sql';
import { handlerGaugesSql } from '../../libs/monitoring/src/counter/handler-gauges.sql';
import { overdueSql } from '../../libs/monitoring/src/backlog/overdue.sql';
import { attemptChannel, OwnDatabase } from '../../libs/queue/src';
import { clockOf, edit, edited, gate, inHours, latestOnly, notBefore, sendAll } from '../support/handlers/jobs';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../support/deliveries-app';
import { record } from '../support/fixture';
import { flushReports } from '../support/reports';
import { until } from '../support/until';
import { vacuum } from '../support/vacuum';
import { countRoundTrips } from '../support/database/round-trips';
import { countAgain } from '../support/monitoring/counted';
import { type Samples, samplesOf } from '../support/monitoring/samples';

const fixture = useHandlers();
afterEach(() =>
  fixture.database.truncate(
    ['handlers', 'processes', 'receivers', 'counts', 'pauses', 'schedules']
      .map((table) => `deliveries.delivery_${table}`)
      .join(),
  ),
);

const bug = (): never => {
  throw new TypeError('a bug');
};

function emailHandlerOf(event: Handled<any>, name: string, run: () => unknown = () => undefined): Type {
  class Provider {
    @EmailHandler(event, { name })
    write() {
      run();
      return { to: 'ada@example.com', subject: 'Hello', text: 'Hello' };
    }
  }
  return Provider;
}

/** Its workers only run when the test calls them. */
const start = (providers: Type[], options: TestOptions = {}): Promise<DeliveriesApp> =>
  fixture.start(providers, {
    imports: [
      MailerModule.forRoot({ transport: { jsonTransport: true }, defaults: { from: 'shop@example.com' } }),
      EmailModule.forRoot(),
    ],
    metrics: { registry: new Registry() },
    pollInterval: '1h',
    retry: Array.from({ length: 10 }, () => '90s' as const),
    ...options,
  });

async function scrape(app: DeliveriesApp): Promise<Samples> {
  await flushReports(app.module);
  await countAgain(app);
  return samplesOf(app.module.get(DeliveriesMetrics).registry!);
}

/** The values of a gauge by handler. */
const byHandler = (samples: Samples, gauge: string): Record<string, number> =>
  Object.fromEntries(
    Object.entries(samples)
      .filter(([series]) => series.startsWith(`deliveries_handler_${gauge}{`))
      .map(([series, value]) => [/handler="(.*?)"/.exec(series)![1]!, value]),
  );

it('counts and logs the attempts of an email handler under its name', async () => {
  const app = await start([emailHandlerOf(orderPaid, 'receipt', bug), emailHandlerOf(orderPaid, 'thanks')]);
  const entries: EndedAttempt[] = [];
  const listener = (entry: unknown): number => entries.push(entry as EndedAttempt);
  subscribe(attemptChannel, listener);
  await record(app, ...orders(1));
  await sendAll(app);
  unsubscribe(attemptChannel, listener);

  expect(entries.map(({ handler, outcome }) => `${handler} ${outcome}`).toSorted()).toEqual([
    'receipt retried',
    'thanks succeeded',
  ]);
  expect(entries.map(String).join()).toContain('of handler "receipt", attempt 1');
  expect(await scrape(app)).toMatchObject({
    'deliveries_handler_attempts_total{handler="receipt",sender="",outcome="retried"}': 1,
    'deliveries_handler_attempts_total{handler="receipt",sender="",outcome="succeeded"}': 0,
    'deliveries_handler_attempts_total{handler="thanks",sender="",outcome="succeeded"}': 1,
  });
});

it('says whose run took long', async () => {
  const now = performance.now.bind(performance);
  let ahead = 0;
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => now() + ahead);
  const app = await start([
    handlerOf(edited, { name: 'export', sendTimeout: '10m' }, () => void (ahead += 150_000)),
    handlerOf(orderPaid, { name: 'crm' }),
    emailHandlerOf(orderPaid, 'receipt'),
  ]);
  for (const events of [orders(3), [edit(1)]]) {
    await record(app, ...events);
    await sendAll(app);
  }
  const samples = await scrape(app);
  clock.mockRestore();

  const upTo = (le: number, handler: string, channel = 'handlers'): number | undefined =>
    samples[`deliveries_handler_duration_seconds_bucket{le="${le}",channel="${channel}",handler="${handler}"}`];
  const boundsSeconds = [0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3_600];
  expect(boundsSeconds.map((le) => upTo(le, 'export'))).toEqual([...Array(9).fill(0), 1, 1, 1]);
  expect([upTo(60, 'crm'), upTo(60, 'receipt', 'email.handlers')]).toEqual([3, 3]);
  expect(byHandler(samples, 'duration_seconds_sum').export).toBeCloseTo(150, -1);
  expect(byHandler(samples, 'duration_seconds_count')).toEqual({ export: 1, crm: 3, receipt: 3 });
});

it('says whose backlog it is, and agrees with the gauges of the channel', async () => {
  const app = await start([
    handlerOf(orderPaid, { name: 'crm' }, ({ orderId }) => (orderId === '0' ? bug() : undefined)),
    handlerOf(orderPaid, { name: 'ledger', orderingKey: () => 'all' }, bug),
    handlerOf(edited, { name: 'index', latestOnly, notBefore }),
    handlerOf(scheduled('@yearly'), { name: 'idle' }),
    emailHandlerOf(orderPaid, 'receipt'),
  ]);
  await record(app, ...orders(2));
  await sendAll(app);
  await record(app, ...orders(4).slice(1), edit(1), edit(1, { id: 'desk', at: inHours(1) }));

  const before = await scrape(app);
  expect(byHandler(before, 'pending')).toEqual({ crm: 4, ledger: 5, index: 2, idle: 0, receipt: 3 });
  // A retry of crm and a delivery of index are for later, and the ledger is blocked.
  expect(byHandler(before, 'due')).toEqual({ crm: 3, ledger: 0, index: 1, idle: 0, receipt: 3 });
  expect(before['deliveries_due{channel="handlers"}']).toBe(4);

  await clockOf(app).advance('100s');
  await app.operations.pause({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
  const after = await scrape(app);
  expect(byHandler(after, 'due')).toEqual({ crm: 4, ledger: 1, index: 1, idle: 0, receipt: 3 });
  expect(after['deliveries_due{channel="handlers"}']).toBe(6);
  expect(byHandler(after, 'paused')).toEqual({ crm: 1, ledger: 0, index: 0, idle: 0, receipt: 0 });
  expect(byHandler(after, 'oldest_pending_age_seconds')).toMatchObject({ crm: expect.closeTo(110, -1.5), idle: 0 });
});

it('counts a running job as due, so that its worker is not scaled away', async () => {
  const { opened, open } = gate();
  let isRunning = false;
  const app = await start([
    handlerOf(orderPaid, { name: 'video' }, () => {
      isRunning = true;
      return opened;
    }),
  ]);
  await record(app, ...orders(1));
  const sending = sendAll(app);
  await until('it runs', () => isRunning);
  const during = await scrape(app);
  open();
  await sending;
  expect([during, await scrape(app)].map((samples) => byHandler(samples, 'due').video)).toEqual([1, 0]);
});

it('counts nothing as due while a handler is on hold', async () => {
  const app = await start([handlerOf(orderPaid, { name: 'crm' }, () => postponed('10m'))]);
  await record(app, ...orders(1));
  await sendAll(app);
  await until('it is held', async () => (await fixture.database.query('SELECT FROM deliveries.delivery_lanes')).length);
  await record(app, ...orders(3));
  expect(byHandler(await scrape(app), 'due')).toEqual({ crm: 0 });
  await clockOf(app).advance('11m');
  expect(byHandler(await scrape(app), 'due')).toEqual({ crm: 4 });
});

it.each([
  [{ sendTimeout: 300_000 }, 0],
  [{ sendTimeout: 300_001 }, 90],
  [{ perSecond: 0.125 }, 106],
])('the backlog of a handler with %j is overdue from %i s after its last success on', async (options, seconds) => {
  const app = await start([handlerOf(orderPaid, { name: 'crm', ...options })]);
  await record(app, ...orders(1));
  // Within a transaction, `now()` stands still.
  const isOverdue = (age: number) =>
    app.dataSource.transaction(async (tx) => {
      await tx.query(`UPDATE deliveries.deliveries SET due_at = now() - interval '10 s';
        DELETE FROM deliveries.delivery_receivers;
        INSERT INTO deliveries.delivery_receivers (channel, lane, last_success_at)
        VALUES ('handlers', 'crm', now() - interval '${age} s')`);
      return (await tx.query(overdueSql('deliveries'), ['handlers']))[0].overdue !== null;
    });
  expect([await isOverdue(seconds - 1), await isOverdue(seconds)]).toEqual([seconds === 0, true]);
});

it('shows the backlog of a stopped worker in a web server that lacks its code', async () => {
  const worker = await start([handlerOf(orderPaid, { name: 'video' })], { handlers: { subscribe: true } });
  const old = await start([handlerOf(edited, { name: 'removed' })]);
  await Promise.all([worker.close(), old.close()]);
  const web = await start([]);
  await record(web, ...orders(5));
  expect(byHandler(await scrape(web), 'due')).toEqual({ video: 5 });
});

it('says which handlers are stuck, and for how long they have only failed', async () => {
  const app = await start([
    handlerOf(orderPaid, { name: 'crm' }, bug),
    handlerOf(orderPaid, { name: 'invoice' }),
    emailHandlerOf(orderPaid, 'receipt', bug),
    emailHandlerOf(edited, 'digest', bug),
  ]);
  await record(app, ...orders(2), edit(1));
  for (let nth = 0; nth < 3; nth += 1) {
    await sendAll(app);
    await flushReports(app.module);
    await clockOf(app).advance('100s');
  }
  const samples = await scrape(app);
  expect(byHandler(samples, 'stuck')).toEqual({ crm: 2, invoice: 0, receipt: 2, digest: 1 });
  expect(byHandler(samples, 'failure_seconds')).toMatchObject({ crm: expect.closeTo(310, -1.5), invoice: 0 });
});

it('says when a schedule last succeeded, also after a restart', async () => {
  const hourly = scheduled('@hourly');
  let isBroken = false;
  const providers = [
    handlerOf(hourly, { name: 'report' }, () => (isBroken ? bug() : undefined)),
    handlerOf(hourly, { name: 'broken' }, bug),
    handlerOf(scheduled('0 0 29 2 *'), { name: 'leap' }),
    emailHandlerOf(hourly, 'digest', () => isBroken && bug()),
  ];
  const first = await start(providers);
  const tick = async (app: DeliveriesApp): Promise<Record<string, number>> => {
    await clockOf(app).advance('1h');
    await app.module.get(DeliveryDrainer).drain({ for: '30s' });
    return byHandler(await scrape(app), 'last_success_timestamp_seconds');
  };
  const minutesAgo = (minutes: number, digits = -2): unknown =>
    expect.closeTo(Date.now() / 1_000 - 60 * minutes, digits);
  expect(await tick(first)).toEqual({ report: minutesAgo(0), broken: 0, digest: minutesAgo(0) });

  await first.close();
  isBroken = true;
  // The stored counts of email handlers are for ten minutes each.
  expect(await tick(await start(providers))).toEqual({ report: minutesAgo(60), broken: 0, digest: minutesAgo(65, -3) });
});

it('counts 100 handlers with as many statements as one, in fewer than 3,000 series', async () => {
  const proxy = await countRoundTrips(fixture.database.url);
  const measure = async (length: number): Promise<{ statements: number; samples: Samples }> => {
    const handlers = Array.from({ length }, (_, n) => handlerOf(orderPaid, { name: `handler${n}` }));
    const options: TestOptions = {
      run: [],
      pollInterval: '1h',
      runsOperations: false,
      metrics: { registry: new Registry() },
    };
    const app = await startDeliveriesApp(proxy.url, handlers, options);
    try {
      await record(app, ...orders(2));
      // Then each handler is late, which is a further series.
      await clockOf(app).advance('1h');
      const samples = await scrape(app);
      // The report of the process may fall into some of them.
      const counts: number[] = [];
      for (let n = 0; n < 3; n++) counts.push((await proxy.of(() => app.module.get(QueueCounter).runOnce())).count);
      return { statements: Math.min(...counts), samples };
    } finally {
      await app.close();
    }
  };
  const [one, hundred] = [await measure(1), await measure(100)];
  proxy.close();
  expect(Object.keys(byHandler(hundred.samples, 'due'))).toHaveLength(100);
  expect(hundred.statements).toBeLessThanOrEqual(one.statements);
  expect(Object.keys(hundred.samples).length).toBeLessThan(3_000);
});

it('counts the backlog of handlers from indexes alone', async () => {
  const app = await start(['crm', 'ledger'].map((name) => handlerOf(orderPaid, { name })));
  await fixture.database.query('SET synchronous_commit TO on');
  await fixture.database.query(`
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, lane, tenant, ordering_key, ordinal, due_at, created_at)
    SELECT gen_random_uuid(), gen_random_uuid(), 'handlers', name || ' (order_paid)', '{}', name, name,
           CASE name WHEN 'ledger' THEN 'ledger/' || n END, CASE name WHEN 'ledger' THEN n END, now(), now()
      FROM generate_series(1, 5000) n, unnest('{crm,ledger}'::text[]) name`);
  await vacuum(fixture.database);
  const explain = `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${handlerGaugesSql('deliveries')}`;
  const own = app.module.get(OwnDatabase);
  // The first run also reads the catalogs.
  await own.rows(explain, [channelsWithHandlers]);
  const [row] = await own.rows<any>(explain, [channelsWithHandlers]);
  const [{ Plan: plan }] = row['QUERY PLAN'];
  // The table alone has 459 pages.
  expect(plan['Shared Hit Blocks'] + plan['Shared Read Blocks']).toBeLessThan(400);
  expect(byHandler(await scrape(app), 'due')).toEqual({ crm: 5_000, ledger: 5_000 });
});

it("fails at startup if the application has a metric with the name of a handlers' metric", async () => {
  const registry = new Registry();
  const own = new Gauge({ name: 'deliveries_handler_due', help: 'Counted by hand', registers: [registry] });
  await expect(start([], { metrics: { registry } })).rejects.toThrow('has a metric named "deliveries_handler_due"');
  expect(registry.getMetricsAsArray()).toEqual([own]);
});
