import { readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { type SmallFixture, smallFixtures } from '../old-rows/fixtures';
import type { Note } from './back-office';
import { lastRelease, type Release } from '../../support/releases/checkout';

/** What a receiver gets. */
export interface Message {
  /** A channel's name, or the path of a URL. */
  readonly to: string;
  readonly id: string;
  readonly content: string;
}

/** What a receiver of webhooks verifies with. */
export interface Secrets {
  readonly secret?: string;
  readonly publicKey?: string;
  readonly keyId?: string;
  readonly signingKey?: string;
  /** For the format of `moved.ts`, which sends one signature. During a rotation, the receiver accepts both secrets. */
  readonly anyOfTexts?: string[];
}

export type Rows = Record<string, Record<string, any>[]>;

/** What must happen after an upgrade. */
export interface Expected {
  /** Messages that were due. */
  readonly due: Message[];
  /** Messages that wait for a time within half an hour, for a pause to end, or for an operator to retry `failed`. */
  readonly later: Message[];
  readonly failed: string[];
  /** By path. A request must verify with each of them. */
  readonly secrets: Record<string, Secrets[]>;
  /**
   * Of releases that run `back-office.ts`: what the inbox has stored, and lists of messages that must arrive in this
   * order.
   */
  backOffice?: { readonly stored: Note[]; readonly sequences: Message[][] };
  /** Of releases that run `bookings.ts`: messages that wait for the subscriber, and must arrive in this order. */
  bookings?: { readonly inOrder: Message[] };
  /** Of releases that run `moved.ts`: the ids of its endpoints and of a message, and when the old secret expires. */
  moved?: {
    readonly filteringEndpoint: string;
    readonly filteredMessage: string;
    readonly rotatingEndpoint: string;
    readonly overlapEndsAt: string;
  };
  /** Of releases that run `campaign.ts`: the id of the endpoint whose rate was learned. */
  campaign?: { readonly throttlingEndpoint: string };
}

/** A database that a release filled; see `make-fixture.ts`. */
export interface Fixture extends Expected {
  readonly madeAt: string;
  readonly logoutAlg: string;
  /** By table, in the order of their creation. */
  readonly rows: Rows;
}

export type FixtureName = Release | SmallFixture;

/** The release that has written a fixture. */
export const releaseOf = (name: FixtureName): Release => smallFixtures[name as SmallFixture] ?? name;

export const fixtureFile = (name: FixtureName, extension: 'json' | 'sql'): string =>
  join(__dirname, '..', 'fixtures', `${name}.${extension}`);

export const readFixture = (name: FixtureName): Fixture => JSON.parse(readFileSync(fixtureFile(name, 'json'), 'utf8'));

export function writeFixture(name: FixtureName, contents: Omit<Fixture, 'madeAt'>): void {
  const json = JSON.stringify({ madeAt: new Date().toISOString(), ...contents });
  // Keeps the machine's name out of the fixture.
  const anonymous = json.replaceAll(new RegExp(`(?<="(host|run_process)":")${hostname()}`, 'g'), 'shop-1');
  // One row per line.
  writeFileSync(fixtureFile(name, 'json'), `${anonymous.replaceAll(/(?<=\[|},){"/g, '\n{"')}\n`);
}

/** Creates the database of a fixture, as if its release had filled it just now and on this server. */
export async function restore(name: FixtureName): Promise<TestDatabase> {
  const { rows, madeAt } = readFixture(name);
  const database = await createTestDatabase({ empty: true });
  await database.query(readFileSync(fixtureFile(releaseOf(name), 'sql'), 'utf8'));
  await database.query('TRUNCATE deliveries.schema_migrations');
  // They would write the streaks of failures a second time.
  await database.query('ALTER TABLE deliveries.delivery_attempts DISABLE TRIGGER USER');
  for (const [table, all] of Object.entries(rows)) {
    await database.query(
      `INSERT INTO deliveries.${table} OVERRIDING SYSTEM VALUE SELECT * FROM json_populate_recordset(NULL::deliveries.${table}, $1)`,
      [JSON.stringify(all)],
    );
  }
  await database.query('ALTER TABLE deliveries.delivery_attempts ENABLE TRIGGER USER');
  await database.query(
    `SELECT setval(schemaname || '.' || sequencename, 1000000) FROM pg_sequences WHERE schemaname = 'deliveries'`,
  );
  await makeOriginal(database);
  const [clock] = await database.query<{ now: Date }>('SELECT now()');
  await moveTimes(database, clock!.now.getTime() - Date.parse(madeAt));
  if (releaseOf(name) !== lastRelease && rows.delivery_processes) {
    // The fixture's last process was killed, and a migration waits until such an old one has expired.
    await database.query('UPDATE deliveries.delivery_processes SET live_until = least(live_until, now())');
  }
  return database;
}

/** Copying takes a fraction of the time of {@link restore}. It ends the connection of `template`. */
export async function copyOfRestored(template: TestDatabase): Promise<TestDatabase> {
  await template.query('SELECT pg_terminate_backend(pg_backend_pid())').catch(() => {});
  const database = await createTestDatabase({ copyOf: template });
  await makeOriginal(database);
  return database;
}

/** Otherwise it would count as a copy, in which sending starts paused. */
async function makeOriginal(database: TestDatabase): Promise<void> {
  const [table] = await database.query(`SELECT to_regclass('deliveries.database_identity') AS name`);
  if (table!.name === null) return;
  await database.query(`UPDATE deliveries.database_identity SET table_oid = tableoid,
      system_identifier = (SELECT system_identifier FROM pg_control_system()),
      database_oid = (SELECT oid FROM pg_database WHERE datname = current_database())`);
}

/** Adds `ms` to every stored time, apart from those that stand for "always" and "never". */
export async function moveTimes(database: TestDatabase, ms: number): Promise<void> {
  const tables = await database.query<{ name: string; columns: string[] }>(
    `SELECT table_name AS name, json_agg(column_name) AS columns
       FROM information_schema.columns JOIN information_schema.tables USING (table_schema, table_name)
      WHERE table_schema = 'deliveries' AND table_type = 'BASE TABLE' AND data_type = 'timestamp with time zone' AND is_generated = 'NEVER'
      GROUP BY table_name`,
  );
  const moved = (time: string): string =>
    `${time} = CASE WHEN ${time} BETWEEN '1980-01-01' AND '9000-01-01' THEN ${time} + $1 * interval '1 ms' ELSE ${time} END`;
  for (const { name, columns } of tables) {
    await database.query(`UPDATE deliveries.${name} SET ${columns.map(moved).join(', ')}`, [ms]);
  }
}

/** Every row of every table, with times in UTC. */
export async function readRows(database: Pick<TestDatabase, 'query'>): Promise<Rows> {
  await database.query(`SET TIME ZONE 'UTC'`);
  const tables = await database.query<{ name: string }>(
    `SELECT relname AS name FROM pg_class WHERE relnamespace = 'deliveries'::regnamespace AND relkind = 'r' ORDER BY oid`,
  );
  const rows: Rows = {};
  for (const { name } of tables) {
    const all = await database.query<{ row: object }>(
      `SELECT to_json(t) AS row FROM deliveries.${name} t ORDER BY t::text`,
    );
    rows[name] = all.map(({ row }) => row);
  }
  return rows;
}
