import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { DeliveriesHealthIndicator, Obstacles } from 'nest-deliveries';
import { Client } from 'pg';
import { applyMigrations } from '../../../migrations';
import { startPostgres } from '../../../scripts/postgres/start-postgres';
import { startDeliveriesApp, type DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import type { TestDatabase } from '../../support/test-database';
import { captureLog } from '../../support/captured-log';
import { enqueue } from '../../support/channels/enqueue';
import { until } from '../../support/until';
import { countByStatus } from '../../support/database/rows';
import { scriptedChannel } from '../../support/channels/scripted-channel';

const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
const letters = scriptedChannel({ name: 'letters', maxAge: '1d', workers: 3 });

let replicas: DeliveriesApp[] = [];
/** Log lines of all replicas. */
let lines: string[];

const { database } = useApp({
  async tearDown() {
    await Promise.all(replicas.map((replica) => replica.close()));
    replicas = [];
  },
});

/** Two applications with several workers and channels each. */
async function start(url: string, options: object = {}): Promise<void> {
  for (let count = 0; count < 2; count += 1) {
    replicas.push(await startDeliveriesApp(url, [mail.type, letters.type], { listen: false, ...options }));
  }
  lines = captureLog();
}

const linesWith = (pattern: RegExp): string[] => lines.filter((line) => pattern.test(line));
const send = async (): Promise<void> => {
  for (const channel of [mail, letters]) await enqueue(replicas[0]!, channel, [{}]);
};
const disconnect = (client: Pick<TestDatabase, 'query'>): Promise<unknown> =>
  client.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                 WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'`);

/** Checks that each replica logs the problem once and readiness reports it, while liveness stays up. */
async function isReported(pattern: RegExp, readiness: object): Promise<void> {
  await until(`both replicas log ${pattern.source}`, () => linesWith(pattern).length >= 2);
  for (const { module } of replicas) {
    const health = module.get(DeliveriesHealthIndicator);
    expect((await health.readiness()).deliveries).toMatchObject(readiness);
    expect(health.liveness().deliveries.status).toBe('up');
  }
}

async function isOver(pattern: RegExp): Promise<void> {
  await until(`both replicas log ${pattern.source}`, () => linesWith(pattern).length >= 2);
  await until('everything is sent', async () => !(await countByStatus(database))['pending']);
  await until('nothing is left', () => replicas.every(({ module }) => module.get(Obstacles).current.length === 0));
}

test('a read-only database', async () => {
  await start(database.url);
  const readOnly = (value: string): Promise<unknown> =>
    database.query(`ALTER DATABASE ${database.name} SET default_transaction_read_only = ${value}`);
  await send();
  await until('all deliveries are sent', async () => !(await countByStatus(database))['pending']);
  await readOnly('on');
  await disconnect(database);
  await database.query(`SET default_transaction_read_only = off`);
  // Workers only claim, and notice the problem, if something is due.
  await database.query(`INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, due_at, created_at)
    VALUES (gen_random_uuid(), gen_random_uuid(), 'mail', 'by hand', '{}', now(), now())`);
  const sentence = /^Deliveries are not sent: the database is read-only\. Connect the workers to the primary/;
  await isReported(sentence, {
    status: 'degraded',
    degraded: expect.arrayContaining([expect.stringMatching(sentence)]),
  });
  await readOnly('off');
  await disconnect(database);
  await isOver(/^Solved: Deliveries are not sent: the database is read-only\.$/);
  expect(linesWith(sentence)).toHaveLength(2);
});

test('a revoked privilege', async () => {
  const role = `workers_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'of the test'`);
  try {
    await database.query(`GRANT USAGE ON SCHEMA deliveries TO ${role}`);
    await database.query(`GRANT ALL ON ALL TABLES IN SCHEMA deliveries TO ${role}`);
    await start(database.url, { connection: { user: role, password: 'of the test' } });
    await database.query(`REVOKE UPDATE ON deliveries.deliveries FROM ${role}`);
    await send();
    const sentence = /^Deliveries are not sent: permission denied for table deliveries\. Grant the privileges/;
    await isReported(sentence, {
      status: 'degraded',
      degraded: expect.arrayContaining([expect.stringMatching(sentence)]),
    });
    await database.query(`GRANT UPDATE ON deliveries.deliveries TO ${role}`);
    await isOver(/^Solved: Deliveries are not sent: permission denied/);
    expect(linesWith(sentence)).toHaveLength(2);
  } finally {
    await Promise.all(replicas.map((replica) => replica.close()));
    await database.query(`DROP OWNED BY ${role}`);
    await database.query(`DROP ROLE ${role}`);
  }
});

test('a changed password', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'passwords-'));
  const rules = join(folder, 'pg_hba.conf');
  writeFileSync(rules, 'host all workers all scram-sha-256\nhost all all all trust\n');
  chmodSync(folder, 0o755);
  const server = await startPostgres({ settings: { hba_file: rules } });
  const admin = new Client({ connectionString: server.url });
  await admin.connect();
  const query = async (sql: string, values?: unknown[]): Promise<never[]> =>
    (await admin.query(sql, values)).rows as never[];
  try {
    await applyMigrations(query, 'deliveries');
    await query(`CREATE ROLE workers SUPERUSER LOGIN PASSWORD 'first'`);
    const url = new URL(server.url);
    url.username = 'workers';
    url.password = 'first';
    // A second connection could still be logging in with the old password, and survive the disconnect.
    await start(url.toString(), { poolSize: 1 });
    await query(`ALTER ROLE workers PASSWORD 'second'`);
    await disconnect({ query });
    const sentence = /^PostgreSQL rejects the login of the workers \(28P01\)\. Correct the user or password/;
    await isReported(sentence, { status: 'down', database: '28P01' });
    await query(`ALTER ROLE workers PASSWORD 'first'`);
    await until('both continue', () => linesWith(/^PostgreSQL responds again\. Workers continue\.$/).length === 2);
    expect(linesWith(sentence)).toHaveLength(2);
    await Promise.all(replicas.map((replica) => replica.close()));
  } finally {
    await admin.end();
    await server.stop();
    rmSync(folder, { recursive: true });
  }
});

test('a claim that PostgreSQL rejects for one channel', async () => {
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$`);
  await database.query(`CREATE TRIGGER refuse BEFORE UPDATE ON deliveries.deliveries
    FOR EACH ROW WHEN (old.channel = 'letters') EXECUTE FUNCTION refuse()`);
  await start(database.url);
  await send();
  const sentence = /^Deliveries of channel "letters" are not sent: PostgreSQL refuses to claim them \(P0001\)\./;
  await isReported(sentence, {
    status: 'degraded',
    degraded: expect.arrayContaining([expect.stringMatching(sentence)]),
  });
  await until('the other channel sends', async () => (await countByStatus(database))['succeeded'] === 1);
  await database.query('DROP TRIGGER refuse ON deliveries.deliveries');
  await isOver(/^Solved: Deliveries of channel "letters" are not sent/);
  expect(linesWith(sentence)).toHaveLength(2);
});

test('a claim that PostgreSQL rejects, until the delivery is deleted', async () => {
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$`);
  await database.query(
    'CREATE TRIGGER refuse BEFORE UPDATE ON deliveries.deliveries FOR EACH ROW EXECUTE FUNCTION refuse()',
  );
  await start(database.url);
  await enqueue(replicas[0]!, letters, [{}]);
  const sentence = /^Deliveries of channel "letters" are not sent/;
  await isReported(sentence, { status: 'degraded', degraded: [expect.stringMatching(sentence)] });
  await database.query('DELETE FROM deliveries.deliveries');
  await isOver(/^Solved: Deliveries of channel "letters" are not sent/);
  expect(linesWith(sentence)).toHaveLength(2);
});

test('a claim that PostgreSQL rejects is not solved by one that skips the locked row', async () => {
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$`);
  await database.query(
    'CREATE TRIGGER refuse BEFORE UPDATE ON deliveries.deliveries FOR EACH ROW EXECUTE FUNCTION refuse()',
  );
  await start(database.url, { run: [] });
  const [app] = replicas as [DeliveriesApp];
  await enqueue(app, letters, [{}]);
  await expect(app.workers.sendDue()).rejects.toThrow('refused');
  await database.query('BEGIN; SELECT FROM deliveries.deliveries FOR UPDATE');
  expect(await app.workers.sendDue()).toBeUndefined();
  await database.query('ROLLBACK');
  await expect(app.workers.sendDue()).rejects.toThrow('refused');
  // Without another refusal, the empty claim would end the obstacle after 3 s.
  await delay(3_200);
  expect(app.module.get(Obstacles).current).toHaveLength(1);
  expect(linesWith(/^Solved/)).toEqual([]);
});

test('a paused channel, which is not an error', async () => {
  await start(database.url);
  const errors: string[] = [];
  lines = captureLog(errors);
  await replicas[0]!.operations.pause({ channel: 'mail' }, { actor: 'ada' });
  await send();
  const sentence =
    /^Channel "mail" is paused by ada\. Resume it on the dashboard, or with "npx nest-deliveries resume mail"\.$/;
  await isReported(sentence, {
    status: 'degraded',
    degraded: expect.arrayContaining([expect.stringMatching(sentence)]),
  });
  await replicas[0]!.operations.resume({ channel: 'mail' }, { actor: 'ada' });
  await isOver(/^Channel "mail" is no longer paused\.$/);
  expect(linesWith(sentence)).toHaveLength(2);
  expect(errors).toEqual([]);
});
