import { randomUUID } from 'node:crypto';
import { DeliveryDrainer, type DeliveryOperations } from 'nest-deliveries';
import { dyingProcessesSql } from '../../libs/operations/src/judging/situation/facts/facts.sql';
import { QueueState } from '../../libs/operations/src/judging/situation/queue-state';
import { insertDeliveries } from '../support/database/insert-deliveries';
import type { DeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { Partners } from './support/partners';

// The tests share their tables, so they keep their deliveries apart by channel.
const { database, start } = useApp({ database: 'shared' });
let app: DeliveriesApp;
let ops: DeliveryOperations;

beforeAll(async () => {
  app = await start([Partners], { run: [], pollInterval: '1h' });
  ops = app.operations;
});

const by = { actor: 'ada' };
const partners = { channel: 'partners' };
const text = (length: number): string => 'x'.repeat(length);
const ids = (length: number): string[] => Array.from({ length }, () => randomUUID());
const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);
const purge = (recipient: unknown) => app.recorder.transaction((tx) => ops.purge(tx, 'partners', { recipient }));
const lists = ['list', 'audit', 'failures', 'receivers', 'operationList', 'replays'] as const;

type Range = [title: string, call: (value: any) => Promise<unknown>, accepted: unknown[], refused: unknown[]];

it.each<Range>([
  ...lists.map((list): Range => [
    `1 to 1,000 rows of ${list}`,
    (limit) => ops[list]({ limit }),
    [1, 1_000],
    [0, 1_001],
  ]),
  ['1,000 ids', (length) => ops.count({ ids: ids(length) }), [1_000], [1_001]],
  ['an actor of 200 characters', (length) => ops.resume(partners, { actor: text(length) }), [1, 200], [0, 201]],
  ['a search of 500 characters', (input) => ops.search(input), [text(500), 7, 7n], [text(501), ' ', 0.5]],
  ['a pause of ten years', (length) => ops.pause(partners, { ...by, for: length }), ['3650d'], [0, '3651d']],
  ['one end of a pause', (end) => ops.pause(partners, { ...by, ...end }), [{}], [{ until: new Date(4e12), for: 1 }]],
  ['a lane only of one channel', (lane) => ops.resume({ channel: '*', lane }, by), [undefined], ['', 'acme']],
  ['a start in a day', (startIn) => ops.begin('cancel', partners, { ...by, startIn }), ['24h'], [86_400_001]],
  ['a chart of 10 minutes to 7 days', (window) => ops.chart({ window }), ['10m', '7d'], [599_999, 604_800_001]],
  ['a recipient of 200 levels', (depth) => purge(nested(depth)), [200], [201]],
  ['a concrete recipient', purge, [{ id: null }, { id: false }], [{}, { id: [] }, { id: NaN }, { id: undefined }]],
  ['to delete only a removed channel', (name) => ops.deleteChannel(name, by), ['old'], ['', 'partners', 'webhooks.a']],
])('accepts %s', async (_, call, accepted, refused) => {
  const errors: unknown[] = [];
  for (const value of [...accepted, ...refused]) {
    errors.push(
      await call(value).then(
        () => undefined,
        (error: Error) => error.name,
      ),
    );
  }
  expect(errors).toEqual([...accepted.map(() => undefined), ...refused.map(() => 'InvalidRequestError')]);
});

it('drains a channel however it is spelled, and cleans up by default', async () => {
  const report = await app.module.get(DeliveryDrainer).drain({ channels: ['Partners'] });
  expect(report).toMatchObject({ complete: true, cleanUp: expect.any(Object) });
});

it('charts an hour by default, in at most 72 buckets, and a lane in buckets of ten minutes or more', async () => {
  const windows = ['72m', '73m', '6h', '12h', '1d', '36h', '3d', '6d', '7d'] as const;
  const minutesOf = async (options: object): Promise<number> => (await ops.chart(options)).bucketMs / 60_000;
  expect(await Promise.all(windows.map((window) => minutesOf({ window })))).toEqual([
    1, 2, 5, 10, 20, 30, 60, 120, 180,
  ]);
  expect(await minutesOf({ ...partners, lane: 'acme' })).toBe(10);
  const { from, until } = await ops.chart();
  expect(Math.floor((until.getTime() - from.getTime()) / 60_000)).toBe(59);
});

it.each([
  ['the first line', 1, 2_000, () => ops.situation().then(({ at }) => at)],
  ['the first line', 10_000, 10_000, () => ops.situation().then(({ at }) => at)],
  ['a chart', 1, 15_000, () => ops.chart({ window: '2h' }).then(({ until }) => until)],
])('shows %s of %i deliveries from the cache for at most %i ms', async (_, count, maxAgeMs, readAt) => {
  await database.truncate('deliveries.deliveries');
  await insertDeliveries(database, { channel: 'cached', status: 'pending', count });
  app.module.get(QueueState).forget();
  const firstAt = Math.ceil(performance.now());
  const clock = jest.spyOn(performance, 'now');
  const times: Date[] = [];
  for (const ms of [0, maxAgeMs, 2 * maxAgeMs - 1]) {
    clock.mockReturnValue(firstAt + ms);
    times.push(await readAt());
  }
  clock.mockRestore();
  expect(times.map((time) => times.indexOf(time))).toEqual([0, 1, 1]);
});

it('counts the failures of the last day, and the successes of the last hour', async () => {
  await insertDeliveries(database, {
    channel: 'aged',
    status: 'failed',
    count: 2,
    age: "(21 + 2 * n) * interval '1 h'",
  });
  await database.query(`INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded)
    SELECT 'aged', '', now() - n * interval '1 min', n FROM unnest('{55,61}'::integer[]) n`);
  app.module.get(QueueState).forget();
  const { channels } = await app.module.get(QueueState).read();
  expect(channels.find(({ channel }) => channel === 'aged')).toMatchObject({ failed: 2, failedLately: 1 });
  expect(await ops.channelStates()).toContainEqual(expect.objectContaining({ channel: 'aged', delivered: 55 }));
});

it('takes a receiver for behind once ten deliveries have been due for a minute', async () => {
  for (const [index, seconds] of [600, 61, 20].entries()) {
    const count = 9 + index;
    const age = `interval '${seconds} s'`;
    await insertDeliveries(database, { channel: 'slow', status: 'pending', count, lane: `'${count} due'`, age });
  }
  expect((await app.module.get(QueueState).load()).lagging).toMatchObject([{ lane: '10 due' }]);
});

it.each([
  ['three have died soon after their starts', true, [100, 106, 111], 0],
  ['two have died', false, [100, 111], 0],
  ['three have started together', false, [100, 105, 110], 0],
  ['the first started 14 minutes ago', true, [300, 400, 840], 119],
  ['the first started 15 minutes ago', false, [300, 400, 900], 0],
  ['each has lived for two minutes', false, [300, 400, 500], 120],
  ['the last was seen a minute ago', false, [60, 400, 500], 0],
])('decides whether processes keep dying if %s', async (application, areDying, startedSecondsAgo, livedSeconds) => {
  await database.query(
    `INSERT INTO deliveries.delivery_processes (id, application, host, pid, is_production, may_send, channels, handlers,
                                                recorded, started_at, seen_at, live_until)
     SELECT gen_random_uuid(), $1, '', 1, true, true, '{handlers}', '[]', '{}', at, at + $3 * interval '1 s', at
       FROM (SELECT now() - unnest($2::integer[]) * interval '1 s' AS at) starts`,
    [application, startedSecondsAgo, livedSeconds],
  );
  const dying = await database.query(dyingProcessesSql('deliveries'));
  expect(dying.some((row) => row.application === application)).toBe(areDying);
});

describe('with 101 failing receivers', () => {
  beforeAll(async () => {
    await insertDeliveries(database, { ...partners, status: 'failed', count: 101, error: `'error_' || n` });
    await database.query(`
      INSERT INTO deliveries.delivery_receivers (channel, lane, failing_since, failures)
      SELECT 'partners', 'shop_' || n, now() - interval '1 hour', 3 FROM generate_series(1, 101) n;
      INSERT INTO deliveries.events (id, type, payload, audit, occurred_at)
      SELECT gen_random_uuid(), 'delivery_retried', '{}', true, now() FROM generate_series(1, 101)`);
    await Promise.all(ids(21).map((id) => ops.begin('retry', { ids: [id] }, by)));
  });

  it.each<[number, string, () => Promise<readonly unknown[]>]>([
    [100, 'deliveries', async () => (await ops.list()).deliveries],
    [100, 'audit events', async () => (await ops.audit()).events],
    [100, 'receivers', () => ops.receivers()],
    [50, 'groups of failures', () => ops.failures()],
    [50, 'outages', async () => (await ops.chart(partners)).outages],
    [20, 'operations', () => ops.operationList()],
  ])('lists %i %s by default', async (length, _, list) => expect(await list()).toHaveLength(length));

  it('does not drop a filter that has only quotes', async () => {
    expect(await ops.count({ ...partners, error: '""' })).toMatchObject({ count: 0 });
  });

  it('reads pasted names, and takes no character of a search for a wildcard', async () => {
    expect(await ops.count({ channel: ' "Partners" ', error: ' error_7\n' })).toMatchObject({ count: 1 });
    expect((await ops.audit({ type: ' Delivery_Retried ', limit: 1 })).events).toHaveLength(1);
    const hits = await Promise.all(['customer 99', 'customer_99', '%'].map((input) => ops.search(input)));
    expect(hits.map(({ length }) => length)).toEqual([1, 0, 0]);
  });
});
