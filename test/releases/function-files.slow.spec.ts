// The newest step replaces every function, which must not disturb what administrators and older processes rely on.
import { currentVersion, deliveriesMigrations, migrationScript } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import { runCommand } from '../support/operators/commands';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';
import type { TestDatabase } from '../support/test-database';
import { readFixture } from './support/fixture';
import { migrateTo, useNeighbours } from './support/neighbours';
import { describeSchema } from './support/schema';

const { connect, databaseAt, afterTest } = useNeighbours();
const startInOld = useRelease(lastRelease);
const releasedVersion = readFixture(lastRelease).rows.schema_migrations!.length;

async function byCommand({ url }: TestDatabase): Promise<void> {
  expect(await runCommand(['migrate'], url)).toMatchObject({ code: 0 });
}

const byScript = (database: TestDatabase): Promise<unknown> => database.query(migrationScript('deliveries'));

async function byTypeOrm({ url }: TestDatabase): Promise<void> {
  const dataSource = await new DataSource({ type: 'postgres', url, migrations: deliveriesMigrations() }).initialize();
  afterTest(() => dataSource.destroy());
  await dataSource.runMigrations();
}

async function createRole(database: TestDatabase): Promise<string> {
  const role = `role_${database.name}`;
  await database.query(`CREATE ROLE ${role}; GRANT CREATE ON DATABASE ${database.name} TO ${role}`);
  afterTest(() => database.query(`DROP OWNED BY ${role} CASCADE; DROP ROLE ${role}`));
  return role;
}

/** A replaced function has a new `xmin`, even if its text is the same. */
const rowsOfFunctions = (database: TestDatabase): Promise<object[]> =>
  database.query(`SELECT oid, xmin::text FROM pg_proc WHERE pronamespace = 'deliveries'::regnamespace ORDER BY oid`);

it.each([byCommand, byScript, byTypeOrm])(
  'an upgrade %p keeps granted and revoked rights, and lets every role call a new function',
  async (migrate) => {
    const database = await databaseAt(releasedVersion);
    const role = await createRole(database);
    await database.query(`
      REVOKE EXECUTE ON FUNCTION deliveries.stored_handlers FROM PUBLIC;
      GRANT EXECUTE ON FUNCTION deliveries.stored_handlers TO ${role};
      ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC`);

    await migrate(database);

    const mayCall = async (grantee: string, signature: string): Promise<unknown> => {
      const sql = `SELECT has_function_privilege($1, 'deliveries.' || $2, 'EXECUTE') AS may`;
      return (await database.query(sql, [grantee, signature]))[0]!.may;
    };
    expect(await mayCall('public', 'stored_handlers()')).toBe(false);
    expect(await mayCall(role, 'stored_handlers()')).toBe(true);
    expect(await mayCall('public', 'fan_out()')).toBe(false);
    expect(await mayCall('public', 'caller()')).toBe(true);
  },
);

it('names the functions of another owner, and succeeds after the statements that it advises', async () => {
  const database = await databaseAt(0);
  const role = await createRole(database);
  const owner = await connect(database.url);
  await owner.query(`SET ROLE ${role}`);
  await migrateTo(owner, releasedVersion);
  await database.query(`ALTER FUNCTION deliveries.was_purged OWNER TO current_user;
    ALTER FUNCTION deliveries.waitlists_of OWNER TO current_user`);

  const { message } = await migrateTo(owner).catch((error) => error);
  expect(message).toMatch(/belong to another role.*waitlists_of.*was_purged/);
  await database.query(/ALTER FUNCTION .*/.exec(message)![0]);

  await migrateTo(owner);
  expect(await database.query('SELECT max(version) FROM deliveries.schema_migrations')).toEqual([
    { max: currentVersion },
  ]);
});

it(`changes no function after a rollback to ${lastRelease}, or from a later release`, async () => {
  const database = await databaseAt(currentVersion);
  const before = [await rowsOfFunctions(database), await describeSchema(database)];

  await (await startInOld('orders.hosted.ts', [database.url, 'crm'])).stop();
  await database.query(`INSERT INTO deliveries.schema_migrations VALUES (${currentVersion + 1}, 'Later')`);
  for (const migrate of [byCommand, byScript, byTypeOrm]) await migrate(database);

  expect([await rowsOfFunctions(database), await describeSchema(database)]).toEqual(before);
});
