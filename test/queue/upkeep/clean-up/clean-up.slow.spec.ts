import { SchedulerRegistry } from '@nestjs/schedule';
import {
  type CleanUpReport,
  type DeliveriesOptions,
  DeliveriesOptionsError,
  DeliveryCleaner,
  type RecordedDelivery,
  succeeded,
} from 'nest-deliveries';
import { Client } from 'pg';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import { compileDeliveriesApp, type DeliveriesApp } from '../../../support/deliveries-app';
import { countOf, days, insertRows } from '../../../support/database/ended-rows';
import { withWait } from '../../../support/waits';
import { emptyQueue } from '../../support/empty-queue';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;

const mail = (settings: Partial<Parameters<typeof scriptedChannel>[0]> = {}): ScriptedChannel =>
  scriptedChannel({ name: 'mail', maxAge: '1d', ...settings });

/** A process without workers that cleans up only when the test calls it. */
function start(channels: ScriptedChannel[], options: DeliveriesOptions = {}): Promise<DeliveriesApp> {
  const types = channels.map(({ type }) => type);
  return fixture.start(types, { run: [], cleanUpInterval: false, ...options });
}

const channel = mail();
const app = fixture.share(() => start([channel]));

beforeEach(() => emptyQueue(database));
afterEach(() => jest.restoreAllMocks());

const nothing: CleanUpReport = {
  deleted: { succeeded: 0, failed: 0, cancelled: 0 },
  abandoned: { keys: 0, cancelled: 0 },
  events: 0,
  auditEvents: 0,
  orderings: 0,
  complete: true,
};

it('deletes succeeded deliveries after exactly 7 days, and failed or cancelled ones after 30', async () => {
  const { cleaner } = app();
  for (const [status, kept] of [
    ['succeeded', 7],
    ['failed', 30],
    ['cancelled', 30],
  ] as const) {
    await insertRows(database, { count: 1, status, settledAgo: days(kept) });
    await insertRows(database, { count: 1, status, settledAgo: days(kept, '1 minute') });
    await insertRows(database, { count: 1, status, settledAgo: days(0) });
  }
  await insertRows(database, { count: 1, status: 'pending', settledAgo: null });

  expect(await cleaner.runOnce()).toEqual({ ...nothing, deleted: { succeeded: 1, failed: 1, cancelled: 1 } });
  expect(await countOf(database, 'deliveries')).toBe(7);
  expect(await cleaner.runOnce()).toEqual(nothing);
  await database.query("UPDATE deliveries.deliveries SET settled_at = settled_at - interval '1 minute'");
  expect(await cleaner.runOnce()).toEqual({ ...nothing, deleted: { succeeded: 1, failed: 1, cancelled: 1 } });
  expect(await countOf(database, 'deliveries')).toBe(4);
});

it('uses the retention of each channel, and skips manual and unknown channels', async () => {
  const channels = [
    mail({ retention: { succeeded: '1h', failed: 'manual' } }),
    scriptedChannel({ name: 'kept', maxAge: '1d', retention: 'manual' }),
    scriptedChannel({ name: 'overridden', maxAge: '1d', retention: { succeeded: '1h' } }),
    scriptedChannel({ name: 'plain', maxAge: '1d' }),
  ];
  const { cleaner } = await start(channels, {
    retention: { cancelled: '2d' },
    channels: { overridden: { retention: { succeeded: '5h' } } },
  });
  for (const name of ['mail', 'kept', 'overridden', 'plain', 'unknown']) {
    for (const status of ['succeeded', 'failed', 'cancelled']) {
      await insertRows(database, { count: 1, channel: name, status, settledAgo: "interval '3 days'" });
    }
  }
  await insertRows(database, { count: 1, channel: 'overridden', settledAgo: "interval '2 hours'" });
  expect(await cleaner.runOnce()).toMatchObject({ deleted: { succeeded: 2, failed: 0, cancelled: 3 } });
  const left = await database.query(
    "SELECT channel, string_agg(status, ' ' ORDER BY status) AS has FROM deliveries.deliveries GROUP BY channel ORDER BY channel",
  );
  expect(left).toEqual([
    { channel: 'kept', has: 'cancelled failed succeeded' },
    { channel: 'mail', has: 'failed' },
    { channel: 'overridden', has: 'failed succeeded' },
    { channel: 'plain', has: 'failed succeeded' },
    { channel: 'unknown', has: 'cancelled failed succeeded' },
  ]);

  await database.query("UPDATE deliveries.deliveries SET settled_at = settled_at - interval '9 years'");
  await cleaner.runOnce();
  expect(await countOf(database, 'deliveries', "channel IN ('kept', 'unknown')")).toBe(6);
});

it.each([
  [{ retention: { succeeded: 'soon' as '1d' } }, /retention\.succeeded must be a duration/],
  [{ retention: { expired: '1d' } as object }, /no option "expired"/],
  [{ retention: 'forever' as 'manual' }, /retention: options must be an object/],
  [{ cleanUpInterval: '1ms' as const }, /cleanUpInterval must be a duration/],
  [
    { channels: { mail: { revivesCancelled: 'maybe' as unknown as boolean } } },
    /revivesCancelled must be true or false/,
  ],
])('rejects %j at startup', async (options, message) => {
  const refused = start([mail()], options);
  await expect(refused).rejects.toThrow(DeliveriesOptionsError);
  await expect(refused).rejects.toThrow(message);
});

it('works in batches with a transaction each, and returns the number of deleted deliveries', async () => {
  const { cleaner } = app();
  await insertRows(database, { count: 2_500, settledAgo: days(8) });
  await insertRows(database, { count: 10 });
  expect(await cleaner.runOnce()).toEqual({ ...nothing, deleted: { succeeded: 2_500, failed: 0, cancelled: 0 } });
  expect(await countOf(database, 'deliveries')).toBe(10);
  // Each row written by the trigger contains the id of the deleting transaction.
  const batches = await database.query<{ n: number }>(
    'SELECT count(*)::integer AS n FROM deliveries.delivery_removals GROUP BY xmin::text ORDER BY n DESC',
  );
  expect(batches).toEqual([{ n: 1_000 }, { n: 1_000 }, { n: 500 }]);
});

it('keeps a cancelled delivery while its attempt can still arrive, regardless of its retention', async () => {
  const brief = mail({ retention: { cancelled: 0 } });
  const held = gate();
  brief.on('held', () => held.passed.then(succeeded));
  const { cleaner, recorder, operations, workers } = await start([brief], { run: ['mail'] });
  const inOrder = (script: string): Promise<RecordedDelivery> =>
    recorder.transaction((tx) =>
      recorder.enqueue(tx, brief.type, { destination: 'a', payload: { script }, orderingKey: 'k' }),
    );
  const { id } = await inOrder('held');
  await until('it is being sent', () => brief.calls.length === 1);
  await inOrder('next');
  await operations.cancel(id, { actor: 'ada' });

  expect(await cleaner.runOnce()).toEqual(nothing);
  workers.wake();
  const other = await enqueueOne({ recorder }, brief, { script: 'other' });
  await until('a later one is sent', () => brief.calls.some((call) => call.id === other));
  expect(brief.calls.map(({ payload }) => payload.script)).toEqual(['held', 'other']);

  held.open();
  await database.query("UPDATE deliveries.deliveries SET lease_expires_at = now() - interval '1 ms' WHERE id = $1", [
    id,
  ]);
  // Clean-up skips the row while the worker writes the late outcome.
  await until('it is deleted', async () => (await cleaner.runOnce()).deleted.cancelled === 1);
  workers.wake();
  await until('the next one is sent', () => brief.calls.some(({ payload }) => payload.script === 'next'));
});

it('works if all tables are part of a publication', async () => {
  const { cleaner } = app();
  await database.query('CREATE PUBLICATION everything FOR ALL TABLES');
  fixture.onCleanup(() => database.query('DROP PUBLICATION everything'));
  await insertRows(database, { count: 1, settledAgo: days(8) });
  expect(await cleaner.runOnce()).toMatchObject({ deleted: { succeeded: 1 } });
  await database.query("UPDATE deliveries.delivery_removals SET removed_at = removed_at - interval '31 days'");
  await cleaner.runOnce();
  expect(await countOf(database, 'delivery_removals')).toBe(0);
  // PostgreSQL refuses to update and delete rows of published tables without a primary key.
  const without = await database.query(
    `SELECT c.oid::regclass::text AS name FROM pg_class c
      WHERE c.relkind = 'r' AND c.relnamespace::regnamespace::text !~ '^(pg_|information_schema)'
        AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary)`,
  );
  expect(without).toEqual([]);
});

it('deletes an event 30 days after its last delivery was deleted, in any way, or if it caused none', async () => {
  const { cleaner, recorder, dataSource } = app();
  const record = (count: number): Promise<string[]> =>
    enqueue(
      { recorder },
      channel,
      Array.from({ length: count }, () => ({})),
    );
  const eventIds = async (): Promise<string[]> =>
    (await database.query<{ id: string }>('SELECT id FROM deliveries.events ORDER BY id')).map(({ id }) => id);
  const eventOf = async (id: string): Promise<string> =>
    (await database.query<{ event_id: string }>('SELECT event_id FROM deliveries.deliveries WHERE id = $1', [id]))[0]!
      .event_id;
  const later = (interval: string): Promise<unknown> =>
    database.query(`UPDATE deliveries.delivery_removals SET removed_at = removed_at - interval '${interval}'`);
  const pair = await record(2);
  const [single] = await record(1);
  const [pairEvent, singleEvent] = [await eventOf(pair[0]!), await eventOf(single!)];
  const idle = await dataSource.transaction((tx) => recorder.record(tx, { type: 'nothing_follows' }));
  // An event that occurred long ago must be kept while something refers to it.
  await database.query("UPDATE deliveries.events SET occurred_at = occurred_at - interval '300 days' WHERE id <> $1", [
    idle.eventId,
  ]);
  await cleaner.runOnce();
  expect(await eventIds()).toEqual([pairEvent, singleEvent, idle.eventId].toSorted());

  // Clean-up deletes one of the pair; the single one is deleted manually.
  await database.query(
    "UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = clock_timestamp() - interval '8 days' WHERE id = $1",
    [pair[0]],
  );
  await database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [single]);
  expect(await cleaner.runOnce()).toMatchObject({ deleted: { succeeded: 1 }, events: 0 });
  await later('29 days 23 hours 59 minutes');
  expect(await cleaner.runOnce()).toMatchObject({ events: 0 });
  await later('1 minute');
  expect(await cleaner.runOnce()).toMatchObject({ events: 1 });
  expect(await eventIds()).toEqual([pairEvent, idle.eventId].toSorted());

  // When the second of the pair is deleted, the 30 days start again.
  await database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [pair[1]]);
  await database.query("INSERT INTO deliveries.delivery_removals VALUES ($1, clock_timestamp() - interval '31 days')", [
    pairEvent,
  ]);
  expect(await cleaner.runOnce()).toMatchObject({ events: 0 });
  await later('30 days');
  expect(await cleaner.runOnce()).toMatchObject({ events: 1 });
  expect(await countOf(database, 'delivery_removals')).toBe(0);

  await database.query("UPDATE deliveries.events SET occurred_at = clock_timestamp() - interval '29 days 23 hours'");
  expect(await cleaner.runOnce()).toMatchObject({ events: 0 });
  await database.query("UPDATE deliveries.events SET occurred_at = clock_timestamp() - interval '30 days'");
  expect(await cleaner.runOnce()).toMatchObject({ events: 1 });
  expect(await eventIds()).toEqual([]);
});

it('deletes an event whose only delivery turned out to be a duplicate at the commit', async () => {
  const { cleaner, recorder } = app();
  const drafts = [{ destination: 'ada', payload: {}, dedupeKey: 'once' }];
  jest.spyOn(channel.type.prototype, 'deliveries').mockReturnValue(drafts);
  await recorder.transaction((tx) => recorder.record(tx, { type: 'first' }));
  await recorder.transaction((tx) => recorder.record(tx, { type: 'second' }));
  await database.query("UPDATE deliveries.delivery_removals SET removed_at = removed_at - interval '31 days'");
  expect(await cleaner.runOnce()).toMatchObject({ events: 1 });
  expect(await database.query('SELECT type FROM deliveries.events')).toEqual([{ type: 'first' }]);
});

it('keeps the audit trail for 400 days', async () => {
  const { cleaner, operations } = app();
  const [id] = await enqueue(app(), channel, [{}]);
  await operations.cancel(id!, { actor: 'ops' });
  await database.query("UPDATE deliveries.deliveries SET settled_at = settled_at - interval '31 days'");
  const audit =
    "UPDATE deliveries.events SET occurred_at = clock_timestamp() - interval '399 days 23 hours' WHERE delivery_id = $1";
  await database.query(audit, [id]);
  expect(await cleaner.runOnce()).toMatchObject({ deleted: { cancelled: 1 }, auditEvents: 0 });
  expect(await countOf(database, 'events', "type = 'delivery_cancelled'")).toBe(1);
  await database.query(
    "UPDATE deliveries.events SET occurred_at = occurred_at - interval '1 hour' WHERE delivery_id = $1",
    [id],
  );
  expect(await cleaner.runOnce()).toMatchObject({ auditEvents: 1 });
  expect(await countOf(database, 'events', "type = 'delivery_cancelled'")).toBe(0);
});

describe('rows of ordering keys', () => {
  /** Moves everything recorded under a key into the past. */
  const ago = async (interval: string, key: string): Promise<void> => {
    const earlier = `extract(epoch FROM interval '${interval}')::bigint * 1000000`;
    await database.query(
      `UPDATE deliveries.delivery_orderings
          SET last_recorded_at = last_recorded_at - interval '${interval}', last_ordinal = last_ordinal - ${earlier}
        WHERE ordering_key = $1`,
      [key],
    );
    await database.query(`UPDATE deliveries.deliveries SET ordinal = ordinal - ${earlier} WHERE ordering_key = $1`, [
      key,
    ]);
  };
  const keys = async (): Promise<string[]> =>
    (
      await database.query<{ ordering_key: string }>(
        'SELECT ordering_key FROM deliveries.delivery_orderings ORDER BY ordering_key',
      )
    ).map(({ ordering_key }) => ordering_key);
  const succeed = (key: string): Promise<unknown> =>
    database.query(
      "UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = clock_timestamp() WHERE ordering_key = $1",
      [key],
    );

  it('are deleted when no delivery needs them, and a reused key never gets the same ordinal again', async () => {
    const { cleaner } = app();
    for (const key of ['done', 'waiting', 'recent', 'ahead']) {
      await enqueue(app(), channel, [{}, {}, {}], { orderingKey: key });
    }
    await succeed('done');
    await succeed('recent');
    await succeed('ahead');
    await ago('2 days', 'done');
    await ago('2 days', 'waiting');
    await ago('2 days', 'ahead');
    // Simulates a clock that was set back: ordinals that start at the clock's time would be given out twice.
    await database.query(
      "UPDATE deliveries.delivery_orderings SET last_ordinal = last_ordinal + 3 * 86400 * 1000000::bigint WHERE ordering_key = 'ahead'",
    );
    expect(await cleaner.runOnce()).toEqual({ ...nothing, orderings: 1 });
    expect(await keys()).toEqual(['ahead', 'recent', 'waiting']);

    const [again] = await enqueue(app(), channel, [{}], { orderingKey: 'done' });
    const rows = await database.query<{ id: string }>(
      "SELECT id FROM deliveries.deliveries WHERE ordering_key = 'done' ORDER BY ordinal DESC",
    );
    expect(rows).toHaveLength(4);
    expect(rows[0]).toEqual({ id: again });
  });

  it('are skipped while a transaction that records with the key is open', async () => {
    const { cleaner, dataSource, recorder } = app();
    await enqueue(app(), channel, [{}], { orderingKey: 'k' });
    await succeed('k');
    await ago('2 days', 'k');
    await dataSource.transaction(async (tx) => {
      await recorder.enqueue(tx, channel.type, { destination: 'x', payload: {}, orderingKey: 'k' });
      expect(await cleaner.runOnce()).toEqual(nothing);
    });
    await ago('2 days', 'k');
    expect(await cleaner.runOnce()).toEqual(nothing);
    expect(await keys()).toEqual(['k']);
  });

  it('can be deleted while a recorder waits for them, which then starts a new sequence', async () => {
    const { cleaner } = app();
    const [old] = await enqueue(app(), channel, [{}], { orderingKey: 'k' });
    await succeed('k');
    await ago('2 days', 'k');
    await database.query(`
      CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_advisory_xact_lock(42); RETURN OLD; END $$;
      CREATE TRIGGER hold BEFORE DELETE ON deliveries.delivery_orderings FOR EACH ROW EXECUTE FUNCTION hold()`);
    fixture.onCleanup(() => database.query('SELECT pg_advisory_unlock_all(); DROP FUNCTION hold CASCADE'));
    await database.query('SELECT pg_advisory_lock(42)');
    const waiters = async (event: string): Promise<number> =>
      (
        await database.query(
          'SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = $1 AND wait_event = $2',
          ['Lock', event],
        )
      ).length;
    const cleaning = cleaner.runOnce();
    await until('clean-up waits, with the row locked', async () => (await waiters('advisory')) === 1);
    const recording = enqueueOne(app(), channel, {}, { orderingKey: 'k' });
    await until('the recorder waits for clean-up', async () => (await waiters('transactionid')) === 1);
    await database.query('SELECT pg_advisory_unlock(42)');
    expect(await cleaning).toEqual({ ...nothing, orderings: 1 });
    const fresh = await recording;
    const rows = await database.query('SELECT id FROM deliveries.deliveries ORDER BY ordinal');
    expect(rows).toEqual([{ id: old }, { id: fresh }]);
    expect(await keys()).toEqual(['k']);
  });
});

describe('as a scheduled provider', () => {
  it('runs at its interval, registered by name, also in a process without workers', async () => {
    const own = await start([mail()], { cleanUpInterval: '1s' });
    const { module } = own;
    await insertRows(database, { count: 3, settledAgo: days(8) });
    expect(module.get(SchedulerRegistry).getIntervals()).toContain('deliveries:deliveries:clean-up');
    await until('they are gone', async () => (await countOf(database, 'deliveries')) === 0);
    await own.close();
    expect(module.get(SchedulerRegistry).getIntervals()).toEqual([]);
  });

  it('runs soon after startup, for processes that live shorter than the interval', async () => {
    await insertRows(database, { count: 3, settledAgo: days(8) });
    const module = await compileDeliveriesApp(database.url, [mail().type], { run: [], cleanUpInterval: '10m' });
    // Only now: NestJS needs random ids to build the application.
    jest.spyOn(Math, 'random').mockReturnValue(0);
    try {
      await module.init();
      await until('it has cleaned up', () => module.get(DeliveryCleaner).totals.deleted.succeeded === 3);
    } finally {
      jest.restoreAllMocks();
      await module.close();
    }
    expect(await countOf(database, 'deliveries')).toBe(0);
  });

  it('is not scheduled if `cleanUpInterval` is false', () => {
    expect(app().module.get(SchedulerRegistry).getIntervals()).not.toContain('deliveries:deliveries:clean-up');
  });

  it('runs in one process at a time, and reports if another one was running', async () => {
    const { cleaner } = app();
    await insertRows(database, { count: 3, settledAgo: days(8) });
    const other = new Client({ connectionString: database.url });
    await other.connect();
    fixture.onCleanup(() => other.end());
    await other.query(
      "BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('nest-deliveries clean-up of deliveries', 0))",
    );
    expect(await cleaner.runOnce()).toEqual({ ...nothing, complete: false });
    await other.end();
    expect(await cleaner.runOnce()).toMatchObject({ deleted: { succeeded: 3 }, complete: true });
  });

  it('stops between two batches, and reports what it has deleted', async () => {
    const own = await start([mail()]);
    const { cleaner } = own;
    await insertRows(database, { count: 5_000, settledAgo: days(8) });
    const running = cleaner.runOnce();
    await until('the first batch is gone', async () => (await countOf(database, 'deliveries')) < 5_000);
    await own.close();
    const { deleted, complete } = await running;
    expect(complete).toBe(false);
    expect(deleted.succeeded % 1_000).toBe(0);
    expect(deleted.succeeded).toBeGreaterThan(0);
    expect(await countOf(database, 'deliveries')).toBe(5_000 - deleted.succeeded);
  });

  it('doesn’t delay shutdown with a blocked batch, which is rolled back', async () => {
    const own = await start([mail()], { shutdownGrace: 200 });
    const { cleaner } = own;
    await insertRows(database, { count: 10, settledAgo: days(8) });
    const locker = new Client({ connectionString: database.url });
    await locker.connect();
    fixture.onCleanup(() => locker.end());
    await locker.query('BEGIN; LOCK TABLE deliveries.delivery_removals IN SHARE MODE');
    const running = cleaner.runOnce().then(
      () => 'ended',
      () => 'cut off',
    );
    await until('the batch waits', async () => {
      const rows = await database.query(
        "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
      );
      return rows.length > 0;
    });
    expect((await withWait(() => own.close())).waited).toBeLessThan(10_000);
    expect(await running).toBe('cut off');
    await locker.end();
    expect(await countOf(database, 'deliveries')).toBe(10);
  });
});
