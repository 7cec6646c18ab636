import { applyMigrations, currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { execSync } from 'node:child_process';
import { join } from 'node:path';
import { useNeighbours } from './support/neighbours';
import { describeSchema } from './support/schema';
import { longOnly } from '../support/long-run';

const { connect, databaseAt } = useNeighbours();
const longestName = 'x'.repeat(63);

/** `execSync` fails with ENOBUFS if the command prints more than 1 MiB. */
const printed = (flags: string): string =>
  execSync(`"${process.execPath}" --require ./scripts/ts-hook.cjs libs/commands/src/bin.ts migrate ${flags}`, {
    cwd: join(__dirname, '../..'),
    encoding: 'utf8',
  });

it.each([...longOnly<[string, string]>(['deliveries', '--sql']), [longestName, `--sql --schema ${longestName}`]])(
  'a program captures the script for the schema %s with execSync, and runs it',
  async (schema, flags) => {
    const [byScript, bySteps] = [await databaseAt(0), await databaseAt(0)];
    await byScript.query(printed(flags));

    const client = await connect(bySteps.url);
    await client.query('BEGIN');
    await applyMigrations(async (sql, values) => (await client.query(sql, values)).rows, schema);
    await client.query('COMMIT');

    expect(await describeSchema(byScript, schema)).toEqual(await describeSchema(bySteps, schema));
    const rights = 'SELECT proname, proacl FROM pg_proc WHERE pronamespace = $1::regnamespace ORDER BY oid';
    expect(await byScript.query(rights, [schema])).toEqual(await bySteps.query(rights, [schema]));
  },
);

it('the script stays below 1 MiB with every --from', () => {
  for (let from = 0; from < currentVersion; from += 1) {
    expect(Buffer.byteLength(migrationScript(longestName, from))).toBeLessThan(1024 * 1024);
  }
});
