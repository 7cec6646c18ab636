import { type ChartBucket, type ChartOptions, deliveryEvent, DeliveryOperations } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { BacklogSamples } from '../../libs/monitoring/src/reports/backlog-samples';
import { ServedPage } from '../support/operators/served-page';
import { handlerOf, orderPaid, orders } from '../support/handlers/handlers';
import { compileDeliveriesApp, type DeliveriesApp, rarePolls } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { flushReports } from '../support/reports';
import { until } from '../support/until';
import { countAgain } from '../support/monitoring/counted';
import { samplesOf } from '../support/monitoring/samples';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const pinged = deliveryEvent<object>('pinged');

// An application writes its last counts when it closes, which is after `afterEach`.
beforeEach(() => database.truncate('deliveries.deliveries, deliveries.delivery_counts, deliveries.delivery_receivers'));

let chartsRead = 0;
/** Reads the buckets of the last 20 minutes. Each call has another window, because charts are cached. */
async function buckets(operations: DeliveryOperations, options: ChartOptions = {}): Promise<readonly ChartBucket[]> {
  chartsRead += 1;
  return (await operations.chart({ window: 20 * 60_000 + chartsRead, ...options })).buckets;
}
const counts = (all: readonly ChartBucket[]): number[] => all.flatMap(({ waiting }) => waiting ?? []);

/** Moves the stored counts three minutes into the past. */
const letTimePass = (): Promise<unknown> =>
  database.query(`
    LOCK deliveries.delivery_counts;
    UPDATE deliveries.delivery_counts SET at = at - interval '1 year' WHERE lane = '';
    UPDATE deliveries.delivery_counts SET at = at + interval '1 year' - interval '3 minutes' WHERE lane = ''`);

it.each([
  ['with', true],
  ['without', false],
])('%s metrics, the backlog rises in an outage, and falls when the handler catches up', async (_, hasMetrics) => {
  let isDown = true;
  const checkout = handlerOf(orderPaid, { name: 'checkout', retry: ['1h'] }, () => {
    if (isDown) throw new Error('The shop is closed');
  });
  const registry = new Registry();
  const app: DeliveriesApp = await fixture.start(
    [
      checkout,
      handlerOf(pinged, { name: 'ping' }),
      handlerOf(orderPaid, { name: 'loyalty' }),
      handlerOf(orderPaid, { name: 'review', delay: '1d' }),
    ],
    { ...rarePolls, metrics: hasMetrics && { registry } },
  );
  const operations = app.module.get(DeliveryOperations);
  const expectBacklog = async (waiting: number): Promise<void> => {
    await until(`${waiting} deliveries wait for a retry, and no other`, async () => {
      const rows = await database.query<{ due: boolean }>(
        `SELECT due_at <= now() OR claim_token IS NOT NULL AS due FROM deliveries.deliveries
          WHERE status = 'pending' AND lane <> 'review'`,
      );
      return rows.length === waiting && rows.every(({ due }) => !due);
    });
    await flushReports(app.module);
    await countAgain(app);
    await letTimePass();
    await flushReports(app.module);
    await countAgain(app);
    // Without metrics, workers count after an attempt.
    if (!hasMetrics) {
      await record(app, pinged({}));
      await until('the ping is handled', async () => {
        return (await fixture.rows(`lane = 'ping' AND status = 'pending'`)).length === 0;
      });
      await flushReports(app.module);
    }
    const latest = async (options: ChartOptions): Promise<unknown> => counts(await buckets(operations, options)).at(-1);
    expect(await latest({})).toBe(waiting);
    expect(await latest({ channel: 'handlers' })).toBe(waiting);
    expect(await latest({ channel: 'handlers', lane: 'checkout' })).toBe(waiting);
    expect(await latest({ channel: 'handlers', lane: 'review' })).toBe(0);
    if (!hasMetrics) return;
    expect(await samplesOf(registry)).toMatchObject({
      'deliveries_handler_pending{channel="handlers",handler="checkout"}': waiting,
    });
  };

  await record(app, ...orders(12));
  await expectBacklog(12);
  await letTimePass();
  await record(app, ...orders(18));
  await expectBacklog(30);
  await letTimePass();
  isDown = false;
  await database.query(
    `UPDATE deliveries.deliveries SET due_at = now() - interval '2 minutes' WHERE lane = 'checkout'`,
  );
  await until('the handler has caught up', async () => {
    return (
      (await database.query(`SELECT FROM deliveries.deliveries WHERE status = 'succeeded' AND lane = 'checkout'`))
        .length === 30
    );
  });
  await flushReports(app.module);
  await letTimePass();
  await record(app, ...orders(1));
  await expectBacklog(0);

  const all = await buckets(operations);
  expect(counts(all).join()).toMatch(/\b12,.*\b30,.*\b0$/);
  expect(all.findIndex(({ waiting }) => waiting === undefined)).not.toBe(-1);
  const waits = all.flatMap(({ p95WaitMs }) => p95WaitMs ?? []);
  expect(Math.max(...waits)).toBe(300_000);
  expect(waits.at(-1)).toBeLessThan(300_000);
});

it.each([
  [9, '1s', false],
  [10, '1s', true],
  [10, '2m', false],
] as const)(
  'without metrics or attempts, %i waiting deliveries and a pollInterval of %s: the next minute is counted: %s',
  async (waiting, pollInterval, isFollowedUp) => {
    const app = await fixture.start([handlerOf(orderPaid, { name: 'checkout' })], { workers: 0, pollInterval });
    await record(app, ...orders(waiting));
    const samples = app.module.get(BacklogSamples);
    const wake = jest.spyOn(samples['followUp'], 'wake');

    await samples.sampleActive(['handlers']);

    expect(wake).toHaveBeenCalledTimes(isFollowedUp ? 1 : 0);
    await letTimePass();
    await samples['followUp'].runOnce();
    expect(counts(await buckets(app.module.get(DeliveryOperations)))).toEqual([waiting, waiting]);
    // The estimates of a backlog rely on samples from minutes with attempts only.
    expect(await database.query('SELECT due FROM deliveries.delivery_counts WHERE due IS NOT NULL')).toEqual([
      { due: waiting },
    ]);
  },
);

/** Stores a count of the backlog, as a process does. */
const storeCount = (minutesAgo: number, waiting: object): Promise<unknown> =>
  database.query(
    `INSERT INTO deliveries.delivery_counts (channel, lane, at, waiting)
     VALUES ('*', '', date_trunc('minute', now()) - $1::integer * interval '1 minute', $2)`,
    [minutesAgo, JSON.stringify(waiting)],
  );

it('leaves a gap where a channel with a backlog was not counted, and has no backlog for a customer', async () => {
  await storeCount(8, { mail: { '': 1 }, parcels: { '': 10 } });
  await storeCount(6, { mail: { '': 2 } });
  await storeCount(4, { mail: { '': 3 }, parcels: { '': 9 } });
  await storeCount(2, { mail: { '': 4 } });
  const operations = (await fixture.start([], { workers: 0 })).module.get(DeliveryOperations);

  expect(counts(await buckets(operations))).toEqual([11, 12, 4]);
  expect(counts(await buckets(operations, { channel: 'parcels' }))).toEqual([10, 9]);
  expect(counts(await buckets(operations, { channel: 'parcels', lane: 'acme' }))).toEqual([]);
});

it('gives the waits within which half, and 95%, of the deliveries have succeeded', async () => {
  const histogram = (counted: Record<number, number>): number[] =>
    Array.from({ length: 15 }, (_, at) => counted[at] ?? 0);
  const minutes = [histogram({ 0: 50, 3: 45, 6: 5 }), histogram({ 0: 49, 3: 45, 6: 6 }), histogram({ 13: 1, 14: 1 })];
  await database.query(
    `INSERT INTO deliveries.delivery_counts (channel, lane, at, delays)
     SELECT 'mail', '', date_trunc('minute', now()) - (9 - nth) * interval '1 minute', delays::integer[]
       FROM unnest($1::text[]) WITH ORDINALITY AS given (delays, nth)`,
    [[...minutes, histogram({})].map((each) => `{${each.join()}}`)],
  );
  const operations = (await fixture.start([], { workers: 0 })).module.get(DeliveryOperations);

  const measured = (await buckets(operations)).filter((bucket) => 'medianWaitMs' in bucket);

  expect(measured.map(({ medianWaitMs, p95WaitMs }) => [medianWaitMs, p95WaitMs])).toEqual([
    [10, 100],
    [100, 1_000],
    [3_600_000, null],
  ]);
});

it('shows the backlog on the overview, on a handler’s page and in the API, with a gap that is not a zero', async () => {
  await storeCount(9, { handlers: { '': 40, checkout: 30 } });
  await storeCount(5, { handlers: { '': 0 } });
  const module = await compileDeliveriesApp(database.url, [handlerOf(orderPaid, { name: 'checkout', delay: '1d' })], {
    admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'grace' },
  });
  const app = module.createNestApplication({ logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
  fixture.onCleanup(() => app.close());
  await database.query(`
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, lane, tenant, payload, last_error, due_at, created_at, waiting_since)
    VALUES (gen_random_uuid(), gen_random_uuid(), 'handlers', 'checkout order_paid', 'checkout', 'checkout', '{}', '503',
            now() + interval '1 hour', now(), now())`);
  const root = `${await app.getUrl()}/admin/deliveries/`;
  const values = async (path: string): Promise<string> => {
    const { text } = await ServedPage.open(root + path);
    return /Waiting deliveries .*? Time Waiting now (\S+ (?:(?:\d+ \w+ )?\d\d:\d\d UTC \S+ )+)/
      .exec(text)![1]!
      .replaceAll(/(\d+ [A-Z]\w+ )?\d\d:\d\d UTC /g, '');
  };

  expect(await values('now')).toMatch(/^1 (– )+0 (– )+40 – /);
  expect(await values('handler?name=checkout')).toMatch(/^1 (– )+0 (– )+30 – /);
  const chart = (await (await fetch(`${root}api/chart`)).json()) as { buckets: ChartBucket[] };
  expect(counts(chart.buckets)).toEqual([40, 0]);

  const warning = 'Fewer failures don’t prove a recovery';
  expect((await ServedPage.open(`${root}now`)).text).not.toContain(warning);
  await database.query(`
    INSERT INTO deliveries.delivery_counts (channel, lane, at, retried)
    VALUES ('handlers', '', date_trunc('minute', now()) - interval '20 minutes', 3)`);
  await until('the overview warns', async () => (await ServedPage.open(`${root}now`)).text.includes(warning));
});
