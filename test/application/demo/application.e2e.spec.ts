import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { currentVersion } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { applicationMigrations } from '../../../migrations/application';
import { startApplication } from '../../../src/application';
import { readEnvironment } from '../../../src/configuration';
import { post } from '../../../src/demo/api';
import { createTestCa } from '../../support/certificates';
import { isLongRun } from '../../support/long-run';
import { startReceiver } from '../../support/partner-receiver';
import { newSecrets } from '../../../src/secrets';
import { addresses as pages } from '../../../src/start-page/start-page.controller';
import { type CommandResult, runCommand } from '../../support/operators/commands';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { endOf, runTsWithWait, spawnTs, type TsChildEnd } from '../../support/ts-child';
import { until } from '../../support/until';

const migrationsLock = "hashtextextended('nest-deliveries migrations of deliveries', 0)";

const databases: TestDatabase[] = [];
const clients: Client[] = [];

afterAll(async () => {
  await Promise.all(clients.map((client) => client.end()));
  await Promise.all(databases.map((database) => database.drop()));
});

async function emptyDatabase(): Promise<TestDatabase> {
  const database = await createTestDatabase({ empty: true });
  databases.push(database);
  return database;
}

/** A connection for holding locks. */
async function holder(database: TestDatabase): Promise<Client> {
  const client = new Client({ connectionString: database.url });
  clients.push(client);
  await client.connect();
  return client;
}

/** Waits until at least `count` statements that contain `text` are blocked by a lock. */
const waiting = (database: TestDatabase, count: number, text = ''): Promise<boolean> =>
  until(
    `${count} statements wait for a lock`,
    async () => {
      const rows = await database.query(
        `SELECT FROM pg_stat_activity
        WHERE datname = current_database() AND wait_event_type = 'Lock' AND position($1 IN query) > 0`,
        [text],
      );
      return rows.length >= count;
    },
    60_000,
  );

const migrate = (url: string | undefined, ...args: string[]): Promise<CommandResult> =>
  runCommand(['migrate', ...args], url);

const migrateInOwnProcess = (url: string) =>
  runTsWithWait('src/cli.ts', { args: ['migrate'], env: { DATABASE_URL: url } });

const operatorToken = 'known-to-operators';

/** A replica started like `npm start`. */
class Served {
  readonly child: ChildProcess;
  readonly end: Promise<TsChildEnd>;
  private output = '';

  constructor(url: string) {
    this.child = spawnTs('src/main.ts', { env: { DATABASE_URL: url, PORT: '0', OPERATOR_TOKEN: operatorToken } });
    this.end = endOf(this.child);
    this.child.stdout?.on('data', (text: string) => (this.output += text));
  }

  /** The only URL that it prints. */
  async address(): Promise<string> {
    await Promise.race([
      until('the replica has started', () => this.output.includes('Press Ctrl-C to stop.'), 60_000),
      this.end,
    ]);
    const addresses = this.output.match(/http:\S+/g) ?? [];
    if (addresses.length !== 1) throw new Error(`It should print one URL: ${this.output}`);
    return addresses[0];
  }

  async signal(): Promise<TsChildEnd> {
    this.child.kill('SIGTERM');
    return this.end;
  }
}

const replicaCount = isLongRun ? 3 : 2;

describe(`${replicaCount} replicas and the command migrate start on an empty database`, () => {
  const replicas: Served[] = [];
  let database: TestDatabase;

  afterAll(() => {
    for (const { child } of replicas) child.kill('SIGKILL');
  });

  it('all start, and each migration was applied once', async () => {
    database = await emptyDatabase();
    // Two locks block the first statement of the application's migrations and of the libraries' migrations.
    const [own, libraries] = await Promise.all([holder(database), holder(database)]);
    await own.query('BEGIN; CREATE TABLE application_migrations ()');
    await libraries.query(`BEGIN; SELECT pg_advisory_xact_lock(${migrationsLock})`);
    replicas.push(...Array.from({ length: replicaCount }, () => new Served(database.url)));
    const command = migrateInOwnProcess(database.url);
    await waiting(database, replicaCount + 1);
    await own.query('ROLLBACK');
    await waiting(database, replicaCount + 1, migrationsLock);
    await libraries.query('ROLLBACK');
    expect(await command).toMatchObject({ code: 0, stderr: '' });
    await Promise.all(replicas.map((replica) => replica.address()));
    const versions = await database.query('SELECT version FROM deliveries.schema_migrations');
    expect(versions).toHaveLength(currentVersion);
    expect(await database.query('SELECT FROM application_migrations')).toHaveLength(applicationMigrations.length);
  });

  it('the printed URL leads to pages that work', async () => {
    const address = await replicas[0]!.address();
    const addresses = pages.map(({ path }) => address + path);
    const login = `Basic ${btoa(`ada:${operatorToken}`)}`;
    const answers = await Promise.all(addresses.map((each) => fetch(each, { headers: { authorization: login } })));
    expect(answers.map(({ status }) => status)).toEqual(addresses.map(() => 200));
    const strangers = await Promise.all(addresses.map((each) => fetch(each)));
    const closed = pages.map(({ path }) => (path.startsWith('/admin') ? 401 : 200));
    expect(strangers.map(({ status }) => status)).toEqual(closed);
    const page = await answers[0]!.text();
    for (const path of ['/api', '/accounts', '/partners', '/metrics', '/health/ready']) {
      expect(page).toContain(`href="${path}"`);
    }
  });

  it('with DATABASE_URL, no page signs a browser in', async () => {
    const address = await replicas[0]!.address();
    const paths = ['/account', '/account/sign-in', '/account/announcement', '/verify'];
    const answers = await Promise.all(paths.map((path) => fetch(address + path, { method: 'POST' })));
    expect(answers.map(({ status }) => status)).toEqual(paths.map(() => 404));
    expect(await (await fetch(`${address}/inbox`)).text()).toContain('Use the API');
  });

  it('SIGTERM ends them with exit code 0 and no output; a second signal ends a hanging one immediately with 1', async () => {
    const [hanging, ...others] = replicas;
    const ends = await Promise.all(others.map((replica) => replica.signal()));
    expect(ends.map(({ code, stderr }) => ({ code, stderr }))).toEqual(others.map(() => ({ code: 0, stderr: '' })));

    const lock = await holder(database);
    await lock.query('BEGIN; LOCK TABLE deliveries.deliveries IN ACCESS EXCLUSIVE MODE');
    // A claim is blocked, and a graceful shutdown would wait for it.
    await waiting(database, 1);
    const signals = setInterval(() => hanging!.child.kill('SIGTERM'), 50);
    const { code } = await hanging!.end;
    clearInterval(signals);
    await lock.query('ROLLBACK');
    expect(code).toBe(1);
  });
});

describe('the command migrate', () => {
  it('leaves no changes when killed halfway, and the next run applies all migrations', async () => {
    const database = await emptyDatabase();
    await database.query('CREATE SCHEMA deliveries');
    // The migration creates two tables and then waits for the lock on this table's name.
    const lock = await holder(database);
    await lock.query('BEGIN; CREATE TABLE deliveries.delivery_attempts ()');
    const child = spawnTs('src/cli.ts', { args: ['migrate'], env: { DATABASE_URL: database.url } });
    await waiting(database, 1);
    child.kill('SIGKILL');
    await once(child, 'exit');
    await lock.query('ROLLBACK');
    await until('the killed command’s lock is released', async () => {
      const others = await database.query(`
        SELECT FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())
           AND locktype = 'advisory'`);
      return others.length === 0;
    });
    expect(
      await database.query("SELECT relname FROM pg_class WHERE relnamespace = 'deliveries'::regnamespace"),
    ).toEqual([]);

    const { code, stdout } = await migrate(database.url);
    expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringMatching(/^Applied version 1: /) });
  });

  it('--status exits with 1 if the schema is outdated, and --sql prints the missing migrations', async () => {
    const database = await emptyDatabase();
    const before = await migrate(database.url, '--status');
    const script = await migrate(undefined, '--sql');
    const rest = await migrate(undefined, '--sql', '--from', String(currentVersion));
    expect(before).toMatchObject({ code: 1, stdout: expect.stringContaining('version 0'), stderr: '' });
    expect(script).toMatchObject({ code: 0, stderr: '' });
    expect(rest).toMatchObject({ code: 0, stdout: '-- The schema is up to date.\n' });
    expect(await database.query("SELECT to_regnamespace('deliveries') AS found")).toEqual([{ found: null }]);

    await database.query(script.stdout);
    const after = await migrate(database.url, '--status');
    const again = await migrate(database.url);
    expect(after).toMatchObject({ code: 0, stdout: expect.stringContaining('up to date'), stderr: '' });
    expect(again).toMatchObject({ code: 0, stdout: expect.stringContaining('nothing to do'), stderr: '' });
  });

  it('prints one line if it fails, doesn’t hang, and exits with 2 for wrong usage', async () => {
    // Accepts connections but never responds.
    const silent = createServer().listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const silence = await migrateInOwnProcess(`postgres://127.0.0.1:${port}/x`);
    silent.close();
    const refused = await migrate('postgres://127.0.0.1:1/x', '--status');
    const unnamed = await migrate(undefined);
    const wrong = [await migrate(undefined, '--nonsense'), await migrate(undefined, '--status', '--sql')];
    expect(silence.waited).toBeLessThan(10_000);
    for (const { code, stdout, stderr } of [refused, silence, unnamed]) {
      expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
      expect(stderr).toMatch(/^nest-deliveries: [^\n]+\n$/);
    }
    expect(refused.stderr).toMatch(/PostgreSQL cannot be reached: .*ECONNREFUSED 127\.0\.0\.1:1/);
    expect(unnamed.stderr).toContain('DATABASE_URL is not set');
    expect(wrong.map(({ code, stdout }) => ({ code, stdout }))).toEqual(wrong.map(() => ({ code: 2, stdout: '' })));
    for (const { stderr } of wrong) expect(stderr).toMatch(/^error: [^\n]+\n$/);
  });
});

describe('the application', () => {
  it('disables operator routes in production without a token, and rejects tokens that are easy to guess', () => {
    const production = {
      NODE_ENV: 'production',
      PUBLIC_URL: 'https://a.example',
      SECRETS: JSON.stringify(newSecrets()),
    };
    expect(readEnvironment(production).operatorToken).toBeUndefined();
    const [one, other] = [readEnvironment({}), readEnvironment({})];
    expect(one.operatorToken).toMatch(/^[\w-]{16}$/);
    expect(one.operatorToken).not.toBe(other.operatorToken);
    expect(() => readEnvironment({ OPERATOR_TOKEN: 'hunter2' })).toThrow(/^OPERATOR_TOKEN must be 16 to 200 letters/);
    expect(() => readEnvironment({ OPERATOR_TOKEN: 'hunter2' })).not.toThrow(/hunter2/);
  });

  it('notifies partners of committed accounts, and rejects invalid requests with a message', async () => {
    const database = await emptyDatabase();
    const ca = await createTestCa();
    const receiver = await startReceiver('Acme', await ca.issue({ hosts: ['127.0.0.1'] }));
    const application = await startApplication(
      {
        databaseUrl: database.url,
        replica: 'T',
        deliveries: { pollInterval: 50 },
        outboundHttp: { testMode: { ca: ca.certificate } },
      },
      0,
      ['error', 'fatal'],
    );
    const api = (path: string, body: unknown) => post(application.url + path, body);
    try {
      const partner = { name: 'Acme', endpoint: receiver.url };
      expect((await api('/partners', partner)).status).toBe(201);
      expect((await api('/accounts', { handle: 'ada' })).status).toBe(201);
      const refusals = await Promise.all([
        api('/partners', partner),
        api('/partners', { ...partner, name: '' }),
        api('/partners', { name: 'B', endpoint: 'http://acme.example/' }),
        api('/partners', { name: 'B', endpoint: 'https://10.0.0.1/' }),
        api('/accounts', {}),
        api('/accounts', { handle: 'Ada Lovelace' }),
        api('/accounts/import', { handles: [] }),
        api('/accounts/import', { handles: ['alan', 'ada'] }),
      ]);
      expect(refusals.map(({ status }) => status)).toEqual([409, 400, 400, 400, 400, 400, 400, 409]);
      for (const { body } of refusals) expect((body as { message: string }).message).toMatch(/^\S+ .+\.$/);

      const stored = await until('the partner is notified', async () => {
        const [row] = await database.query<{ id: string }>(
          `SELECT id FROM deliveries.deliveries WHERE channel = 'partner_notification' AND status = 'succeeded' AND attempts = 1`,
        );
        return row;
      });
      expect(receiver.arrivals).toMatchObject([{ handle: 'ada', deliveryId: stored.id, replica: 'T' }]);
    } finally {
      await application.close();
      receiver.close();
    }
  });
});
