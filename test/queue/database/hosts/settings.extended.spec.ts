/* oxlint-disable jest/expect-expect -- `expectWorking` has the assertions */
import { DeliveriesHealthIndicator, DeliveryRecorder, failed, Obstacles, succeeded } from 'nest-deliveries';
import { Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { enqueueOne } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { poolerLineTo } from '../pooler/pooler-line';
import { compileDeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { createTestDatabase, databaseUrl, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { startTestReceiver } from '../../../support/receiver';
import { newKeyring, oneEventType } from '../../../support/webhooks/webhooks-app';
import { firstInCi } from '../../../support/long-run';

let closing: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closing.toReversed()) await close();
  closing = [];
});

async function databaseWith(settings: readonly string[], options = {}): Promise<TestDatabase> {
  const database = await createTestDatabase(options);
  closing.push(() => database.drop());
  for (const setting of settings) await database.query(`ALTER DATABASE ${database.name} SET ${setting}`);
  return database;
}

const deadline = new Date('2055-02-03T04:05:06.789Z');
const notBefore = new Date('2055-01-02T23:30:00.123Z');
const text = String.raw`Grüße 😀 'a' "b" \n \\ NULL {,}`;

/** Records, publishes, sends and reads, and checks every value that comes back. */
async function expectWorking(url: string, options = {}): Promise<void> {
  const began = Date.now();
  const isRecent = (time: Date | string | null | undefined): boolean =>
    +new Date(time!) > began - 1_000 && +new Date(time!) <= Date.now() + 1;
  const mail = scriptedChannel({ name: 'mail', maxAge: '3650d' });
  const seen: unknown[] = [];
  mail.on(text, (delivery) => {
    seen.push([delivery.deadline, delivery.recipient, isRecent(delivery.createdAt)]);
    return succeeded();
  });
  mail.on('bad', () => failed('rejected'));
  const imports = [
    WebhooksModule.forRoot({ keyring: newKeyring(), eventTypes: oneEventType, http: { testMode: true } }),
  ];
  const app = await startDeliveriesApp(url, [mail.type], {
    imports,
    logAttempts: 'none',
    sendTimeout: '10s',
    lease: '20s',
    ...options,
  });
  const receiver = await startTestReceiver();
  closing.push(
    () => receiver.close(),
    () => app.close(),
  );
  const { operations } = app;

  const places = [{}, { lane: 'NULL', tenant: 'NULL' }, { orderingKey: text }, { dedupeKey: text }];
  for (const place of places) {
    await enqueueOne(app, mail, { script: text }, { deadline, recipient: { text }, ...place });
  }
  const later = await enqueueOne(app, mail, {}, { notBefore, deadline });
  const bad = await enqueueOne(app, mail, { script: 'bad' });
  const webhooks = app.module.get<Webhooks<typeof oneEventType>>(Webhooks);
  const own = webhooks.of('acme');
  await own.create({ url: receiver.url, description: text });
  const client = new Client(url);
  await client.connect();
  closing.push(() => client.end());
  const message = { tenant: 'acme', type: 'sale', data: { text }, key: 'sale-1' } as const;
  await client.query('BEGIN');
  const { id } = await webhooks.publish(client, message);
  await client.query('COMMIT');
  expect(await app.module.get(DeliveryRecorder).transaction((tx) => webhooks.publish(tx, message))).toMatchObject({
    id,
    duplicate: true,
  });

  await until('all have ended', async () => (await operations.count({ status: 'pending' })).count === 1);
  expect(seen).toEqual(places.map(() => [deadline, { text }, true]));
  const bodies = receiver.arrivals.map(({ body }) => JSON.parse(body.toString()));
  expect(bodies.map(({ data, timestamp }) => [data, isRecent(timestamp)])).toEqual([[{ text }, true]]);
  const detail = await own.message(id!);
  expect(JSON.parse(detail.body!)).toEqual(bodies[0]);
  expect((await own.endpoints()).items).toMatchObject([{ description: text }]);

  expect(await operations.show(later)).toMatchObject({ dueAt: notBefore, deadline });
  const { deliveries } = await operations.list({ channel: 'mail' });
  expect(deliveries.map(({ status, createdAt }) => `${status} ${isRecent(createdAt)}`).toSorted()).toEqual([
    'failed true',
    'pending true',
    ...places.map(() => 'succeeded true'),
  ]);
  expect(await operations.search(bad)).toMatchObject([{ kind: 'delivery', id: bad }]);
  expect(await operations.pause({ channel: 'mail' }, { actor: text, until: deadline })).toMatchObject({
    actor: text,
    until: deadline,
  });
  const { buckets } = await operations.chart();
  expect(Math.abs(+buckets.at(-1)!.from - Date.now())).toBeLessThan(3_600_000);
  expect((await operations.channelStates()).find(({ channel }) => channel === 'mail')).toMatchObject({ failed: 1 });
  expect((await operations.situation()).severity).not.toBe('ok');
}

const harmless = [
  "DateStyle = 'SQL, DMY'",
  "DateStyle = 'German'",
  "IntervalStyle = 'sql_standard'",
  "TimeZone = 'Asia/Kathmandu'",
  'extra_float_digits = -2',
  "bytea_output = 'escape'",
  "client_encoding = 'LATIN1'",
  'standard_conforming_strings = off',
  'array_nulls = off',
  'transform_null_equals = on',
  'quote_all_identifiers = on',
  "search_path = ''",
  "xmloption = 'document'",
  "default_transaction_isolation = 'repeatable read'",
  'enable_nestloop = off',
];

test('the defaults give the expected results', async () => {
  await expectWorking((await databaseWith([])).url);
});

// The next test has the others. Its second DateStyle replaces the first.
test.each(firstInCi(harmless))('%s changes nothing', async (setting) => {
  await expectWorking((await databaseWith([setting])).url);
});

test('all of them together change nothing, also in migrations and behind a pooler', async () => {
  const line = await poolerLineTo((await databaseWith(harmless, { empty: true })).url, 'refuses with XX000');
  closing.push(() => line.close());
  await expectWorking(line.url, { migrate: true });
});

test('timeouts of a role end no idle connection of the module, and none applies to the workers', async () => {
  const database = await createTestDatabase();
  const role = `hasty_${database.name}`;
  closing.push(
    () => database.drop(),
    () => database.query(`DROP ROLE ${role}`),
  );
  await database.query(`CREATE ROLE ${role} LOGIN SUPERUSER PASSWORD 'of the test'`);
  const timeouts = await database.query<{ name: string }>(`SELECT name FROM pg_settings WHERE name IN
    ('statement_timeout', 'lock_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout')`);
  for (const { name } of timeouts) await database.query(`ALTER ROLE ${role} SET ${name} = '1h'`);
  const queries = jest.spyOn(Client.prototype, 'query');
  closing.push(() => queries.mockRestore());
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  const app = await startDeliveriesApp(database.url, [mail.type], {
    connection: { user: role, password: 'of the test' },
    pollInterval: '1h',
    wakeUps: true,
  });
  closing.push(() => app.close());
  const health = app.module.get(DeliveriesHealthIndicator);
  await until('it listens', async () => (await health.readiness()).deliveries['listen'] === 'listening');
  await enqueueOne(app, mail, {});
  app.workers.wake();
  await until('it is sent', () => app.tally.of('mail').succeeded === 1);

  const keptByConnection: Record<string, string[]> = {};
  for (const client of new Set<Client>(queries.mock.contexts.filter(({ user }) => user === role))) {
    const shown = await client.query('SHOW application_name');
    const ofRole = await client.query<{ name: string }>("SELECT name FROM pg_settings WHERE source = 'user'");
    (keptByConnection[shown.rows[0].application_name] ??= []).push(...ofRole.rows.map(({ name }) => name));
  }
  expect(keptByConnection).toMatchObject({
    'nest-deliveries': [],
    'nest-deliveries listen': expect.any(Array),
    'nest-deliveries health': expect.any(Array),
  });
  expect(Object.values(keptByConnection).flat()).not.toContain('idle_session_timeout');
});

test.each([
  ['session_replication_role', 'replica'],
  ['extra_float_digits', '-3'],
])('%s = %s is refused at startup', async (name, value) => {
  const module = await compileDeliveriesApp((await databaseWith([`${name} = ${value}`])).url, []);
  closing.push(() => module.close().catch(() => undefined));
  await expect(module.init()).rejects.toThrow(new RegExp(`${name} is ${value}, .* RESET ${name}`));
});

test('a read-only database is named at startup', async () => {
  const { url } = await databaseWith(['default_transaction_read_only = on']);
  const app = await startDeliveriesApp(url, [scriptedChannel({ name: 'mail', maxAge: '1d' }).type]);
  closing.push(() => app.close());
  expect(app.module.get(Obstacles).current).toMatchObject([
    { action: expect.stringContaining('default_transaction_read_only') },
  ]);
});

test.each(['LATIN1', 'SQL_ASCII'])(
  'the encoding %s is named at startup, and what it can store is sent',
  async (encoding) => {
    const admin = await databaseWith([]);
    const name = `${admin.name}_other`;
    await admin.query(`CREATE DATABASE ${name} TEMPLATE template0 ENCODING '${encoding}' LOCALE 'C'`);
    closing.push(() => admin.query(`DROP DATABASE ${name} WITH (FORCE)`));
    const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
    const app = await startDeliveriesApp(databaseUrl(admin.url, name), [mail.type], { migrate: true });
    closing.push(() => app.close());
    expect(app.module.get(Obstacles).current).toMatchObject([
      { problem: expect.stringContaining(`is ${encoding}, not UTF8`) },
    ]);
    await enqueueOne(app, mail, { script: 'Grüße' });
    await until('it is sent', () => mail.calls[0]?.payload.script === 'Grüße');
  },
);
