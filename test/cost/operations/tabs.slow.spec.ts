import type { INestApplication } from '@nestjs/common';
import { type DeliveryConditions, DeliveryOperations } from 'nest-deliveries';
import { DeliveryFinder } from '../../../libs/operations/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { ServedPage } from '../../support/operators/served-page';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { vacuum } from '../../support/vacuum';
import { totalOf, watchPages } from '../growth/support/reads';

const scheduled = 20_000;
const finished = 12_000;
let app: INestApplication;
let watch: Awaited<ReturnType<typeof watchPages>>;

/**
 * Spreads deliveries over 100 handlers, half of which have `latestOnly`. The arguments are SQL, in which `n` counts the
 * rows.
 */
const insert = (count: number, status: string, due: string, error = 'NULL') =>
  database.query(`
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, lane, tenant, ordering_key, ordinal, payload, status, last_error,
                                       created_at, due_at, waiting_since, settled_at)
    SELECT (lpad(to_hex((extract(epoch FROM created) * 1000)::bigint), 12, '0') || left(md5(random()::text), 20))::uuid, gen_random_uuid(),
           'handlers', name || ' (order_paid)', name, name, CASE n % 2 WHEN 1 THEN 'latest only:' || name || '/' || random() END,
           nullif(n % 2, 0), '{}', '${status}', ${error}, created, due, due, CASE WHEN '${status}' <> 'pending' THEN due END
      FROM generate_series(1, ${count}) n,
           LATERAL (SELECT 'h' || n % 100 AS name, ${due} AS due, least(now(), ${due}) AS created) each`);

const { database, onCleanup } = useApp({ database: 'shared', tearDown: () => app?.close() });

beforeAll(async () => {
  await insert(finished, 'succeeded', `now() - interval '2 days' + n * interval '0.1 s'`);
  await insert(20, 'failed', 'now()', `'Error'`);
  await insert(10, 'pending', 'now()');
  await database.query(
    `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), lease_expires_at = now() + interval '1 day' WHERE status = 'pending'`,
  );
  await insert(20, 'pending', 'now()');
  await insert(30, 'pending', 'now()', `'Error'`);
  await insert(scheduled, 'pending', `now() + interval '1 day' + random() * interval '7 days'`);
  await vacuum(database);
  watch = await watchPages(database);
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
  const module = await compileDeliveriesApp(database.url, [], { admin, pollInterval: '1h', runsOperations: false });
  app = module.createNestApplication({ logger: false });
  await app.listen(0, '127.0.0.1');
}, 120_000);

const open = async (query: string) => ServedPage.open(`${await app.getUrl()}/admin/deliveries/messages?${query}`);

async function pagesOf(work: () => Promise<unknown>): Promise<number> {
  const runs = (await watch(work)).filter(({ statement }) => statement.includes('chosen'));
  expect(runs).not.toEqual([]);
  return totalOf(runs);
}

// Reading the rows of the scheduled deliveries would take about one page for each.
it.each<[DeliveryConditions, number]>([
  [{ state: 'running' }, 10],
  [{ state: 'due' }, 20],
  [{ state: 'retrying' }, 30],
  [{ state: ['running', 'due', 'retrying'] }, 50],
  [{ state: 'scheduled' }, 50],
  [{ state: 'scheduled', handler: 'h1' }, 50],
  [{ state: 'scheduled', handler: 'idle' }, 0],
  [{ state: 'due', handler: 'h2' }, 1],
  [{ status: 'failed', handler: 'h2' }, 1],
  [{ status: 'succeeded', handler: 'h2' }, 50],
  [{ handler: 'h1' }, 50],
])('lists %j without reading the other scheduled deliveries', async (conditions, rows) => {
  const list = async () =>
    expect((await app.get(DeliveryOperations).list({ ...conditions, limit: 50 })).deliveries).toHaveLength(rows);
  expect(await pagesOf(list)).toBeLessThan(scheduled / 10);
});

it.each([{}, { handler: 'h1' }, { destination: 'none' }])(
  'counts the tabs of %j from a limited number of rows',
  async (conditions) => {
    expect(await pagesOf(() => app.get(DeliveryFinder).countByState(conditions))).toBeLessThan(7_000);
  },
);

it('says which counts are capped, and leaves out those that it does not know', async () => {
  const all = await open('status=pending');
  expect(all.text).toContain('Running 10 Due 20 Retrying 30 Scheduled 1,000+ Failed 20 Succeeded 1,000+ Cancelled 0');
  expect(all.heading).toMatch(/^More than 10,000 pending deliveries/);
  expect((await all.follow(/^Cancel all$/)).text).toContain('Those that are scheduled for later are cancelled too');
  expect((await open('handler=h1')).text).toContain('Scheduled 200 Failed 1 Succeeded Cancelled 0');
});

it('leads to the last success of a handler that rarely runs', async () => {
  await database.query(`
    WITH oldest AS (
      UPDATE deliveries.deliveries SET destination = 'weekly (order_paid)', lane = 'weekly', tenant = 'weekly'
       WHERE settled_at = (SELECT min(settled_at) FROM deliveries.deliveries) RETURNING *)
    INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, last_success_at) SELECT channel, lane, tenant, settled_at FROM oldest`);
  const first = await open('handler=weekly');
  expect(first.text).toContain('No match so far');
  expect((await first.follow(/^Skip to its last success$/)).rows('Deliveries')).toHaveLength(1);
});

describe('the search for handlers that lag', () => {
  const isLate = `status = 'pending' AND created_at < now() - interval '4 minutes'`;
  const lagging = async () => (await app.get(QueueState).load()).lagging.map(({ lane }) => lane);

  /** Deliveries of one handler that have waited for five minutes. The arguments are SQL. */
  const insertLate = (count: number, key: string, due: string, name = 'late') =>
    database.query(`
      INSERT INTO deliveries.deliveries (id, event_id, channel, destination, lane, tenant, ordering_key, ordinal, payload, created_at, waiting_since, due_at)
      SELECT gen_random_uuid(), gen_random_uuid(), 'handlers', '${name} (order_paid)', '${name}', '${name}', key, CASE WHEN key IS NOT NULL THEN 1 END, '{}', at, at, ${due}
        FROM generate_series(1, ${count}) n, LATERAL (SELECT now() - interval '5 minutes' AS at, (${key})::text AS key) each`);

  async function pagesOfSearch(expected: string[]): Promise<number> {
    const runs = await watch(async () => expect(await lagging()).toEqual(expected));
    const searches = runs.filter(({ statement }) => statement.includes('), late AS'));
    expect(searches).toHaveLength(1);
    return totalOf(searches);
  }

  const failedAgo = (name: string, minutes: number) =>
    database.query(`INSERT INTO deliveries.delivery_receivers (channel, lane, last_failure_at)
                    VALUES ('handlers', '${name}', now() - interval '${minutes} minutes')`);

  afterEach(() =>
    database.query(`DELETE FROM deliveries.deliveries WHERE ${isLate}; DELETE FROM deliveries.delivery_receivers`),
  );

  it.each([
    ['without keys', 'NULL'],
    ['with keys', `'key ' || n`],
  ])('does not read the scheduled deliveries for a small backlog %s', async (_, key) => {
    await insertLate(20, key, 'at');
    expect(await pagesOfSearch(['late'])).toBeLessThan(scheduled / 5);
  });

  it('does not read them for the many keys of a handler that fails, beside one that lags', async () => {
    await insertLate(1_100, `'crm ' || n`, `now() + interval '1 hour'`, 'crm');
    await failedAgo('crm', 59);
    await insertLate(20, `'key ' || n`, 'at');
    expect(await pagesOfSearch(['late'])).toBeLessThan(scheduled / 5);
  });

  it.each([
    [64, []],
    [66, ['late']],
  ])('counts keys that have waited for 5 minutes, %d minutes after a failure, as %j', async (minutes, expected) => {
    await insertLate(20, `'key ' || n`, 'at');
    await failedAgo('late', minutes);
    expect(await lagging()).toEqual(expected);
  });

  it.each([20, 1_100])('does not count %d postponed keys', async (count) => {
    await insertLate(count, `'key ' || n`, `now() + interval '1 hour'`);
    expect(await lagging()).toEqual([]);
  });
});

it('finds the few running deliveries beside a backlog, and pages through the backlog', async () => {
  const backlogTime = `'${new Date(Date.now() - 60_000).toISOString()}'::timestamptz`;
  await insert(5_100, 'pending', backlogTime);
  onCleanup(async () => {
    await database.query(`DELETE FROM deliveries.deliveries WHERE due_at = ${backlogTime}`);
    // The other tests would count the pages of the deleted rows.
    await database.query('VACUUM (INDEX_CLEANUP ON) deliveries.deliveries');
  });
  expect((await open('state=running')).headline).toBe('10 running deliveries');
  const ids = new Set<string>();
  let after: string | undefined;
  do {
    const page = await app.get(DeliveryFinder).list({ state: 'due', limit: 1_000, after });
    for (const { id } of page.deliveries) ids.add(id);
    after = page.next;
  } while (after);
  expect(ids.size).toBe(5_120);
});
