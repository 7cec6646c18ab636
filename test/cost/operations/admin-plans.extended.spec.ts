import { randomUUID } from 'node:crypto';
import { Client } from 'pg';
import type { DeliveryConditions, DeliveryFilter } from 'nest-deliveries';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { changeAll } from '../../support/change-all';
import { useApp } from '../../support/fixture';
import { fillTable, insertDeliveries, quiet } from '../../support/database/insert-deliveries';
import { workOf } from '../../support/database/work';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
let app: DeliveriesApp;

beforeAll(async () => {
  app = await fixture.start([scriptedChannel({ name: 'mail', maxAge: '1d' }).type], quiet);
  await fillTable(database);
}, 60_000);

/** One page for each of four statuses in two channels; the remaining pairs add only a few rows. */
const pages = (limit: number): number => 8 * (limit + 1);
/** Tables with a row for each receiver, pause or process, which are read as a whole. */
const small = [
  'delivery_pauses',
  'delivery_lanes',
  'delivery_receivers',
  'delivery_outages',
  'webhook_senders',
  'delivery_processes',
  'delivery_handlers',
];
/** Pending deliveries read before a pair counts as crowded, plus the probes for pairs. */
const crowd = 5_001 + 30;

it.each([
  [{}, 4_100],
  [{ channel: 'rare' }, 10],
  [{ channel: 'mail', lane: 'lane 7' }, 2_200],
])('groups of failures of %j read a limited number of rows', async (filter, most) => {
  const { scans, looked } = await workOf(database, () => app.operations.failures(filter));
  expect(scans.filter((table) => !['delivery_attempts', ...small].includes(table))).toEqual([]);
  expect(looked).toBeLessThanOrEqual(most);
});

describe('a page of', () => {
  const ago = (hours: number): Date => new Date(Date.now() - hours * 3_600_000);
  const filters: [string, DeliveryFilter][] = [
    ['everything', {}],
    ['pending deliveries', { status: 'pending' }],
    ['pending deliveries of a small channel', { status: 'pending', channel: 'rare' }],
    ['failed deliveries', { status: 'failed' }],
    ['failed deliveries of a channel', { status: 'failed', channel: 'mail' }],
    [
      'deliveries that failed yesterday, by channel and error',
      { status: 'failed', channel: 'mail', error: '418', olderThan: '1h' },
    ],
    ['deliveries that failed with a rare error', { status: 'failed', error: '418' }],
    ['deliveries with an error', { error: '418' }],
    ['failed deliveries to a destination', { status: 'failed', destination: 'customer 7' }],
    ['failed deliveries of a lane', { status: 'failed', lane: 'lane 7' }],
    ['pending deliveries of a key', { status: 'pending', orderingKey: 'key 3' }],
    [
      'succeeded deliveries of a channel, by time',
      { status: 'succeeded', channel: 'mail', from: ago(3), until: ago(2) },
    ],
  ];

  it.each(filters)('%s reads only as much as a page needs', async (_, filter) => {
    const { scans, sorted, looked, met } = await workOf(database, () => app.operations.list({ limit: 50, ...filter }));
    expect(scans).toEqual([]);
    expect(met).toBeLessThanOrEqual(crowd);
    expect(sorted).toBeLessThanOrEqual(pages(50));
    // The probes for pairs, one page per pair, and the rows of the resulting page.
    expect(looked).toBeLessThanOrEqual(pages(50) + 51 + 50);
  });

  it('deliveries far down the list reads as little as the first one', async () => {
    const first = await app.operations.list({ limit: 1_000 });
    const third = await app.operations.list({ limit: 1_000, after: first.next! });
    const { scans, looked } = await workOf(database, () => app.operations.list({ limit: 50, after: third.next! }));
    expect(scans).toEqual([]);
    expect(looked).toBeLessThanOrEqual(pages(50) + 51 + 50);
  });

  it('deliveries without an index reads a limited number of rows, reports how far it got, and continues there', async () => {
    const conditions = { status: 'succeeded', destination: 'customer 7', orderingKey: 'key 7' } as const;
    const { scans, sorted, looked } = await workOf(database, () => app.operations.list(conditions));
    expect(scans).toEqual([]);
    expect(sorted).toBeLessThanOrEqual(pages(100));
    expect(looked).toBeLessThan(6_000);
    const seen: string[] = [];
    let after: string | undefined;
    let early = 0;
    do {
      const page = await app.operations.list({ ...conditions, limit: 7, ...(after === undefined ? {} : { after }) });
      seen.push(...page.deliveries.map(({ id }) => id));
      after = page.next;
      if (page.searchedTo !== null) early += 1;
    } while (after !== undefined);
    const all = await database.query<{ id: string }>(
      `SELECT id FROM deliveries.deliveries WHERE status = 'succeeded' AND destination = 'customer 7' AND ordering_key = 'key 7'
        ORDER BY coalesce(settled_at, created_at) DESC, id DESC`,
    );
    expect(seen).toHaveLength(20);
    expect(seen).toEqual(all.map(({ id }) => id));
    expect(early).toBeGreaterThan(0);
  });

  it('deliveries has no gaps or duplicates if the search ends at a different age for each status', async () => {
    const seen: string[] = [];
    let after: string | undefined;
    do {
      const conditions = { orderingKey: 'key 3', destination: 'customer 3', limit: 30 };
      const page = await app.operations.list({ ...conditions, ...(after === undefined ? {} : { after }) });
      seen.push(...page.deliveries.map(({ id }) => id));
      after = page.next;
    } while (after !== undefined);
    const all = await database.query<{ id: string; status: string }>(
      `SELECT id, status FROM deliveries.deliveries WHERE ordering_key = 'key 3' AND destination = 'customer 3'
        ORDER BY coalesce(settled_at, created_at) DESC, id DESC`,
    );
    expect(new Set(all.map(({ status }) => status))).toEqual(new Set(['pending', 'succeeded', 'cancelled']));
    expect(seen).toEqual(all.map(({ id }) => id));
  });
});

describe('pending deliveries', () => {
  const idsOf = async (conditions: DeliveryFilter): Promise<{ ids: string[]; early: number }> => {
    const ids: string[] = [];
    let after: string | undefined;
    let early = 0;
    do {
      const page = await app.operations.list({ ...conditions, ...(after === undefined ? {} : { after }) });
      ids.push(...page.deliveries.map(({ id }) => id));
      after = page.next;
      if (page.searchedTo !== null) early += 1;
    } while (after !== undefined);
    return { ids, early };
  };
  const all = async (where: string, order: string): Promise<string[]> => {
    const rows = await database.query<{ id: string }>(
      `SELECT id FROM deliveries.deliveries WHERE ${where} ORDER BY ${order}`,
    );
    return rows.map(({ id }) => id);
  };

  it('are sorted by age if there are few, in any index and whether in flight or not', async () => {
    await insertDeliveries(database, { count: 30, channel: 'few', status: 'pending', age: "n % 7 * interval '1 min'" });
    await insertDeliveries(database, { count: 30, channel: 'few', status: 'pending', lane: "'lane ' || n % 4" });
    await insertDeliveries(database, { count: 30, channel: 'few', status: 'pending', key: "'few ' || n % 4" });
    await insertDeliveries(database, { count: 30, channel: 'few' });
    await database.query(
      `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), lease_expires_at = now(), due_at = now() + interval '1 min'
        WHERE channel = 'few' AND status = 'pending' AND destination = ANY ($1) AND ordering_key IS NULL`,
      [['customer 3', 'customer 4']],
    );
    const ordered = await all(
      "channel = 'few' AND status = 'pending'",
      'coalesce(settled_at, created_at) DESC, id DESC',
    );
    expect(ordered).toHaveLength(90);
    expect(await idsOf({ channel: 'few', status: 'pending', limit: 7 })).toEqual({ ids: ordered, early: 0 });
    expect((await idsOf({ channel: 'few', limit: 7 })).ids).toEqual(
      await all("channel = 'few'", 'coalesce(settled_at, created_at) DESC, id DESC'),
    );
    const rest = { channel: 'few', status: 'pending', destination: 'customer 3', limit: 2 } as const;
    expect((await idsOf(rest)).ids).toHaveLength(3);
    await database.query("DELETE FROM deliveries.deliveries WHERE channel = 'few'");
  });

  it('are sorted by id if there are many, without gaps or duplicates', async () => {
    const { ids, early } = await idsOf({ status: 'pending', limit: 1_000 });
    expect(ids).toEqual(await all("status = 'pending'", 'id DESC'));
    expect(ids).toHaveLength(6_003);
    expect(early).toBeGreaterThan(0);
    const span = { createdAfter: new Date(Date.now() - 600_000), createdBefore: new Date(Date.now() - 300_000) };
    const between = `status = 'pending' AND created_at >= '${span.createdAfter.toISOString()}' AND created_at < '${span.createdBefore.toISOString()}'`;
    expect((await idsOf({ status: 'pending', limit: 99, ...span })).ids).toEqual(await all(between, 'id DESC'));
  });

  it('keep the order in which a list began, so that it skips nothing', async () => {
    const crowded = { channel: 'crowded', status: 'pending' } as const;
    await insertDeliveries(database, { count: 5_100, ...crowded, age: "(interval '1 min' + n * interval '1 s')" });
    // Makes the order by id differ from the order by age for every other row.
    await database.query(
      `UPDATE deliveries.deliveries SET created_at = created_at + CASE WHEN right(destination, 1) IN ('1', '3', '5', '7', '9')
              THEN interval '1.5 s' ELSE interval '0 s' END WHERE channel = 'crowded'`,
    );
    const ids = await all("channel = 'crowded'", 'id DESC');
    const first = await app.operations.list({ ...crowded, limit: 200 });
    // Then there are few enough to sort them.
    await changeAll(app.operations, 'cancel', { ids: ids.slice(0, 200) });
    expect(await app.operations.count(crowded)).toEqual({ count: 4_900, capped: false });
    const second = await app.operations.list({ ...crowded, limit: 200, after: first.next! });
    expect(second.deliveries.map(({ id }) => id)).toEqual(ids.slice(200, 400));
    await database.query("DELETE FROM deliveries.deliveries WHERE channel = 'crowded'");
  });

  it('are found immediately below many that have ended since', async () => {
    await insertDeliveries(database, {
      count: 5_100,
      channel: 'held',
      status: 'pending',
      age: "interval '1 day' + n * interval '1 ms'",
    });
    const first = await app.operations.list({ status: 'pending', channel: 'held', limit: 50 });
    expect(first.deliveries.map(({ id }) => id)).toEqual((await all("channel = 'held'", 'id DESC')).slice(0, 50));
    const { ids } = await idsOf({ status: 'pending', channel: 'held', destination: 'customer 7', limit: 40 });
    expect(ids).toEqual(await all("channel = 'held' AND destination = 'customer 7'", 'id DESC'));
    await database.query("DELETE FROM deliveries.deliveries WHERE channel = 'held'");
  });
});

describe('a count of', () => {
  const counts: [string, DeliveryConditions, number, boolean][] = [
    ['everything', {}, 48_003, false],
    ['pending deliveries', { status: 'pending' }, 6_003, false],
    ['succeeded deliveries', { status: 'succeeded' }, 36_000, false],
    ['deliveries that failed with a rare error', { status: 'failed', error: '418' }, 3, false],
    ['failed deliveries to a destination', { status: 'failed', destination: 'customer 7' }, 30, false],
    ['pending deliveries to a destination', { status: 'pending', destination: 'customer 7' }, 60, false],
  ];

  it.each(counts)('%s is exact and does not scan the table', async (_, conditions, count, capped) => {
    expect(await app.operations.count(conditions)).toEqual({ count, capped });
    const { scans, sorted, looked, met } = await workOf(database, () => app.operations.count(conditions));
    expect(scans).toEqual([]);
    expect(sorted).toBeLessThanOrEqual(pages(1));
    expect(looked + met).toBeLessThan(count + 6_100);
  });
});

it('the overview, the chart, the audit trail, a delivery and the pauses don’t scan tables', async () => {
  const id = (await app.operations.list({ status: 'failed', limit: 1 })).deliveries[0]!.id;
  const reads: [string, () => Promise<unknown>, looked: number][] = [
    ['situation', () => app.operations.situation(), 30_000],
    ['chart', () => app.operations.chart({ window: '1h' }), 100],
    ['receivers', () => app.operations.receivers(), 100],
    ['search', () => app.operations.search('customer', { recipients: true }), 6_000],
    ['audit', () => app.operations.audit(), 110],
    ['audit of an actor', () => app.operations.audit({ actor: 'ops 7' }), 10_100],
    ['audit of a delivery', () => app.operations.audit({ deliveryId: id }), 20],
    ['show', () => app.operations.show(id), 30],
  ];
  for (const [name, read, most] of reads) {
    const { scans, sorted, ...rows } = await workOf(database, read);
    const looked = rows.looked + rows.met;
    expect({ name, scans: scans.filter((table) => !small.includes(table)) }).toEqual({
      name,
      scans: [],
    });
    expect({ name, fits: looked <= most, looked }).toEqual({ name, fits: true, looked });
    expect({ name, sorted: sorted <= 100 }).toEqual({ name, sorted: true });
  }
});

it('sends one delivery of a long lane without reading the others', async () => {
  await insertDeliveries(database, { count: 3_000, channel: 'long', status: 'pending', lane: "'hooli'" });
  await database.query('ANALYZE deliveries.deliveries');
  const spy = jest.spyOn(Client.prototype, 'query');
  await app.operations.sendNow({ channel: 'long', lane: 'hooli' }, { actor: 'ada' });
  const sent = spy.mock.calls.map(([statement]) => statement as unknown as { text: string; values: unknown[] });
  spy.mockRestore();
  const { text, values } = sent.find((each) => each.text.includes('delivery_sent_now'))!;
  const explained = await database.query(`EXPLAIN (ANALYZE, FORMAT JSON) ${text}`, [
    ...values.slice(0, 2),
    randomUUID(),
  ]);
  const read = [...JSON.stringify(explained).matchAll(/"Actual Rows":(\d+)/g)].map(([, rows]) => Number(rows));
  expect(read.length).toBeGreaterThan(5);
  expect(Math.max(...read)).toBeLessThan(10);
});
