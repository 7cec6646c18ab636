// oxlint-disable jest/expect-expect -- expectAtMostTwice has the assertions
import type { DeliveryEvent } from 'nest-deliveries';
import { Client } from 'pg';
import { channelsWithHandlers } from '../../../libs/monitoring/src/backlog/backlog.sql';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { vacuum } from '../../support/vacuum';
import { edit, edited, latestOnly, noWorkers, notBefore, inHours, sendAll, tenant } from '../../support/handlers/jobs';

/** The number of edits and of tenants. There are ten times as many delayed deliveries. */
const size = 10_000;

const fixture = useHandlers();
const many = (count: number, event: (n: number) => DeliveryEvent) => Array.from({ length: count }, (_, n) => event(n));
const report = (text: string) => process.stderr.write(`${text}\n`);
jest.setTimeout(400_000);

beforeAll(async () => {
  for (const table of ['deliveries', 'events', 'delivery_subjects', 'delivery_attempts', 'delivery_orderings']) {
    await fixture.database.query(`ALTER TABLE deliveries.${table} SET (autovacuum_enabled = false)`);
  }
});
// The count for the charts runs once a minute, however many events there are. So these tests begin as if another process
// had stored it for the next hour, and one test measures it separately.
beforeEach(() =>
  fixture.database.query(
    `INSERT INTO deliveries.delivery_counts (channel, lane, at, due, waiting)
     SELECT channel, '', date_trunc('minute', now()) + minute * interval '1 min', 0, $1::jsonb
       FROM unnest('{*,handlers}'::text[]) channel, generate_series(0, 60) minute`,
    [Object.fromEntries(channelsWithHandlers.map((channel) => [channel, {}]))],
  ),
);
afterEach(() =>
  fixture.database.truncate(
    'deliveries.delivery_pauses, deliveries.events, deliveries.delivery_subjects, deliveries.delivery_counts',
  ),
);

/** A session reports its counts when it ends. */
async function buffersSoFar(): Promise<number> {
  const others = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'`;
  await until('the sessions have ended', async () => (await fixture.database.query(others)).length === 0);
  const [row] = await fixture.database.query<{ buffers: number }>(
    'SELECT sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read)::float8 AS buffers FROM pg_statio_user_tables',
  );
  return row!.buffers;
}

async function buffersOf(handlers: unknown[], work: (app: DeliveriesApp) => Promise<unknown>): Promise<number> {
  const before = await buffersSoFar();
  const app = await fixture.start(handlers, { ...noWorkers, runsOperations: false });
  await work(app);
  await app.close();
  return (await buffersSoFar()) - before;
}

async function recordAll(app: DeliveriesApp, events: DeliveryEvent[], atOnce = 1_000, then?: () => Promise<unknown>) {
  for (let from = 0; from < events.length; from += atOnce) {
    await record(app, ...events.slice(from, from + atOnce)).then(then);
  }
}

it.each(['after', 'between'])(
  'ten times the edits of a key cost about ten times as much, with runs %s them',
  async (when) => {
    const costOf = (count: number) =>
      buffersOf([handlerOf(edited, { name: 'index', latestOnly })], async (app) => {
        await recordAll(
          app,
          many(count, (n) => edit(n, { id: `lamp ${count}` })),
          20,
          async () => when === 'between' && sendAll(app),
        );
        await sendAll(app);
      });
    // Gives the indexes their second level.
    await costOf(500);
    const [few, all] = [await costOf(size / 10), await costOf(size)];
    report(`${size / 10} edits: ${few} buffers; ${size} edits: ${all}`);
    expect(all / few).toBeLessThan(13);
  },
);

describe.each([
  ['without keys', {}],
  ['with latestOnly', { latestOnly, keys: 'shared' as const }],
])('%s', (_, keyed) => {
  const handlers = ['index', 'other'].map((name) =>
    name === 'index' ? handlerOf(edited, { name, tenant, notBefore, ...keyed }) : handlerOf(orderPaid, { name }),
  );
  const costOf = async (events: DeliveryEvent[], send: (app: DeliveriesApp) => Promise<unknown>) =>
    (await buffersOf(handlers, (app) => recordAll(app, events, 1, () => send(app)))) / events.length;
  const own = () =>
    costOf(
      many(40, (n) => edit(n, { shop: 'a' })),
      ({ workers }) => workers.sendDue(),
    );
  const fill = (events: DeliveryEvent[]) => buffersOf(handlers, (app) => recordAll(app, events));
  const ofTenants = (count: number, at?: number) =>
    many(count, (n) => edit(n, { id: `p${n}`, shop: `shop ${n % size}`, at }));
  const expectAtMostTwice = (what: string, usual: number, beside: number) => {
    report(`${what}: ${usual} buffers per event, then ${beside}`);
    expect(beside).toBeLessThanOrEqual(2 * usual);
  };

  it('an event costs at most twice as much beside delayed deliveries', async () => {
    const usual = await own();
    await fill(ofTenants(10 * size, inHours(1)));
    expectAtMostTwice('Delayed', usual, await own());
  });

  it('the count for the charts reads only the index entries of delayed deliveries, once they are vacuumed', async () => {
    await fill(ofTenants(10 * size, inHours(1)));
    // The vacuum's session ends before the measurement, so that its buffers aren't counted.
    const session = new Client(fixture.database.url);
    await session.connect();
    const query = async (sql: string, values?: unknown[]) => (await session.query(sql, values)).rows;
    await vacuum({ query }, 'deliveries.deliveries', { analyzes: false });
    await session.end();
    await fixture.database.truncate('deliveries.delivery_counts');

    const buffers = await costOf([edit(0, { shop: 'a' })], ({ workers }) => workers.sendDue());

    report(`An event and the count: ${buffers} buffers`);
    expect(
      await fixture.database.query('SELECT FROM deliveries.delivery_counts WHERE waiting IS NOT NULL'),
    ).not.toEqual([]);
    // Measured: 2,200 without keys, and 3,800 with them. Reading the table takes 29,000 or more.
    expect(buffers).toBeLessThan(10_000);
  });

  it('an event costs at most twice as much beside waiting tenants, also those of a paused handler', async () => {
    const [usual, usualOfOther] = [await own(), await costOf(orders(40), sendAll)];
    await fill(ofTenants(size));
    expectAtMostTwice('Tenants', usual, await own());
    await buffersOf(handlers, ({ operations }) =>
      operations.pause({ channel: 'handlers', lane: 'index' }, { actor: 'operator' }),
    );
    expectAtMostTwice('Paused tenants', usualOfOther, await costOf(orders(40), sendAll));
  });
});
