import { createServer } from 'node:net';
import { neededRights } from '../../../../libs/queue/src';
import { runCommand } from '../../../support/operators/commands';
import { enqueue } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { listen } from '../../../support/servers/listen';
import { startPgBouncer, testWithPgBouncer } from '../../../support/servers/pgbouncer';
import { startDeliveriesApp } from '../../../support/deliveries-app';
import { grantsOf } from '../../../support/documented-grants';
import { createTestDatabase, databaseUrl, type TestDatabase } from '../../../support/test-database';
import { runTs } from '../../../support/ts-child';

// tls.extended.spec.ts has the faults of TLS and passwords.

let database: TestDatabase;
let closing: (() => unknown)[];

beforeEach(async () => {
  database = await createTestDatabase();
  closing = [() => database.drop()];
});

afterEach(async () => {
  for (const close of closing.toReversed()) await close();
});

/** Everything but what is fine, as lines. */
async function complaints(url: string): Promise<{ code: number | null; lines: string[] }> {
  const { code, stdout, stderr } = await runCommand(['doctor', '--json'], url);
  expect(stderr).toBe('');
  const { ok, findings } = JSON.parse(stdout) as { ok: boolean; findings: Record<string, string>[] };
  expect(ok).toBe(code === 0);
  const lines = findings
    .filter(({ status }) => status !== 'ok')
    .map(({ status, topic, text, action }) => `${status} ${topic}: ${text} ${action ?? ''}`);
  return { code, lines };
}

/** Leaves a due delivery, in a database that has its identity. */
async function record(): Promise<void> {
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  const app = await startDeliveriesApp(database.url, [mail.type], { workers: 0 });
  await app.workers.sendDue();
  await enqueue(app, mail, [{}]);
  await app.close();
}

async function asRole(...changes: string[]): Promise<string> {
  const role = `role_${database.name}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'secret'`);
  closing.push(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  for (const grant of [...grantsOf('rights', 'application', role), ...changes.map((change) => `${change} ${role}`)]) {
    await database.query(grant);
  }
  return Object.assign(new URL(database.url), { username: role, password: 'secret' }).toString();
}

const after = (sql: string) => async (): Promise<string> => {
  await record();
  await database.query(sql.replace('DATABASE', `DATABASE ${database.name}`));
  return database.url;
};
const anHourAgo = `UPDATE deliveries.deliveries SET due_at = now() - interval '1 hour'`;
const pause = (channel: string, reason: string): string =>
  `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since) VALUES ('${channel}', '', '${reason}', now())`;

const faults: [string, () => Promise<string> | string, RegExp][] = [
  [
    'a server that ends each connection',
    async () => {
      const server = createServer((socket) => socket.destroy());
      closing.push(() => server.close());
      return `postgres://ada:secret@127.0.0.1:${await listen(server)}/shop`;
    },
    /connection: PostgreSQL cannot be reached: .* firewall/,
  ],
  [
    'a missing database',
    () => databaseUrl(database.url, 'misspelled'),
    /connection: The database does not exist.*misspelled/,
  ],
  [
    'a read-only database',
    after('ALTER DATABASE SET default_transaction_read_only = on'),
    /settings: .*default_transaction_read_only/,
  ],
  [
    'skipped triggers',
    after('ALTER DATABASE SET session_replication_role = replica'),
    /settings: session_replication_role is replica/,
  ],
  [
    'another encoding',
    async () => {
      const name = `${database.name}_latin`;
      await database.query(`CREATE DATABASE ${name} TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'`);
      closing.push(() => database.query(`DROP DATABASE ${name} WITH (FORCE)`));
      await runCommand(['migrate'], databaseUrl(database.url, name));
      return databaseUrl(database.url, name);
    },
    /settings: The encoding of the database is LATIN1/,
  ],
  ['missing tables', after('DROP SCHEMA deliveries CASCADE'), /schema: .*has no tables.*npx nest-deliveries migrate/],
  [
    'an old schema',
    after('DELETE FROM deliveries.schema_migrations WHERE version > 4'),
    /schema: .*is at version 4 of/,
  ],
  [
    'disabled triggers',
    after('ALTER TABLE deliveries.deliveries DISABLE TRIGGER ALL'),
    /schema: .*ALTER TABLE deliveries.deliveries ENABLE/,
  ],
  [
    'missing rights',
    () => asRole('REVOKE UPDATE, DELETE ON deliveries.deliveries FROM'),
    /rights: .* GRANT UPDATE, DELETE ON deliveries.deliveries TO role_\w+;$/,
  ],
  ['a paused copy', after(`${anHourAgo}; ${pause('*', 'copied_database')}`), /pauses: .*is a copy.*resume --all/],
  [
    'a copy on which no process has started',
    after('UPDATE deliveries.database_identity SET table_oid = 1'),
    /pauses: This database is a copy/,
  ],
  [
    'deliveries without a process',
    after(anHourAgo),
    /deliveries: .*"mail" has been due for 36\d\d s, and no process sends it/,
  ],
  [
    'deliveries of a removed handler',
    after(`${anHourAgo}; UPDATE deliveries.deliveries SET channel = 'handlers'`),
    /deliveries: .*no process runs it.*If the handler was removed or renamed, restore it/,
  ],
  [
    'workers that are behind',
    after(
      `${anHourAgo}; INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded) VALUES ('mail', '', now(), 5)`,
    ),
    /deliveries: .*the workers are behind/,
  ],
];

test.each(faults)('names %s, and nothing else', async (_what, setUp, words) => {
  expect(await complaints(await setUp())).toEqual({
    code: 1,
    lines: [expect.stringMatching(new RegExp(`^problem ${words.source}`))],
  });
});

/* oxlint-disable jest/no-standalone-expect -- `testWithPgBouncer` is a test block */
testWithPgBouncer('names a pooler that swallows notifications', async () => {
  const bouncer = await startPgBouncer(database.url);
  closing.push(() => bouncer.close());
  expect(await complaints(bouncer.url)).toEqual({
    code: 1,
    lines: [expect.stringMatching(/^note pooler: /), expect.stringMatching(/^problem listen: .*listen: { connection/)],
  });
});
/* oxlint-enable jest/no-standalone-expect */

test('finds nothing on a healthy database, with the documented rights, and changes nothing', async () => {
  await record();
  const url = await asRole();
  const all = Object.keys(neededRights).map((table) => `SELECT xmin::text, t::text FROM deliveries.${table} t`);
  const rows = (): Promise<unknown> => database.query(all.join(' UNION ALL '));
  const before = await rows();
  expect(await complaints(url)).toEqual({ code: 0, lines: [] });
  expect(await rows()).toEqual(before);
});

test('missing rights for a part that may be unused are a note', async () => {
  const url = await asRole('REVOKE DELETE ON deliveries.webhook_inbox FROM');
  expect(await complaints(url)).toEqual({
    code: 0,
    lines: [expect.stringMatching(/^note rights: .*inbox.* GRANT DELETE ON/)],
  });
});

test('a pause by an operator is a note', async () => {
  const url = await after(`${anHourAgo}; ${pause('mail', 'operator')}`)();
  expect(await complaints(url)).toEqual({
    code: 0,
    lines: [expect.stringMatching(/^note pauses: Channel "mail" is paused/)],
  });
});

test('its last line counts the notes, and the exit code stays 0', async () => {
  const url = await after(`${anHourAgo}; ${pause('mail', 'operator')}`)();
  const { code, stdout } = await runCommand(['doctor'], url);
  expect([code, stdout.split('\n').at(-2)]).toEqual([0, 'No problems found. See the note above.']);
});

test('npx nest-deliveries has it, and prints a line for each topic', async () => {
  const { code, stdout } = await runTs('libs/commands/src/bin.ts', {
    args: ['doctor'],
    env: { DATABASE_URL: database.url },
  });
  const topics = ['connection', 'settings', 'pooler', 'listen', 'schema', 'rights', 'pauses', 'deliveries'];
  expect(stdout.split('\n')).toEqual([
    ...topics.map((topic) => expect.stringMatching(`^ok +${topic} +\\w`)),
    '',
    'No problems found.',
    '',
  ]);
  expect(code).toBe(0);
});
