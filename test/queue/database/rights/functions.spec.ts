import { randomUUID } from 'node:crypto';
import { grantsOf } from '../../../support/documented-grants';
import { useApp } from '../../../support/fixture';

const suffix = randomUUID().slice(0, 8);
const [analyst, web, gateway] = [`analyst_${suffix}`, `web_${suffix}`, `gateway_${suffix}`];
const [eventId, deliveryId, processId] = [randomUUID(), randomUUID(), randomUUID()];

const { database } = useApp({
  database: 'shared',
  tearDown: () =>
    database.query(`DROP OWNED BY ${analyst}, ${web}, ${gateway}; DROP ROLE ${analyst}, ${web}, ${gateway}`),
});

const report = (id: string): string =>
  JSON.stringify({
    id,
    application: 'shop',
    host: 'web-1',
    pid: 1,
    libraryVersion: '1.7.0',
    isProduction: false,
    channels: [],
    handlers: [],
    recorded: {},
    age: 0,
    livesFor: 60_000,
  });

const schedule = (name: string): string =>
  JSON.stringify([
    { channel: 'handlers', name, version: 1, expression: '* * * * *', timeZone: 'UTC', declaredAt: 0, nextAt: 0 },
  ]);

const eventSchedule = (key: string): string =>
  JSON.stringify({ type: 'report_due', key, everyMs: 60_000, payload: '{}', recipient: '{"id": 1}', nextAt: 0 });

/** For each `SECURITY DEFINER` function that writes: arguments with which it changes the rows of `beforeAll`. */
const writingCalls: Record<string, string> = {
  drop_ended_streaks: '10',
  fail_event_schedules: `'report_due', '[{"key": "1", "error": "TypeError"}]'`,
  give_up_streak: `'${deliveryId}', now()`,
  lock_or_free_keys: `'[{"id": "${randomUUID()}", "channel": "handlers", "dedupe_key": "ended"}]'`,
  mark_schedules: `'[{"channel": "handlers", "name": "nightly", "version": 1, "mark": "off"}]'`,
  move_event_schedules: `'report_due', '[{"key": "1", "nextAt": 1000}]'`,
  next_incoming_ordinal: '',
  note_backlogs: '',
  note_purge: `'handlers', '{"id": 1}'`,
  note_recording: `'', '{"application": "job", "isProduction": true, "types": ["order_paid"]}'`,
  purge_event_schedules: `'handlers', '{"id": 1}'`,
  purge_repeats: `'handlers', '{"id": 1}'`,
  record_repeats: `'[{"id": "${randomUUID()}", "event_id": "${eventId}", "channel": "post", "first_delivery_id": "${deliveryId}"}]', true`,
  record_story: `'', '[{"event_id": "${eventId}", "delivery_id": "${deliveryId}", "kind": "subject", "name": "order:1"}]', NULL, NULL, NULL`,
  record_subject: `'', '${eventId}', '${deliveryId}', 'subject', 'order:1'`,
  remove_event_schedule: `'report_due', '1'`,
  report_application: `'${processId}'`,
  report_email_sender: `'${processId}', 'shop@example.com'`,
  report_environment: 'true',
  report_event_retention: `'${processId}', 1000`,
  report_off_schedules: `'${processId}', '[{"name": "nightly"}]'`,
  report_process: `'${report(randomUUID())}'`,
  report_retentions: `'${processId}', '{"mail failed": "1000"}'`,
  report_shutdown_hooks: `'${processId}', true`,
  review_subscriptions: `'${processId}'`,
  run_event_schedule: `'report_due', '1', 'operator'`,
  save_backfill: `'handlers', '{"crm (order_paid)"}', NULL`,
  save_event_schedule: `'${eventSchedule('2')}'`,
  save_schedules: `'${schedule('hourly')}', 'shop'`,
  set_environment: `'development'`,
  take_seat: `'crm', 1, '${deliveryId}', gen_random_uuid(), '{}'`,
  unsubscribe_handler: `'crm'`,
  webhook_order_at_commit: `'{${deliveryId}}'`,
};

/** The functions that change deliveries that exist, or how they are sent, and those for dedupe keys. */
const onlyForSenders = [
  'drop_ended_streaks',
  'fail_event_schedules',
  'give_up_streak',
  'lock_or_free_keys',
  'mark_schedules',
  'move_event_schedules',
  'note_purge',
  'purge_event_schedules',
  'purge_repeats',
  'record_repeats',
  'report_environment',
  'run_event_schedule',
  'save_backfill',
  'save_schedules',
  'set_environment',
  'take_seat',
  'unsubscribe_handler',
];

beforeAll(() =>
  database.query(`
    CREATE ROLE ${analyst} IN ROLE pg_read_all_data;
    CREATE ROLE ${web}; ${grantsOf('rights-of-recording', 'web', web).join(';')};
    CREATE ROLE ${gateway} NOINHERIT IN ROLE ${web}; GRANT USAGE ON SCHEMA deliveries TO ${gateway};
    SELECT deliveries.report_process('${report(processId)}');
    SELECT deliveries.report_event_retention('${processId}', 2000);
    SELECT deliveries.save_schedules('${schedule('nightly')}', 'shop');
    SELECT deliveries.save_event_schedule('${eventSchedule('1')}');
    INSERT INTO deliveries.delivery_handlers (channel, destination, name, type, subscribed, application, settings, backfill)
    VALUES ('handlers', 'crm (order_paid)', 'crm', 'order_paid', true, 'shop', '{}', '{}');
    UPDATE deliveries.delivery_processes SET handlers = '[{"channel": "handlers", "name": "crm"}]';
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, status, dedupe_key, due_at, created_at, settled_at)
    VALUES (gen_random_uuid(), gen_random_uuid(), 'handlers', 'crm (order_paid)', '{}', 'succeeded', 'ended', now(), now(), now());
    INSERT INTO deliveries.delivery_repeats
    VALUES ('${eventId}', '${processId}', 'handlers', 'crm', '${deliveryId}', deliveries.hashed_recipient('{"id": 1}'));
    INSERT INTO deliveries.delivery_streaks VALUES ('${deliveryId}', 'handlers', now(), 1, false, 'timeout')`),
);

/** Returns the rows of all our tables, and the values of our sequences. */
const readEverything = (): Promise<unknown> =>
  database.query(`
    SELECT relname, query_to_xml(format('SELECT * FROM %s', oid::regclass), true, false, '')::text AS rows
      FROM pg_class WHERE relnamespace = 'deliveries'::regnamespace AND relkind IN ('r', 'S') ORDER BY relname`);

/** Whether a call of the function changes anything after the statement `become`. The call is rolled back. */
async function changesAnything(name: string, become: string): Promise<boolean> {
  await database.query('BEGIN');
  try {
    const before = await readEverything();
    await database.query(`SAVEPOINT call; ${become}`);
    await database.query(`SELECT deliveries.${name}(${writingCalls[name]})`).catch(async (error: { code?: string }) => {
      if (error.code !== '42501') throw error;
      await database.query('ROLLBACK TO call');
    });
    await database.query('RESET SESSION AUTHORIZATION; RESET ROLE');
    return JSON.stringify(await readEverything()) !== JSON.stringify(before);
  } finally {
    await database.query('ROLLBACK');
  }
}

/** Returns the functions whose calls change something after the statement `become`. */
async function functionsThatWrite(become: string): Promise<string[]> {
  const names: string[] = [];
  for (const name of Object.keys(writingCalls)) if (await changesAnything(name, become)) names.push(name);
  return names;
}

interface StoredFunction {
  readonly name: string;
  readonly source: string;
  readonly runsAsOwner: boolean;
  readonly isTrigger: boolean;
  readonly analystMayCall: boolean;
}

const listFunctions = (): Promise<StoredFunction[]> =>
  database.query<StoredFunction>(`
    SELECT proname AS name, pg_get_functiondef(oid) AS source, prosecdef AS "runsAsOwner",
           prorettype = 'trigger'::regtype AS "isTrigger", has_function_privilege('${analyst}', oid, 'EXECUTE') AS "analystMayCall"
      FROM pg_proc WHERE pronamespace = 'deliveries'::regnamespace ORDER BY proname`);

/** Whether a function has a statement that may write, or calls a function that has one. */
function mayWrite({ name, source }: StoredFunction, all: readonly StoredFunction[]): boolean {
  const code = source.replaceAll(/--.*|'(INSERT|UPDATE|DELETE)'|FOR UPDATE/g, '');
  if (/\b(INSERT|UPDATE|DELETE|MERGE|TRUNCATE|EXECUTE|CALL|nextval|setval)\b/i.test(code)) return true;
  const others = all.filter((other) => other.name !== name);
  return others.some((other) => code.includes(`.${other.name}(`) && mayWrite(other, others));
}

describe('the functions that run with the rights of their owner', () => {
  it('each have a call in this file if they write, which changes something for the owner', async () => {
    const all = await listFunctions();
    const writers = all.filter((each) => each.runsAsOwner && !each.isTrigger && mayWrite(each, all));
    expect(Object.keys(writingCalls)).toEqual(writers.map(({ name }) => name));
    expect(await functionsThatWrite('RESET ROLE')).toEqual(Object.keys(writingCalls));
  });

  // A role that may execute a trigger function can attach it to a temporary table, and choose the rows that it gets.
  it('can’t be used in the triggers of a role that may only read', async () => {
    const triggers = (await listFunctions()).filter(({ runsAsOwner, isTrigger }) => runsAsOwner && isTrigger);
    expect(triggers.length).toBeGreaterThan(10);
    expect(triggers.filter(({ analystMayCall }) => analystMayCall).map(({ name }) => name)).toEqual([]);
  });

  describe.each(['SET SESSION AUTHORIZATION', 'SET ROLE'])('after %s', (become) => {
    it('change nothing for a role that may only read', async () => {
      expect(await functionsThatWrite(`${become} ${analyst}`)).toEqual([]);
    });

    it('let a role that only records store stories and reports, and nothing else', async () => {
      const allowed = Object.keys(writingCalls).filter((name) => !onlyForSenders.includes(name));
      expect(await functionsThatWrite(`${become} ${web}`)).toEqual(allowed);
    });
  });

  // The application switches roles in its transactions, but our own connections keep the role of the login.
  it('store the reports of a login that may record only after SET ROLE', async () => {
    const reports = Object.keys(writingCalls).filter(
      (name) => /^(report_|review_|note_backlogs)/.test(name) && !onlyForSenders.includes(name),
    );
    expect(await functionsThatWrite(`SET SESSION AUTHORIZATION ${gateway}`)).toEqual(reports);
  });

  it('number an incoming delivery at the commit, even if the transaction has switched to a role without rights', async () => {
    await database.query(`
      BEGIN; SET LOCAL ROLE ${web};
      INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at) VALUES ('${eventId}', 'order_paid', '{}', '{}', now());
      SET LOCAL ROLE ${analyst}; COMMIT`);
    expect(
      await database.query(
        `SELECT ordinal = last_value AS counted FROM deliveries.deliveries, deliveries.incoming_order WHERE status = 'pending'`,
      ),
    ).toEqual([{ counted: true }]);
  });
});
