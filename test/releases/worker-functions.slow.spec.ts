import { execFileSync } from 'node:child_process';
import { migrationScript } from 'nest-deliveries/migrations';
import type { TestDatabase } from '../support/test-database';
import { restore } from './support/fixture';
import { useNeighbours } from './support/neighbours';

const { connect, databaseAt, afterTest } = useNeighbours();

/** The functions that workers of 1.1.0 to 1.4.0 call behind a pooler. */
const workerFunctionsOf = (database: TestDatabase) =>
  database.query<{ name: string }>(
    `SELECT oid::regproc::text AS name FROM pg_proc WHERE proname ~ '^worker_' ORDER BY 1`,
  );

it('a new database has no worker function, hears no notice about one, and dumps in less than 300 kB', async () => {
  const database = await databaseAt(0);
  const client = await connect(database.url);
  const notices: unknown[] = [];
  client.on('notice', ({ message }) => notices.push(message));
  await client.query(migrationScript('deliveries'));

  expect(notices).not.toContainEqual(expect.stringContaining('worker_'));
  expect(await workerFunctionsOf(database)).toEqual([]);
  const dump = execFileSync('pg_dump', ['--schema-only', database.url], { maxBuffer: Infinity });
  expect(dump.toString()).toContain('CREATE TABLE deliveries.events');
  expect(dump.length).toBeLessThan(300_000);
});

it("an upgrade of 1.2.0 drops the worker functions, but none of the application's or of another schema", async () => {
  const old = await restore('1.2.0');
  afterTest(() => old.drop());
  const superseded = 'worker_heads_0476a99e';
  await old.query(`
    CREATE FUNCTION deliveries.worker_payroll_0123abcd() RETURNS integer RETURN 1;
    CREATE FUNCTION public.${superseded}() RETURNS integer RETURN 1`);
  const names = async () => (await workerFunctionsOf(old)).map(({ name }) => name);
  expect(await names()).toContain(`deliveries.${superseded}`);

  await old.query(migrationScript('deliveries'));
  expect(await names()).toEqual(['deliveries.worker_payroll_0123abcd', superseded]);
});
