import { execFileSync } from 'node:child_process';
import { migrationScript, migrationSteps } from 'nest-deliveries/migrations';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { restore } from './support/fixture';
import { functionsCreatedBy, functionsToKeep } from './support/function-names';
import { useNeighbours } from './support/neighbours';

/** Programs capture dumps with `execSync`, which fails above 1 MiB. The rest is left for their rows. */
const maxDumpBytes = 800_000;

const { connect, databaseAt, afterTest } = useNeighbours();

let database: TestDatabase;
beforeAll(async () => {
  database = await createTestDatabase();
});
afterAll(() => database.drop());

async function workerFunctionsOf(each: TestDatabase): Promise<string[]> {
  const rows = await each.query<{ proname: string }>(`SELECT proname FROM pg_proc WHERE proname ~ '^worker_'`);
  return rows.map(({ proname }) => proname).toSorted();
}

it('a dump of the schema stays below 800 kB', () => {
  const dump = execFileSync('pg_dump', ['--schema-only', '--schema=deliveries', database.url], { maxBuffer: Infinity });
  expect(dump.toString()).toContain('CREATE TABLE deliveries.events');
  expect(dump.length).toBeLessThan(maxDumpBytes);
});

it('the schema has only the worker functions of this code and of the release before them', async () => {
  const newest = migrationSteps.findLast((step) => functionsCreatedBy([step]).length > 0)!;
  const needed = await functionsToKeep(newest.version);
  expect(await workerFunctionsOf(database)).toEqual([...needed].toSorted());
});

it('a new database creates no worker function that it then drops, and prints no notice about one', async () => {
  expect(functionsCreatedBy(migrationSteps).toSorted()).toEqual(await workerFunctionsOf(database));

  const client = await connect((await databaseAt(0)).url);
  const notices: unknown[] = [];
  client.on('notice', ({ message }) => notices.push(message));
  await client.query(migrationScript('deliveries'));
  expect(notices).not.toContainEqual(expect.stringContaining('worker_'));
});

it("an upgrade drops superseded functions, but none of the application's or of another schema, and keeps grants", async () => {
  const old = await restore('1.2.0');
  afterTest(() => old.drop());
  const current = await workerFunctionsOf(database);
  const before = await workerFunctionsOf(old);
  const superseded = before.find((name) => !current.includes(name))!;
  expect(superseded).toBeDefined();
  const kept = before.find((name) => current.includes(name));
  await old.query(`
    CREATE FUNCTION deliveries.worker_payroll_0123abcd() RETURNS integer RETURN 1;
    CREATE FUNCTION public.${superseded}() RETURNS integer RETURN 1;
    REVOKE EXECUTE ON FUNCTION deliveries.${kept} FROM PUBLIC`);
  const grants = () => old.query('SELECT proacl FROM pg_proc WHERE proname = $1', [kept]);
  const grantsBefore = await grants();

  await old.query(migrationScript('deliveries'));
  expect(await workerFunctionsOf(old)).toEqual([...current, 'worker_payroll_0123abcd', superseded].toSorted());
  expect(await old.query(`SELECT public.${superseded}() AS one`)).toEqual([{ one: 1 }]);
  expect(await grants()).toEqual(grantsBefore);
});
