import { applyMigrations, currentVersion, type MigrationStep } from 'nest-deliveries/migrations';
import { blocksWriters } from '../../migrations/deliveries/locks.sql';
import { statementsOfStep } from '../../migrations/deliveries/plan';
import { migrationSteps } from '../../migrations/deliveries/steps';
import { lastRelease } from '../support/releases/checkout';
import type { TestDatabase } from '../support/test-database';
import { readFixture, restore } from './support/fixture';

/** Tables whose size doesn't depend on traffic or on the number of customers. A step may read them. */
const small = [
  'schema_migrations',
  'database_identity',
  'delivery_channels',
  'delivery_handlers',
  'delivery_processes',
  'webhook_namespaces',
  'webhook_places',
];

/** No process runs beside the steps up to this one, which read whole tables. */
const lastOfflineVersion = 13;

/** The steps that convert stored rows. They may read growing tables, and must lock none. */
const conversions = [66, 69, 74, 78];

/** The modes that wait for writers or for a vacuum, weakest first. */
const modes = {
  ShareUpdateExclusiveLock: 'SHARE UPDATE EXCLUSIVE',
  ShareLock: 'SHARE',
  ShareRowExclusiveLock: 'SHARE ROW EXCLUSIVE',
  ExclusiveLock: 'ACCESS EXCLUSIVE',
  AccessExclusiveLock: 'ACCESS EXCLUSIVE',
};

interface Table {
  readonly oid: number;
  readonly name: string;
  readonly file: number;
  readonly scans: string;
  readonly held: string[];
}

interface Effects {
  readonly locks: Record<string, string>;
  /** The growing tables that were read, written or rewritten. */
  readonly reads: string[];
}

let database: TestDatabase;
beforeAll(async () => void (database = await restore('1.0.0-rc.1')));
afterAll(() => database.drop());

const tables = (): Promise<Table[]> =>
  database.query<Table>(
    `SELECT t.oid, relname AS name, relfilenode AS file,
            (SELECT sum(pg_stat_get_xact_numscans(part)) FROM unnest(parts) part) AS scans,
            ARRAY (SELECT mode FROM pg_locks WHERE pid = pg_backend_pid() AND relation = t.oid) AS held
       FROM pg_class t, LATERAL (SELECT t.oid || ARRAY (SELECT indexrelid FROM pg_index WHERE indrelid = t.oid)) p (parts)
      WHERE relnamespace = 'deliveries'::regnamespace AND relkind IN ('r', 'p')`,
  );

/** Runs the step's statements on filled tables of the version before it, and rolls them back. */
async function effectsOf(step: MigrationStep): Promise<Effects> {
  await database.query('BEGIN');
  await applyMigrations((sql, values) => database.query(sql, values), 'deliveries', step.version - 1);
  await database.query('COMMIT; BEGIN');
  try {
    const before = await tables();
    for (const statement of statementsOfStep('"deliveries"', step)) await database.query(statement);
    const after = await tables();
    const effects: Effects = { locks: {}, reads: [] };
    for (const { oid, name, file, scans } of before) {
      const now = after.find((table) => table.oid === oid)!;
      for (const [mode, words] of Object.entries(modes)) if (now.held.includes(mode)) effects.locks[name] = words;
      const locksRows = now.held.includes('RowExclusiveLock') || now.held.includes('RowShareLock');
      if (!small.includes(name) && (now.scans !== scans || now.file !== file || locksRows)) effects.reads.push(name);
    }
    return { ...effects, reads: effects.reads.toSorted() };
  } finally {
    await database.query('ROLLBACK');
  }
}

// In order, since each test migrates the database to the version before its step.
it.each(migrationSteps.slice(lastOfflineVersion).map((step) => [step.version, step] as const))(
  'version %i declares the locks that it takes, and reads no growing table unless it is a conversion',
  async (version, step) => {
    const [condition] = await database.query(`SELECT ${step.locksOnlyIf ?? true} AS needed`);
    const { locks, reads } = await effectsOf(step);

    expect(locks).toEqual(condition!.needed ? (step.locks ?? {}) : {});
    expect(conversions.includes(version) ? Object.keys(locks) : reads).toEqual([]);
  },
);

// In a script, or after a migration of the application, all missing steps share one transaction, and keep their locks.
const lastReleaseVersion = readFixture(lastRelease).rows.schema_migrations!.length;

it('no step since the last release locks a table that recording uses', () => {
  const used =
    /^(events|deliveries|database_identity|queued_emails|delivery_(handlers|lanes|orderings|pauses|subjects)|webhook_(endpoints|messages))$/;
  const blocking = migrationSteps.slice(lastReleaseVersion).filter((step) => blocksWriters(step.locks ?? {}));

  expect(blocking.flatMap((step) => Object.keys(step.locks!)).filter((table) => used.test(table))).toEqual([]);
});

it('no conversion since the last release follows a lock that would make recording or sending wait for it', () => {
  const earlierSteps = migrationSteps.slice(lastReleaseVersion, conversions.at(-1));
  const locked = earlierSteps.flatMap((step) => Object.keys(step.locks ?? {}));

  expect(locked).toEqual([]);
});

describe('the check', () => {
  const effects = (sql: string): Promise<Effects> =>
    effectsOf({ version: currentVersion + 1, name: 'Next', up: () => [sql] });

  it.each([
    'CREATE INDEX ON deliveries.deliveries (event_id) WHERE false',
    'ALTER TABLE deliveries.deliveries ADD n uuid DEFAULT gen_random_uuid()',
    'ALTER TABLE deliveries.deliveries ADD n integer CHECK (n > 0)',
    'ALTER TABLE deliveries.deliveries ADD n integer UNIQUE',
    'ALTER TABLE deliveries.deliveries ALTER crashes SET STATISTICS 10, ADD CHECK (crashes >= 0)',
    `UPDATE deliveries.deliveries SET crashes = 0 FROM deliveries.delivery_channels c WHERE c.channel = destination`,
    `CREATE TABLE deliveries.copied AS SELECT id FROM deliveries.deliveries WHERE id > gen_random_uuid()`,
    'REINDEX INDEX deliveries.deliveries_due_idx',
  ])('notices %s', async (sql) => {
    expect((await effects(sql)).reads).toEqual(['deliveries']);
  });

  it.each([
    ['ALTER TABLE deliveries.events ADD n integer NOT NULL DEFAULT 0', { events: 'ACCESS EXCLUSIVE' }],
    [`ALTER TABLE deliveries.events ADD CHECK (type <> '') NOT VALID`, { events: 'ACCESS EXCLUSIVE' }],
    ['CREATE TABLE deliveries.notes (id uuid PRIMARY KEY); CREATE INDEX ON deliveries.notes (id)', {}],
  ])('accepts %s', async (sql, locks) => {
    expect(await effects(sql)).toEqual({ locks, reads: [] });
  });
});
