import { Doctor } from '../../../../libs/operations/src';
import { neededFunctions, neededRights, ownerOnlyTables } from '../../../../libs/queue/src';
import { applyMigrations } from 'nest-deliveries/migrations';
import { runBin } from '../../../support/operators/commands';
import { grantsOf } from '../../../support/documented-grants';
import { useApp } from '../../../support/fixture';
import { checkout } from '../../../support/releases/checkout';

const fixture = useApp({ empty: true });
const { database } = fixture;

async function migrate(schema = 'deliveries'): Promise<void> {
  await database.query('BEGIN');
  await applyMigrations((sql, values) => database.query(sql, values), schema);
  await database.query('COMMIT');
}

/** Creates a role with the grants, and returns its URL. */
async function urlOfRole(grants: (role: string) => string[]): Promise<string> {
  const role = `role_${database.name}`;
  await database.query([`CREATE ROLE ${role} LOGIN PASSWORD 'test'`, ...grants(role)].join(';'));
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  return Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
}

/** Runs `doctor`, and returns its exit code and its findings about rights. */
async function examine(url: string, ...flags: string[]) {
  const { code, stdout } = await runBin(['doctor', '--json', ...flags], { DATABASE_URL: url });
  const { findings } = JSON.parse(stdout) as { findings: Record<string, string>[] };
  return { code, rights: findings.filter(({ topic }) => topic === 'rights') };
}

const allRights = { topic: 'rights', status: 'ok', text: 'The role has all rights.' };

describe('if the owner has revoked EXECUTE from PUBLIC by default', () => {
  beforeEach(async () => {
    await database.query('ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
    await migrate();
  });

  it('doctor names the functions that a role with the grants of 1.7.0 lacks, and its statements help', async () => {
    const url = await urlOfRole((role) => grantsOf('rights', 'application', role, checkout('1.7.0')));
    const { recorder } = await fixture.startAt(url, [], { migrate: false });
    const record = () => recorder.transaction((tx) => recorder.record(tx, { type: 'paid', payload: {} }));
    await expect(record()).rejects.toThrow('permission denied for function');

    const { code, rights } = await examine(url);
    expect({ code, rights }).toMatchObject({
      code: 1,
      rights: [
        {
          status: 'problem',
          text: expect.stringContaining('recording'),
          action: expect.stringContaining('deliveries.record_one('),
        },
        { status: 'note', action: expect.stringContaining('deliveries.webhook_publish(jsonb)') },
      ],
    });
    for (const { action } of rights) await database.query(action!);
    await record();
    // The role still lacks the table of `perSecondPerTenant`, which no handler uses.
    const rightsSoFar = { ...allRights, text: expect.stringContaining('Another feature may need more') };
    expect(await examine(url)).toEqual({ code: 0, rights: [rightsSoFar] });
  });

  it('the functions for recording are a note if the owner has given them only to another role', async () => {
    const web = `web_${database.name}`;
    await database.query([`CREATE ROLE ${web}`, ...grantsOf('rights-of-recording', 'web', web)].join(';'));
    fixture.onCleanup(() => database.query(`DROP OWNED BY ${web}; DROP ROLE ${web}`));
    const url = await urlOfRole((role) => grantsOf('rights', 'application', role, checkout('1.7.0')));

    expect(await examine(url)).toMatchObject({
      code: 0,
      rights: [{ status: 'note', action: expect.stringContaining('deliveries.record_one(') }],
    });
  });

  it('a function that only some features need is a note', async () => {
    const url = await urlOfRole((role) => [
      ...grantsOf('rights', 'application', role),
      `REVOKE EXECUTE ON FUNCTION deliveries.take_seat FROM PUBLIC, ${role}`,
    ]);
    expect(await examine(url)).toMatchObject({
      code: 0,
      rights: [
        { status: 'note', action: expect.stringMatching(/^GRANT EXECUTE ON FUNCTION deliveries.take_seat\([^;]*;$/) },
      ],
    });
  });

  it('a role that may only read is not told that it can’t record', async () => {
    const url = await urlOfRole((role) => [`GRANT pg_read_all_data TO ${role}`]);
    const { module } = await fixture.startAt(url, [], { migrate: false, workers: 0, cleanUpInterval: false });
    expect((await module.get(Doctor).examine()).filter(({ status }) => status === 'problem')).toEqual([]);
  });
});

describe('tables that others may write', () => {
  // Roles belong to the whole server, so these two stay for other runs.
  const createApiRoles = () =>
    Promise.all(
      ['anon', 'authenticated'].map((role) =>
        database.query(`DO $$ BEGIN CREATE ROLE ${role}; EXCEPTION WHEN duplicate_object THEN END $$`),
      ),
    );

  it('are a note with the default grants of Supabase, and its statement leaves the application’s tables alone', async () => {
    await createApiRoles();
    await database.query(`
      ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated;
      CREATE TABLE public.todos (id integer)`);
    await migrate('public');
    const { code, rights } = await examine(database.url, '--schema', 'public');
    expect({ code, rights }).toMatchObject({
      code: 0,
      rights: [
        allRights,
        { status: 'note', text: expect.stringMatching(/^anon and authenticated may write to \d\d tables/) },
      ],
    });

    await database.query(/REVOKE.*/.exec(rights[1]!.action!)![0]);
    expect(await examine(database.url, '--schema', 'public')).toEqual({ code: 0, rights: [allRights] });
    const writable = `SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND has_table_privilege('anon', schemaname || '.' || tablename, 'INSERT')`;
    expect(await database.query(writable)).toEqual([{ tablename: 'todos' }]);
  });

  it('are a note for any kind of writing by PUBLIC, but not for reading, or in a schema that it can’t use', async () => {
    await migrate();
    await database.query(`
      GRANT SELECT ON ALL TABLES IN SCHEMA deliveries TO PUBLIC;
      GRANT UPDATE (status) ON deliveries.deliveries TO PUBLIC;
      GRANT TRUNCATE ON deliveries.delivery_seats TO PUBLIC`);
    expect(await examine(database.url)).toEqual({ code: 0, rights: [allRights] });

    await database.query('GRANT USAGE ON SCHEMA deliveries TO PUBLIC');
    const note = {
      status: 'note',
      text: expect.stringMatching(/^Every role may write to 2 tables/),
      action: expect.stringMatching(/REVOKE ALL ON deliveries.deliveries, deliveries.delivery_seats FROM .*PUBLIC/),
    };
    expect(await examine(database.url)).toMatchObject({ code: 0, rights: [allRights, note] });
  });
});

it('doctor knows every table, and every function that a process may call', async () => {
  await migrate();
  const names = async (sql: string) => (await database.query<{ name: string }>(sql)).map(({ name }) => name).toSorted();
  expect([...Object.keys(neededRights), ...ownerOnlyTables].toSorted()).toEqual(
    await names(`SELECT tablename AS name FROM pg_tables WHERE schemaname = 'deliveries'`),
  );
  // Only the owner can use prepare_for_citus.
  expect([...Object.values(neededFunctions).flat(), 'prepare_for_citus'].toSorted()).toEqual(
    await names(`SELECT DISTINCT proname AS name FROM pg_proc
                  WHERE pronamespace = 'deliveries'::regnamespace AND prorettype <> 'trigger'::regtype`),
  );
});
