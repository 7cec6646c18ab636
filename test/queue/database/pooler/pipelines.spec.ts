import { Client } from 'pg';
import { waitingSql } from '../../../../libs/queue/src/workers/claim/poll.sql';
import { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import { captureLog } from '../../../support/captured-log';
import { insertUnordered } from '../../channels/order/support/crowd';
import { grantsOf } from '../../../support/documented-grants';
import { startTcpProxy } from '../../../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { poolerLineTo } from './pooler-line';
import { kindOf, skipTime, watchRoundTrips } from './round-trips';

const schema = '"deliveries"';
const deadline = new Date('2055-02-03T04:05:06.789Z');
const plainTransaction = ['BEGIN', 'text', 'COMMIT'];

let database: TestDatabase;
let role: string;
const closing: (() => unknown)[] = [];

beforeEach(async () => {
  captureLog();
  database = await createTestDatabase();
  role = `${database.name}_role`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  await insertUnordered(database, 5);
  await database.query(`UPDATE deliveries.deliveries SET deadline = $1, due_at = '2020-01-01 00:00:00.123456Z'`, [
    deadline,
  ]);
});

afterEach(async () => {
  jest.restoreAllMocks();
  for (const close of closing.splice(0).toReversed()) await close();
  await database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`);
  await database.drop();
});

async function behindPooler({ grants = grantsOf('rights', 'application', role), timeout = 10_000 } = {}) {
  await database.query(grants.join(';'));
  const url = Object.assign(new URL(database.url), { username: role, password: 'test' });
  const proxy = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
  url.port = String(proxy.port);
  const line = await poolerLineTo(url.href, 'refuses');
  const workers = new WorkerDatabase({ connectionString: line.url, max: 1, query_timeout: timeout });
  closing.push(
    () => proxy.close(),
    () => line.close(),
    () => workers.close(),
  );
  await workers.query('first', 'SELECT', []);
  const claimer = new Claimer(workers, schema);
  const roundTrips = watchRoundTrips();
  /**
   * Claims a delivery and checks its values.
   *
   * @returns the round trips
   */
  const claim = async (): Promise<string[]> => {
    roundTrips.length = 0;
    expect(await claimer.claim('parcels', 1, 60_000, 0)).toMatchObject([
      { attempt: 1, wasDueAt: 1_577_836_800_123_456, delivery: { deadline } },
    ]);
    return roundTrips.map(kindOf);
  };
  return { workers, claim, proxy, roundTrips };
}

const claimed = () => database.query('SELECT FROM deliveries.deliveries WHERE attempts > 0');

it('a claim is one pipeline, however the database prints values, and leaves the session as it was', async () => {
  const defaults = [
    `DateStyle = 'German'`,
    `TimeZone = 'Asia/Kathmandu'`,
    'extra_float_digits = -5',
    `statement_timeout = '2min'`,
    `search_path = ''`,
  ];
  for (const setting of defaults) await database.query(`ALTER ROLE ${role} SET ${setting}`);
  const { workers, claim } = await behindPooler();
  expect(await claim()).toEqual(['pipeline']);
  expect(workers.poolerAdvice).toBeUndefined();
  const session = jest.mocked(Client.prototype).query.mock.contexts.at(-1) as Client;
  expect(
    (await session.query(`SELECT name FROM pg_settings WHERE source = 'session' AND setting <> reset_val`)).rows,
  ).toEqual([]);
});

it.each([`default_transaction_isolation = serializable`, `statement_timeout = '1s'`, 'array_nulls = off'])(
  'a pipeline overrides %s, which another client has left on the session',
  async (setting) => {
    const { workers, roundTrips } = await behindPooler();
    await workers.query('other', `SET ${setting}`, []);
    roundTrips.length = 0;
    const text = `SELECT current_setting('transaction_isolation') AS isolation,
      current_setting('statement_timeout') AS timeout, ($1::text[])[1] AS element`;
    expect(await workers.query('settings', text, [[null]])).toEqual([
      { isolation: 'read committed', timeout: '9s', element: null },
    ]);
    expect(roundTrips.map(kindOf)).toEqual(['pipeline']);
  },
);

it('a claim that meets a read-only session runs on a new connection', async () => {
  const { workers, claim } = await behindPooler();
  await workers.query('other', 'SET default_transaction_read_only = on', []);
  await claim();
  expect(await claimed()).toHaveLength(1);
});

it('a connection on which a read has met a read-only session is replaced', async () => {
  const { workers } = await behindPooler();
  await workers.query('other', 'SET default_transaction_read_only = on', []);
  const read = () => workers.query('read', `SELECT current_setting('transaction_read_only') AS "isReadOnly"`, []);
  expect([await read(), await read()]).toEqual([[{ isReadOnly: 'on' }], [{ isReadOnly: 'off' }]]);
});

it('a claim needs no right to execute functions', async () => {
  await database.query('REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA deliveries FROM PUBLIC');
  const grants = grantsOf('rights', 'application', role).filter((grant) => !grant.includes('EXECUTE'));
  expect(await (await behindPooler({ grants })).claim()).toEqual(['pipeline']);
});

it('a changed statement does not run the prepared statement of its earlier text', async () => {
  const { workers } = await behindPooler();
  expect(await workers.query('deliveries_waiting', waitingSql(schema), [['parcels']])).toMatchObject([{ plain: true }]);
  const changed = waitingSql(schema).replace('AS plain', 'AS changed');
  expect(await workers.query('deliveries_waiting', changed, [['parcels']])).toMatchObject([{ changed: true }]);
});

it('a role that only records cannot claim', async () => {
  const { claim, roundTrips } = await behindPooler({ grants: grantsOf('rights-of-recording', 'web', role) });
  await expect(claim()).rejects.toMatchObject({ code: '42501' });
  expect(roundTrips.map(kindOf)).toEqual(['pipeline']);
  expect(await claimed()).toEqual([]);
});

it('a claim that reaches the server after its worker has given up takes nothing', async () => {
  const { workers, claim, proxy } = await behindPooler({ timeout: 3_000 });
  const [{ pid }] = (await workers.query('pid', 'SELECT pg_backend_pid() AS pid', [])) as [{ pid: number }];
  // A repeat on a new connection would succeed.
  proxy.refuse();
  proxy.freeze();
  await expect(claim()).rejects.toBeDefined();
  proxy.thaw();
  await until(
    'the session has ended',
    async () => (await database.query('SELECT FROM pg_stat_activity WHERE pid = $1', [pid])).length === 0,
  );
  expect(await claimed()).toEqual([]);
});

it('claims go on when the clock of the database jumps ahead', async () => {
  const { claim } = await behindPooler();
  skipTime(-3_600_000);
  expect(await claim()).toEqual(['pipeline', ...plainTransaction]);
  await claim();
  expect(await claim()).toEqual(['pipeline']);
  expect(await claimed()).toHaveLength(3);
});

it('values are bound, and converted as pg converts them', async () => {
  const { workers } = await behindPooler();
  const text = `'); DROP TABLE deliveries.events; --\\`;
  const values = [text, deadline, Buffer.from([0, 255]), { text }, [text, null], undefined];
  const statement = `SELECT $1::text AS text, $2::timestamptz AS date, $3::bytea AS bytes, $4::jsonb AS object,
    to_jsonb($5::text[]) AS list, $6::text AS missing`;
  expect(await workers.query('values', statement, values)).toEqual([
    { text, date: deadline, bytes: '\\x00ff', object: { text }, list: [text, null], missing: null },
  ]);
});

it('a statement goes on when its result gets another column', async () => {
  const { workers } = await behindPooler();
  await database.query(`CREATE TABLE notes AS SELECT 1 AS first; GRANT SELECT ON notes TO ${role}`);
  const read = () => workers.query('notes', 'SELECT * FROM notes', []);
  expect(await read()).toEqual([{ first: 1 }]);
  await database.query('ALTER TABLE notes ADD second integer DEFAULT 2');
  expect(await read()).toEqual([{ first: 1, second: 2 }]);
});
