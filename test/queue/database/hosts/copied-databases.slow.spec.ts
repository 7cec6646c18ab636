import { DeliveriesHealthIndicator, DeliveryWorkers, Obstacles } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { captureLog } from '../../../support/captured-log';
import { enqueue } from '../../../support/channels/enqueue';
import { lineTo } from '../../../support/database/proxy';
import { until } from '../../../support/until';
import { countByStatus } from '../../../support/database/rows';
import { scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import { startDeliveriesApp, type DeliveriesApp, type TestOptions } from '../../../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';

let databases: TestDatabase[] = [];
let apps: DeliveriesApp[] = [];
let mail: ScriptedChannel;

beforeEach(() => {
  mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
});

afterEach(async () => {
  await closeAll();
  await Promise.all(databases.map((database) => database.drop()));
  databases = [];
});

async function closeAll(): Promise<void> {
  await Promise.all(apps.map((app) => app.close()));
  apps = [];
}

async function make(options: Parameters<typeof createTestDatabase>[0] = {}): Promise<TestDatabase> {
  const database = await createTestDatabase(options);
  databases.push(database);
  return database;
}

async function start(database: TestDatabase, options: TestOptions = {}): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(database.url, [mail.type], { listen: false, ...options });
  apps.push(app);
  return app;
}

/** A database with sent deliveries and a pending one, and no open connections. */
async function original(): Promise<TestDatabase> {
  const database = await make();
  await start(database);
  await closeAll();
  const recorder = await start(database, { workers: 0 });
  await enqueue(recorder, mail, [{}]);
  await closeAll();
  return database;
}

/** An {@link original} that tests only copy. */
let toCopy: TestDatabase;

beforeAll(async () => {
  mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  toCopy = await original();
  databases = [];
});
afterAll(() => toCopy.drop());

const pausesOf = async (app: DeliveriesApp): Promise<unknown[]> =>
  (await app.operations.pauses()).map(({ channel, reason }) => [channel, reason]);
const copied = [['*', 'copied_database']];
const untilSent = (database: TestDatabase): Promise<unknown> =>
  until('it is sent', async () => (await countByStatus(database))['succeeded'] === 1);

test('a copy of a database sends nothing until it is resumed, and logs that', async () => {
  const copy = await make({ copyOf: toCopy });
  const [app, other] = await Promise.all([start(copy), start(copy)]);
  const lines = captureLog();
  expect(await pausesOf(app)).toEqual(copied);
  const sentence =
    /^Nothing is sent: this database is a copy, such as a restored dump\. .* "npx nest-deliveries resume --all"\.$/;
  await until('both processes log it', () => lines.filter((line) => sentence.test(line)).length === 2);
  expect((await app.module.get(DeliveriesHealthIndicator).readiness()).deliveries).toMatchObject({
    status: 'degraded',
    degraded: [expect.stringMatching(sentence)],
  });
  await app.workers.sendDue();
  expect(mail.calls).toEqual([]);

  await other.operations.resume({ channel: '*' }, { actor: 'ada' });
  await untilSent(copy);
  await until('it is over', () => apps.every(({ module }) => module.get(Obstacles).current.length === 0));
  await closeAll();
  expect(await pausesOf(await start(copy))).toEqual([]);
});

test('the original database continues after each restart', async () => {
  const database = await original();
  const app = await start(database);
  expect(await pausesOf(app)).toEqual([]);
  await untilSent(database);
});

test('a copy of a template sends if the template never had a delivery, even if workers ran on it', async () => {
  const template = await make();
  await start(template);
  await closeAll();
  const copy = await make({ copyOf: template });
  const app = await start(copy);
  expect(await pausesOf(app)).toEqual([]);
  await enqueue(app, mail, [{}]);
  await until('it is sent', () => mail.calls.length === 1);
  await closeAll();
  expect(await pausesOf(await start(await make({ copyOf: copy })))).toEqual(copied);
});

test('a database whose tables were recreated by a restore is a copy, even if the role can’t read the server’s identity', async () => {
  const database = await make();
  await database.query('REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC');
  const [{ role }] = (await database.query(`SELECT 'restricted_' || substr(md5(random()::text), 1, 8) AS role`)) as [
    { role: string },
  ];
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'of the test'`);
  try {
    await database.query(`GRANT USAGE ON SCHEMA deliveries TO ${role}`);
    await database.query(`GRANT ALL ON ALL TABLES IN SCHEMA deliveries TO ${role}`);
    const connection = { user: role, password: 'of the test' };
    const app = await start(database, { connection });
    expect(await pausesOf(app)).toEqual([]);
    await enqueue(app, mail, [{}]);
    await closeAll();
    // As `pg_restore --clean` does it.
    await database.query('ALTER TABLE deliveries.database_identity RENAME TO before');
    await database.query('CREATE TABLE deliveries.database_identity (LIKE deliveries.before INCLUDING ALL)');
    await database.query('INSERT INTO deliveries.database_identity SELECT * FROM deliveries.before');
    await database.query(`GRANT ALL ON deliveries.database_identity TO ${role}`);
    expect(await pausesOf(await start(database, { connection }))).toEqual(copied);
  } finally {
    await closeAll();
    await database.query(`DROP OWNED BY ${role}`);
    await database.query(`DROP ROLE ${role}`);
  }
});

test('a copy on another server is recognized, even if the connection is lost during the check', async () => {
  const database = await original();
  await database.query(`UPDATE deliveries.database_identity SET system_identifier = '1'`);
  const line = await lineTo(database.url);
  try {
    const asked = line.freezeReplyTo('pg_control_system');
    const starting = start(database, { connection: line.connection });
    await asked;
    line.cut();
    line.thaw();
    const app = await starting;
    await until('it is paused', async () => (await pausesOf(app)).length > 0);
    expect(await pausesOf(app)).toEqual(copied);
    expect(mail.calls).toEqual([]);
  } finally {
    await closeAll();
    await line.close();
  }
});

test('sendDue() also waits in a copy', async () => {
  const copy = await make({ copyOf: toCopy });
  const app = await start(copy, { workers: 0 });
  expect(await app.module.get(DeliveryWorkers).sendDue()).toBeUndefined();
  expect(await pausesOf(app)).toEqual(copied);
});

test('the option paused pauses at each startup', async () => {
  const database = await make();
  const app = await start(database, { paused: true });
  await enqueue(app, mail, [{}]);
  expect(await pausesOf(app)).toEqual([['*', 'paused_at_start']]);
  await app.operations.resume({ channel: '*' }, { actor: 'ada' });
  await untilSent(database);
  await closeAll();
  expect(await pausesOf(await start(database, { paused: true }))).toEqual([['*', 'paused_at_start']]);
});

test('tests can send from a copy of their template', async () => {
  const copy = await make({ copyOf: toCopy });
  const app = await start(copy, { imports: [DeliveriesTestingModule] });
  expect(await app.module.get(DeliveriesTester).drain()).toHaveLength(1);
  await closeAll();
  const other = await make({ copyOf: toCopy });
  await start(other, { imports: [DeliveriesTestingModule.withWorkers()] });
  await untilSent(other);
});
