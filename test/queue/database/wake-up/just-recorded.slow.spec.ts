import { DeliveryWorkers, type DeliveryChannelOptions, postponed, retry, succeeded } from 'nest-deliveries';
import { Client } from 'pg';
import { WakeUps } from '../../../../libs/queue/src';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { type ScriptedChannel, scriptedChannel } from '../../../support/channels/scripted-channel';
import { handlerOf, orderPaid, useHandlers } from '../../../support/handlers/handlers';
import type { DeliveriesApp, TestOptions } from '../../../support/deliveries-app';
import { record } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { buffersOf, watchStatements } from '../../../support/database/statements';

const fixture = useHandlers();
const noPolls: TestOptions = { pollInterval: '1h', wakeUps: true, listen: false, runsOperations: false };

afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.database.query('DELETE FROM deliveries.delivery_pauses');
});

const mail = (options: Partial<DeliveryChannelOptions> = {}) =>
  scriptedChannel({ name: 'mail', maxAge: '1d', sendTimeout: '60s', lease: '90s', ...options });

const workersOf = (app: DeliveriesApp): any[] => [...app.module.get(DeliveryWorkers)['workers'].forChannel()];
const isIdle = (...apps: DeliveriesApp[]) => apps.flatMap(workersOf).every((worker) => worker.isIdle);

async function startIdle(providers: unknown[], options: TestOptions = {}) {
  const app = await fixture.start(providers, { ...noPolls, ...options });
  await until('it listens', () => !options.listen || app.module.get(WakeUps).state === 'listening');
  await until('its first scans have ended', () => isIdle(app));
  return app;
}

/** Commits a delivery, and waits until a claim has looked at it. */
async function commit(app: DeliveriesApp, channel: ScriptedChannel, ...rest: [object, object?]) {
  const wakeUps = jest.spyOn(app.module.get(WakeUps), 'committed').mockClear();
  const id = await enqueueOne(app, channel, ...rest);
  await until(
    'it was claimed or left',
    () => wakeUps.mock.calls.length > 0 && workersOf(app).every((w) => !w.claiming),
  );
  return id;
}

const sent = (channel: ScriptedChannel) => channel.calls.map(({ id }) => id);

describe.each([
  ['without a lane', {}],
  ['with a lane', { lane: 'a', tenant: 't' }],
  ['with an ordering key', { lane: 'a', orderingKey: 'k' }],
])('a delivery %s that was just recorded', (_, place) => {
  it('is claimed with one statement, and without a scan', async () => {
    const channel = mail();
    const app = await startIdle([channel.type]);
    const statements = watchStatements();
    const id = await commit(app, channel, {}, place);
    expect([sent(channel), statements.claims().length, statements.scans()]).toEqual([[id], 1, []]);
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });

  it('waits while its channel is paused, and in a copy of the database', async () => {
    const channel = mail();
    const app = await startIdle([channel.type]);
    await app.operations.pause({ channel: 'mail' }, { actor: 'ada' });
    await commit(app, channel, {}, place);
    expect(sent(channel)).toEqual([]);
    await app.operations.resume({ channel: 'mail' }, { actor: 'ada' });
    await fixture.ended();
    await until('it is idle', () => isIdle(app));

    const move = (by: number) =>
      fixture.database.query(
        `UPDATE deliveries.database_identity SET database_oid = (database_oid::bigint + ${by})::oid`,
      );
    await move(1);
    try {
      await commit(app, channel, {}, place);
      expect(sent(channel)).toHaveLength(1);
    } finally {
      await move(-1);
    }
  });

  it('reads less than 100 buffers after 20,000 others were sent during a backup', async () => {
    const channel = mail();
    const app = await startIdle([channel.type]);
    const backup = fixture.keep({
      client: new Client(fixture.database.url),
      close: (): Promise<void> => backup.client.end(),
    });
    await backup.client.connect();
    await backup.client.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await fixture.database.query(
      `INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, lane, tenant, ordering_key, ordinal, due_at, created_at)
       SELECT gen_random_uuid(), gen_random_uuid(), 'mail', 'test', '{}', coalesce($1::jsonb->>'lane', ''), coalesce($1::jsonb->>'tenant', ''),
              ($1::jsonb->>'orderingKey') || n, CASE WHEN $1::jsonb ? 'orderingKey' THEN 1 END, now(), now()
         FROM generate_series(1, 20000) n`,
      [JSON.stringify(place)],
    );
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = now(), attempts = 1`,
    );
    const buffers: number[] = [];
    watchStatements(async (database, name, text, values) => {
      if (/^deliveries_(claim|heads)/.test(name)) buffers.push(await buffersOf(database, text, values));
    });
    const id = await commit(app, channel, {}, place);
    expect(sent(channel)).toEqual([id]);
    expect(Math.max(...buffers)).toBeLessThan(100);
  });
});

describe.each([{ lane: 'a' }, { lane: 'a', orderingKey: 'k' }])('a new delivery at %j', (place) => {
  const elsewhere = { ...place, lane: 'b', ...('orderingKey' in place && { orderingKey: 'other' }) };

  it('waits while its lane is paused', async () => {
    const channel = mail();
    const app = await startIdle([channel.type]);
    await app.operations.pause({ channel: 'mail', lane: 'a' }, { actor: 'ada' });
    await commit(app, channel, {}, place);
    const other = await commit(app, channel, {}, elsewhere);
    expect(sent(channel)).toEqual([other]);
  });

  it('waits while another process holds its lane', async () => {
    const [channel, theirs] = [mail(), mail()];
    const [app, second] = [await startIdle([channel.type]), await startIdle([theirs.type])];
    theirs.on('later', () => postponed('1h'));
    await commit(second, theirs, { script: 'later' }, { lane: 'a' });
    await until(
      'it is held',
      async () => (await fixture.database.query('SELECT FROM deliveries.delivery_lanes')).length,
    );
    await commit(app, channel, {}, place);
    const other = await commit(app, channel, {}, elsewhere);
    expect(sent(channel)).toEqual([other]);
  });
});

it('a new delivery never passes an earlier one of its key', async () => {
  const channel = mail();
  const app = await startIdle([channel.type]);
  const held = gate();
  channel.on('gated', () => held.passed.then(() => retry('busy', { retryAfter: 3_600_000 })));
  const first = await commit(app, channel, { script: 'gated' }, { orderingKey: 'k' });
  await commit(app, channel, {}, { orderingKey: 'k' });
  held.open();
  await until('it waits for its retry', async () => (await fixture.deliveries())[0]!.error);
  await commit(app, channel, {}, { orderingKey: 'k' });
  expect(sent(channel)).toEqual([first]);
});

it('a tenant gets no more than its share, although its deliveries come one by one', async () => {
  const channel = mail({ workers: 1, concurrency: 8 });
  const app = await startIdle([channel.type]);
  const held = gate();
  channel.on('gated', () => held.passed.then(succeeded));
  const statements = watchStatements();
  try {
    for (const lane of ['a', 'b']) await commit(app, channel, { script: 'gated' }, { lane, tenant: 'large' });
    await commit(app, channel, { script: 'gated' }, { lane: 'c', tenant: 'small' });
    expect(statements.scans()).toEqual([]);
    for (let n = 0; n < 8; n += 1) await commit(app, channel, { script: 'gated' }, { lane: 'a', tenant: 'large' });
    // Half of the slots for the large tenant, and one for the small one.
    expect(channel.inFlight().length).toBeLessThanOrEqual(4 + 1);
    const quick = await commit(app, channel, {}, { lane: 'd', tenant: 'third' });
    expect(sent(channel)).toContain(quick);
  } finally {
    held.open();
  }
  expect(await fixture.ended()).toHaveLength(12);
});

it('a handler runs no more often at once than its concurrency', async () => {
  const held = gate();
  const running = { limited: 0, other: 0 };
  const counted = (name: keyof typeof running) => () => ((running[name] += 1), held.passed);
  const app = await startIdle([
    handlerOf(orderPaid, { name: 'limited', concurrency: 1, sendTimeout: '1m' }, counted('limited')),
    handlerOf(orderPaid, { name: 'other', sendTimeout: '1m' }, counted('other')),
  ]);
  try {
    for (let n = 1; n <= 3; n += 1) {
      await record(app, orderPaid({ orderId: String(n) }));
      await until('the other handler runs', () => running.other === n && workersOf(app).every((w) => !w.claiming));
    }
    expect(running.limited).toBe(1);
  } finally {
    held.open();
  }
  expect(await fixture.ended()).toHaveLength(6);
});

it('a scan finds the deliveries of an event that were due earlier than it was told, and those of many events', async () => {
  const channel = mail({ workers: 1, concurrency: 2 });
  const app = await startIdle([channel.type]);
  const draft = { destination: 'test', payload: {} };
  const overdue = { ...draft, notBefore: new Date(0) };
  await app.recorder.transaction((tx) => app.recorder.enqueue(tx, channel.type, [draft, overdue, overdue]));
  expect(await fixture.ended()).toHaveLength(3);
  await app.recorder.transaction(async (tx) => {
    for (let n = 0; n < 51; n += 1) await app.recorder.enqueue(tx, channel.type, draft);
  });
  expect(await fixture.ended()).toHaveLength(54);
});

describe('a connection of pg', () => {
  async function withClient(work: (client: Client, add: () => Promise<string>) => Promise<void>) {
    const channel = mail();
    const app = await startIdle([channel.type]);
    const client = new Client(fixture.database.url);
    await client.connect();
    fixture.keep({ close: () => client.end() });
    const statements = watchStatements();
    const wakeUps = jest.spyOn(app.module.get(WakeUps), 'committed');
    const listeners = () => (client as any).connection.listenerCount('readyForQuery');
    const before = listeners();
    await work(
      client,
      async () => (await app.recorder.enqueue(client, channel.type, { destination: 'test', payload: {} })).id,
    );
    await fixture.ended();
    expect(listeners()).toBe(before);
    expect(statements.all.filter(({ name }) => name.includes('xact_status'))).toEqual([]);
    return { sent: sent(channel), wakeUps: wakeUps.mock.calls.length };
  }

  it('reports its commit without a question to PostgreSQL, also after a savepoint was rolled back', async () => {
    let kept!: string;
    const result = await withClient(async (client, add) => {
      await client.query('BEGIN');
      kept = await add();
      await client.query('SAVEPOINT a');
      await add();
      await client.query('ROLLBACK TO a');
      await client.query('COMMIT; BEGIN');
      await client.query('ROLLBACK');
    });
    expect(result).toEqual({ sent: [kept], wakeUps: 1 });
  });

  it('wakes no worker after a rollback, or after the commit of an aborted transaction', async () => {
    const result = await withClient(async (client, add) => {
      await client.query('BEGIN');
      await add();
      await client.query('ROLLBACK');
      await client.query('BEGIN');
      await add();
      await expect(client.query('SELECT 1 / 0')).rejects.toThrow('division by zero');
      await client.query('COMMIT');
      await client.query('BEGIN; COMMIT');
    });
    expect(result).toEqual({ sent: [], wakeUps: 0 });
  });
});

it('all channels of a process share one poll', async () => {
  const channels = ['a', 'b', 'c', 'd', 'e'].map((name) => mail({ name }));
  const statements = watchStatements();
  const app = await startIdle(
    channels.map(({ type }) => type),
    { pollInterval: 400, wakeUps: false },
  );
  const polls = () => statements.all.filter(({ name }) => name === 'deliveries_waiting');
  await until('it has polled with all of them', () =>
    polls().some(({ values }) => (values[0] as string[]).length === 5),
  );
  await enqueue(app, channels[3]!, [{}], { lane: 'a' });
  expect(await fixture.ended()).toHaveLength(1);
});
