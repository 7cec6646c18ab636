import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Client, Pool, type QueryResultRow } from 'pg';

export interface TestDatabase {
  /** Connection string with the rights of the run's administrator. */
  readonly url: string;
  readonly name: string;
  /** Runs a statement on a separate connection, which is opened on first use. */
  query<Row extends QueryResultRow = Record<string, unknown>>(sql: string, params?: unknown[]): Promise<Row[]>;
  /** Empties these comma-separated tables and those that refer to them, even while workers run. */
  truncate(tables: string): Promise<void>;
  /** Terminates all connections and drops the database. */
  drop(): Promise<void>;
}

/** The template of all test databases. globalSetup recreates it when the migrations have changed. */
export const TEMPLATE = 'nest_deliveries_template';

let adminPool: Pool | undefined;

/**
 * Creates a database for one test file as a copy of the migrated template (about 20 ms with file_copy, 50 ms with
 * wal_log).
 *
 * @param options.empty Creates no tables, for tests of the migrations themselves; default false
 * @param options.copyOf Copies another database, which must have no connections
 */
export async function createTestDatabase(
  options: { empty?: boolean; copyOf?: TestDatabase } = {},
): Promise<TestDatabase> {
  const adminUrl = process.env.TEST_PG_ADMIN_URL;
  if (!adminUrl) {
    throw new Error('TEST_PG_ADMIN_URL is not set: test databases exist only under Jest, after its globalSetup.');
  }
  const name = `t_${randomBytes(6).toString('hex')}`;
  const template = options.copyOf?.name ?? (options.empty ? 'template0' : TEMPLATE);
  const admin = (adminPool ??= new Pool({ connectionString: adminUrl, allowExitOnIdle: true }).on('error', () => {}));
  await copyTemplate(admin, name, template);
  const url = databaseUrl(adminUrl, name);
  let client: Promise<Client> | undefined;
  const query = async <Row extends QueryResultRow>(sql: string, params?: unknown[]): Promise<Row[]> => {
    const connected = await (client ??= connect(url));
    return (await connected.query<Row>(sql, params)).rows;
  };
  const truncate = async (tables: string): Promise<void> => {
    try {
      // Workers lock the tables in another order. Giving way before `deadlock_timeout` keeps their statements from failing.
      await query(`SET LOCAL lock_timeout = 200; TRUNCATE ${tables} CASCADE`);
    } catch (error) {
      if ((error as { code?: string }).code !== '55P03') throw error;
      await truncate(tables);
    }
  };
  return {
    url,
    name,
    query,
    truncate,
    drop: async () => {
      await client?.then((connected) => connected.end()).catch(() => {});
      await admin.query(`DROP DATABASE IF EXISTS ${name} WITH (FORCE)`);
    },
  };
}

/** The same URL with another database. */
export function databaseUrl(adminUrl: string, name: string): string {
  const url = new URL(adminUrl);
  url.pathname = `/${name}`;
  return url.toString();
}

/** Retries on error 55006: another process is copying the template, which takes milliseconds. */
async function copyTemplate(admin: Pool, name: string, template: string): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      await admin.query(`CREATE DATABASE ${name} TEMPLATE ${template} STRATEGY file_copy`);
      return;
    } catch (error) {
      if ((error as { code?: string }).code !== '55006' || attempt === 50) throw error;
      await delay(20 + Math.random() * 30);
    }
  }
}

async function connect(url: string): Promise<Client> {
  const client = new Client({ connectionString: url });
  // Tests terminate backends and stop the server. The failing statement reports the error.
  client.on('error', () => {});
  await client.connect();
  return client;
}

/** SQL that keeps autovacuum from changing statistics, and so plans, during a test. It also discards cached plans. */
export const stopAutovacuum = `DO $$ DECLARE name text; BEGIN
  FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'deliveries' LOOP
    EXECUTE format('ALTER TABLE deliveries.%I SET (autovacuum_enabled = off)', name);
    COMMIT;
  END LOOP; END $$`;
