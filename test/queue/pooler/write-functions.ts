import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { migrationSteps } from 'nest-deliveries/migrations';
import type { Client } from 'pg';
import { functionNameOf, storedText } from '../../../libs/queue/src/database/pooled-statements';
import { functionSettings } from '../../../libs/queue/src/database/worker-settings';
import type { WorkerFunction } from '../../../migrations/deliveries/worker-function';
import { functionsCreatedBy, functionsToKeep } from '../../releases/support/function-names';
import { frequentStatements } from './frequent-statements';

const schema = '"deliveries"';
const root = join(__dirname, '../../..');
const folder = join(root, 'migrations/generated');

/** Asks PostgreSQL for the types of a statement. Only running it shows its columns, so it runs with empty values. */
export async function describeStatement(
  client: Client,
  name: string,
  text: string,
): Promise<WorkerFunction & { values: unknown[] }> {
  const list = async (sql: string, values: unknown[] = []): Promise<string[]> =>
    (await client.query(sql, values)).rows[0].list;
  await client.query(`DEALLOCATE ALL; PREPARE described AS ${text}`);
  const parameters = await list('SELECT parameter_types::text[] AS list FROM pg_prepared_statements');
  const values = parameters.map((type) => ({ text: 'timeouts', 'double precision': 0 })[type] ?? null);
  await client.query('BEGIN');
  const { fields } = await client.query(text, values);
  await client.query('ROLLBACK');
  const types = await list('SELECT $1::oid[]::regtype[]::text[] AS list', [fields.map((field) => field.dataTypeID)]);
  const columns = fields.map((field, index) => `"${field.name}" ${types[index]}`).join(', ');
  return {
    name: functionNameOf(schema, name, text),
    parameters: parameters.join(', '),
    columns,
    text: storedText(schema, text),
    values,
  };
}

/**
 * Writes the migration of this version. It creates the functions that all others lack, and drops those that neither
 * today's code nor the last release calls. Their text is removed from the earlier migrations, so that a new database
 * never creates them.
 */
export async function writeFunctions(client: Client, version: number): Promise<void> {
  const earlier = migrationSteps.slice(0, version - 1);
  if (earlier.length !== version - 1 || migrationSteps.length > version) {
    throw new Error(`WRITE_FUNCTIONS must be the next version, ${migrationSteps.length + 1}.`);
  }
  const created = functionsCreatedBy(earlier);
  const missing: WorkerFunction[] = [];
  for (const statement of frequentStatements(schema)) {
    const described = await describeStatement(client, ...statement);
    if (!created.includes(described.name)) {
      missing.push(described);
    }
  }
  if (missing.length === 0) {
    throw new Error('Every statement has its function already.');
  }

  const file = join(folder, `${String(version).padStart(4, '0')}-worker-functions.ts`);
  const kept = await functionsToKeep(version);
  const superseded = created.filter((name) => !kept.has(name));
  // After an earlier run for this version, only its file still names what that run has removed.
  const dropped = [...droppedIn(file), ...superseded].toSorted();
  const timestamp = Number(earlier.at(-1)!.name.slice(-13)) + 86_400_000;
  const changedFiles = removeFromMigrations(superseded);
  writeFileSync(file, migrationSource(version, timestamp, missing, dropped));
  execFileSync('npm', ['run', 'format', file, ...changedFiles], { cwd: root });
}

function droppedIn(file: string): string[] {
  const source = existsSync(file) ? readFileSync(file, 'utf8') : '';
  const list = /^const superseded\b[^;]*/m.exec(source)?.[0];
  return list?.match(/worker_\w+/g) ?? [];
}

/**
 * Removes these entries from the lists `functions` of all migrations.
 *
 * @returns the files that have changed
 */
function removeFromMigrations(names: readonly string[]): string[] {
  const entries = new RegExp(String.raw`^  \{\n    name: '(?:${names.join('|')})',\n[^]*?^  \},\n`, 'gm');
  const changedFiles: string[] = [];
  for (const name of readdirSync(folder)) {
    const file = join(folder, name);
    const before = readFileSync(file, 'utf8');
    const after = before
      .replaceAll(entries, '')
      .replace('(schema: string): WorkerFunction[] => [\n]', '(_schema: string): WorkerFunction[] => []');
    if (after !== before) {
      writeFileSync(file, after);
      changedFiles.push(file);
    }
  }
  return changedFiles;
}

function migrationSource(version: number, timestamp: number, created: WorkerFunction[], dropped: string[]): string {
  const entries = created.map(
    ({ name, parameters, columns, text }) =>
      `{\nname: '${name}', parameters: '${parameters}', columns: '${columns}', text: \`${text.replaceAll(/[\\`]/g, '\\$&')}\` }`,
  );
  return `// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, dropWorkerFunctions, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep${version}: MigrationStep = {
  version: ${version},
  name: 'DeliveriesReplaceWorkerFunctions${timestamp}',
  up: (schema) => [
    dropWorkerFunctions(schema, superseded),
    ...functions(schema).map((each) => createWorkerFunction(schema, settings, each)),
  ],
};

const superseded: string[] = ${JSON.stringify(dropped)};

const settings: FunctionSettings = ${JSON.stringify(functionSettings)};

const functions = (schema: string): WorkerFunction[] => [${entries.join()}];
`;
}
