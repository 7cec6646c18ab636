// Jest doesn't apply moduleNameMapper to globalSetup: use only relative imports without an extension.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ShouldInstrumentOptions } from '@jest/transform';
import { Client } from 'pg';
import { deliveriesMigrations } from '../../migrations';
import type { Postgres } from '../../scripts/postgres/start-postgres';
import { findKeptServer, putProgramsOnPath, startTestServer } from '../../scripts/test-server/test-server';
import { addCounters, type Project } from './add-counters';
import { findChromium } from './find-program';
import { databaseUrl, TEMPLATE } from './test-database';

/** The part of Jest's configuration that says how large the run is, and what it counts for coverage. */
interface Run extends ShouldInstrumentOptions {
  readonly maxWorkers: number;
  readonly testPathPatterns: { isSet(): boolean };
}

/**
 * V8's settings for the workers, with sizes in MB. A larger heap needs fewer garbage collections, and the next test
 * file runs the same bytecode again.
 *
 * By default, the heap grows to four times its live objects before V8 collects it. Jest counts that garbage against
 * `workerIdleMemoryLimit` and replaces the worker, whose successor must compile all modules again.
 */
const workerFlags = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
  '--heap-growing-percent=200',
  '--no-flush-bytecode',
];

declare global {
  var testServers: Postgres[];
}

export default async function globalSetup(run: Run, project: Project): Promise<void> {
  // Elsewhere, the schedules of the tests would each need a `timeZone`.
  process.env.TZ = 'UTC';
  // Jest starts its workers with the flags of this process.
  process.execArgv.push(...workerFlags);
  await Promise.all([provideServers(run), run.collectCoverage ? addCounters(run, project) : undefined]);
}

/**
 * Provides the server of `TEST_DATABASE_URL` (needs a superuser or CREATEDB), the one of `npm run db`, or new ones
 * without durability. Sets `PATH`, `TEST_PG_SERVERS` and `TEST_CHROMIUM` for the workers.
 */
async function provideServers({ maxWorkers, testPathPatterns }: Run): Promise<void> {
  await putProgramsOnPath().catch((error: Error) => {
    // With a given server, only the tests that start their own need the programs.
    if (!process.env.TEST_DATABASE_URL) throw error;
    process.stderr.write(`${error.message}\n`);
  });
  const running = process.env.TEST_DATABASE_URL || (await findKeptServer());
  // In a whole run, each worker has its own server. On a shared one, a long transaction changes the costs that other files count, and
  // each new database forces a checkpoint of all others.
  const length = testPathPatterns.isSet() ? 1 : maxWorkers;
  globalThis.testServers = running ? [] : await Promise.all(Array.from({ length }, startTestServer));
  const urls = running ? [running] : globalThis.testServers.map(({ url }) => url);
  await Promise.all(urls.map(prepareTemplate));
  const servers = urls.map(async (url) => ({ url, pid: running ? undefined : await postmasterOf(url) }));
  process.env.TEST_PG_SERVERS = JSON.stringify(await Promise.all(servers));
  process.env.TEST_CHROMIUM ||= findChromium() ?? '';
}

async function postmasterOf(url: string): Promise<number> {
  const client = new Client({ connectionString: url });
  await client.connect();
  const { rows } = await client.query<{ file: string }>(`SELECT pg_read_file('postmaster.pid') AS file`);
  await client.end();
  return Number.parseInt(rows[0]!.file, 10);
}

/** Creates the template and its tables, unless these migrations have created it before. */
async function prepareTemplate(adminUrl: string): Promise<void> {
  const migrations = hashOfMigrations();
  const admin = new Client({ connectionString: adminUrl });
  await admin.connect();
  try {
    // Another run may be doing the same.
    await admin.query(`SELECT pg_advisory_lock(hashtext('${TEMPLATE}'))`);
    const { rows } = await admin.query<{ made: string }>(
      `SELECT shobj_description(oid, 'pg_database') AS made FROM pg_database WHERE datname = '${TEMPLATE}'`,
    );
    if (rows[0]?.made === migrations) return;
    await admin.query(`DROP DATABASE IF EXISTS ${TEMPLATE} WITH (FORCE)`);
    await admin.query(`CREATE DATABASE ${TEMPLATE} TEMPLATE template0`);
    await migrate(databaseUrl(adminUrl, TEMPLATE));
    await admin.query(`COMMENT ON DATABASE ${TEMPLATE} IS '${migrations}'`);
  } finally {
    await admin.end();
  }
}

function hashOfMigrations(): string {
  const folder = join(__dirname, '../../migrations');
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  const hash = createHash('sha256');
  for (const file of files.toSorted()) hash.update(readFileSync(join(folder, file)));
  return hash.digest('hex');
}

async function migrate(url: string): Promise<void> {
  // Loaded only when needed, because it takes half a second.
  const { DataSource } = require('typeorm') as typeof import('typeorm');
  const dataSource = new DataSource({ type: 'postgres', url, migrations: deliveriesMigrations() });
  await dataSource.initialize();
  await dataSource.runMigrations();
  await dataSource.destroy();
}
