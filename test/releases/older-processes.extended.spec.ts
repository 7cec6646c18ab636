// Processes of releases before the last one can't run on today's tables.
import { currentVersion, deliveriesMigrations, migrationScript } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import { useApp } from '../support/fixture';
import { runCommand } from '../support/operators/commands';
import { useRelease } from '../support/releases/release-process';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { copyOfRestored } from './support/fixture';
import { useNeighbours } from './support/neighbours';
import { describeSchema } from './support/schema';

const fixture = useApp({ empty: true });
const { database } = fixture;
const { connect, databaseAt } = useNeighbours();
const startInOld = useRelease('1.9.0');

const migrate = (...flags: string[]) => runCommand(['migrate', ...flags], database.url);
const version = async (of = database): Promise<number> =>
  (await of.query<{ max: number }>('SELECT max(version) FROM deliveries.schema_migrations'))[0]!.max;

function awaitReport(on: TestDatabase): Promise<unknown> {
  const live = 'SELECT FROM deliveries.delivery_processes WHERE stopped_at IS NULL';
  return until('it has reported', async () => (await on.query(live)).length > 0);
}

async function startOld() {
  const old = await startInOld('orders.hosted.ts', [database.url, 'crm']);
  fixture.onCleanup(old.stop);
  await awaitReport(database);
  return old;
}

async function migrateWithTypeOrm(): Promise<void> {
  const logger = new Proxy({} as never, { get: () => () => {} });
  const dataSource = new DataSource({
    type: 'postgres',
    url: database.url,
    migrations: deliveriesMigrations(),
    logger,
  });
  await dataSource.initialize();
  fixture.onCleanup(() => dataSource.destroy());
  await dataSource.runMigrations();
}

it('no way to migrate changes anything beside a process of 1.9.0, and each says what to do', async () => {
  const old = await startOld();
  const before = [await version(), await describeSchema(database)];
  const refusal = new RegExp(
    String.raw`before 2\.0\.0 are running: .+ on .+ \(pid ${old.pid}, release 1\.9\.0, counts as running until ` +
      String.raw`[\d:]{8} UTC\)\. Stop them, and migrate again\..*--ignore-old-processes`,
  );

  expect(await migrate()).toMatchObject({ code: 1, stderr: expect.stringMatching(refusal) });
  await expect(database.query((await migrate('--sql')).stdout)).rejects.toThrow(refusal);
  await expect(fixture.start([], { migrate: true })).rejects.toThrow(refusal);
  await expect(migrateWithTypeOrm()).rejects.toThrow(refusal);
  expect([await version(), await describeSchema(database)]).toEqual(before);

  await old.stop();
  expect(await migrate()).toMatchObject({ code: 0 });
  expect(await version()).toBe(currentVersion);
});

describe('a killed process', () => {
  let template: TestDatabase;
  let killed: TestDatabase;
  const migrateKilled = (...flags: string[]) => runCommand(['migrate', ...flags], killed.url);
  const migrateAfter = (change: string) =>
    killed.query(`UPDATE deliveries.delivery_processes SET ${change}`).then(() => migrateKilled());

  beforeAll(async () => {
    template = await createTestDatabase({ empty: true });
    const old = await startInOld('orders.hosted.ts', [template.url, 'crm']);
    await awaitReport(template);
    await old.stop();
  });
  beforeEach(async () => {
    killed = await copyOfRestored(template);
    // A kill leaves such a report.
    await killed.query(`UPDATE deliveries.delivery_processes SET stopped_at = NULL, live_until = now() + '3 min'`);
  });
  afterEach(() => killed.drop());
  afterAll(() => template.drop());

  it.each([
    ['with the flag', () => migrateKilled('--ignore-old-processes')],
    [
      'with the setting',
      () => killed.query(`SET deliveries.ignore_old_processes = on; ${migrationScript('deliveries')}`),
    ],
    ['when it has expired', () => migrateAfter('live_until = now()')],
    ['if its release only sorts lower as text', () => migrateAfter(`library_version = '10.0.0-rc.1'`)],
  ])('does not stop a migration %s', async (_, migrateAnyway) => {
    expect(await migrateKilled()).toMatchObject({ code: 1 });

    await migrateAnyway();

    expect(await version(killed)).toBe(currentVersion);
  });
});

it('doctor names a process of 1.9.0 that has started after the migration, and today’s processes still start', async () => {
  await migrate();
  const old = await startOld();

  expect(await runCommand(['doctor'], database.url)).toMatchObject({
    code: 1,
    stdout: expect.stringContaining(`(pid ${old.pid}, release 1.9.0`),
  });
  await fixture.start([], { migrate: true });
  await database.query(migrationScript('deliveries'));
});

it('a migration of tables whose processes may not report warns of the library’s other connections', async () => {
  const [byCommand, byScript] = [await databaseAt(21), await databaseAt(21)];
  const warningOf = async (url: string) =>
    expect.stringContaining(`other connections to this database (pid ${(await connect(url, 'nest-deliveries')).pid})`);
  const [ofCommand, ofScript] = [await warningOf(byCommand.url), await warningOf(byScript.url)];
  const client = await connect(byScript.url);
  const notices: unknown[] = [];
  client.on('notice', ({ message }) => notices.push(message));

  expect(await runCommand(['migrate'], byCommand.url)).toMatchObject({ code: 0, stdout: ofCommand });
  await client.query(migrationScript('deliveries'));
  expect(notices).toContainEqual(ofScript);
});

it('today’s code does not start on tables that need a later release', async () => {
  await migrate();
  await database.query(`INSERT INTO deliveries.schema_migrations (version, name) VALUES (${currentVersion + 1}, 'Later');
    CREATE OR REPLACE FUNCTION deliveries.oldest_release() RETURNS text LANGUAGE sql AS $$ SELECT '10.0.0' $$`);

  await expect(fixture.start([], { migrate: true })).rejects.toThrow(
    /Schema "deliveries" needs nest-deliveries 10\.0\.0 or later, but this is .*\. Upgrade the package\./,
  );
});
