import { migrationScript, migrationSteps } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { functionNameOf } from '../../../libs/queue/src/database/pooled-statements';
import { functionSettings } from '../../../libs/queue/src/database/worker-settings';
import { createWorkerFunction, isWorkerFunction } from '../../../migrations/deliveries/worker-function';
import { useApp } from '../../support/fixture';
import { frequentStatements } from './frequent-statements';
import { describeStatement, writeFunctions } from './write-functions';

const schema = '"deliveries"';
let client: Client;

const { database } = useApp({ database: 'shared', tearDown: () => client.end() });

beforeAll(async () => {
  client = new Client(database.url);
  await client.connect();
});

if (process.env.WRITE_FUNCTIONS) {
  it('writes the migration', () =>
    expect(writeFunctions(client, Number(process.env.WRITE_FUNCTIONS))).resolves.toBeUndefined());
} else {
  describe('a migration has the function of each statement; otherwise, see "Change a statement of the workers" in migrations/README.md', () => {
    const migrated = migrationSteps.flatMap((step) => step.up(schema)).filter(isWorkerFunction);

    it.each(frequentStatements(schema))('%s', async (name, text) => {
      const described = await describeStatement(client, name, text);
      const expected = createWorkerFunction(schema, functionSettings, described).replaceAll('${schema}', schema);
      expect(migrated.find((each) => each.includes(described.name))).toBe(expected);
      // PL/pgSQL resolves names and compares the types of columns only when it runs.
      const values = [...described.values, null];
      await client.query(
        `SELECT * FROM ${schema}.${described.name}(${values.map((_, n) => `$${n + 1}`).join()})`,
        values,
      );
    });

    it.each(['public', 'user', 'found', 'd', '_'.repeat(63)])('in the schema %s', async (name) => {
      await client.query(migrationScript(name));
      const quoted = `"${name}"`;
      for (const [statement, text] of frequentStatements(quoted)) {
        const values = [...(await describeStatement(client, statement, text)).values, null];
        const call = `${quoted}.${functionNameOf(quoted, statement, text)}(${values.map((_, n) => `$${n + 1}`).join()})`;
        await expect(client.query(`SELECT * FROM ${call}`, values)).resolves.toBeDefined();
      }
    });
  });
}
