import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, Pool } from 'pg';
import { type Pglite, pgliteVersion, startPglite } from '../../../scripts/postgres/start-pglite';

const folder = mkdtempSync(join(tmpdir(), 'pglite-spec-'));
let pglite: Pglite;
let pool: Pool;

async function start(): Promise<void> {
  pglite = await startPglite(folder);
  pool = new Pool({ connectionString: pglite.url, max: 20 }).on('error', () => undefined);
}

async function client(): Promise<Client> {
  const connected = new Client({ connectionString: pglite.url }).on('error', () => undefined);
  await connected.connect();
  return connected;
}

const numbers = async (): Promise<number[]> => (await pool.query('SELECT n FROM t ORDER BY n')).rows.map(({ n }) => n);
const psql = (sql: string, input = '') =>
  spawnSync('psql', [pglite.url, '-XAtc', sql], { encoding: 'utf8', input, timeout: 30_000 });

const { execArgv } = process;
beforeAll(async () => {
  // The process of PGlite inherits them.
  process.execArgv = ['--require', join(__dirname, '../../../scripts/ts-hook.cjs')];
  // What a first start leaves behind when it is killed.
  mkdirSync(join(folder, 'data'));
  writeFileSync(join(folder, 'data/PG_VERSION'), '');
  writeFileSync(join(folder, 'incomplete'), '');
  await start();
  await pool.query('CREATE TABLE t (n integer PRIMARY KEY)');
});

beforeEach(() => pool.query('TRUNCATE t'));

afterAll(async () => {
  process.execArgv = execArgv;
  await pool.end();
  await pglite.stop();
  rmSync(folder, { recursive: true });
});

it('has the major version in which earlier starts have stored their data', () => {
  expect(readFileSync(join(folder, 'data/PG_VERSION'), 'utf8')).toBe(`${pgliteVersion}\n`);
});

it('keeps concurrent transactions apart, also those that fail', async () => {
  const all = Array.from({ length: 150 }, (_, n) => n);
  await Promise.all(
    all.map(async (n) => {
      const tx = await pool.connect();
      await tx.query('BEGIN');
      await tx.query('INSERT INTO t VALUES ($1)', [n]);
      if (n % 3 === 1) await tx.query('INSERT INTO t VALUES ($1)', [n]).catch(() => undefined);
      await tx.query(n % 3 === 2 ? 'ROLLBACK' : 'COMMIT');
      tx.release();
    }),
  );
  expect(await numbers()).toEqual(all.filter((n) => n % 3 === 0));
});

it('rolls back the transaction of a client that disconnects', async () => {
  const leaving = await client();
  await leaving.query('BEGIN; INSERT INTO t VALUES (1)');
  await leaving.end();
  expect(await numbers()).toEqual([]);
});

it('drops a client that idles in a transaction while another one waits', async () => {
  const frozen = await client();
  await frozen.query('BEGIN; INSERT INTO t VALUES (1)');
  const dropped = once(frozen, 'error');
  expect(await numbers()).toEqual([]);
  expect(await dropped).toMatchObject([{ code: '25P03' }]);
});

it.each(['idle_in_transaction_session_timeout', 'transaction_timeout'])('survives a client’s %s', async (setting) => {
  const frozen = await client();
  await frozen.query(`BEGIN; INSERT INTO t VALUES (1); SET LOCAL ${setting} = 50`);
  await sleep(300);
  await frozen.end();
  expect(await numbers()).toEqual([]);
});

it('serves psql, whose settings do not reach other clients', async () => {
  await pool.query('INSERT INTO t VALUES (7)');
  expect(psql('TABLE t; SET search_path = nowhere')).toMatchObject({ stdout: '7\nSET\n', status: 0 });
  expect(await numbers()).toEqual([7]);
});

it('exports with COPY, and refuses an import with COPY', async () => {
  await pool.query('INSERT INTO t VALUES (7)');
  expect(psql('COPY t TO STDOUT').stdout).toBe('7\n');
  expect(psql('COPY t FROM STDIN', '8\n').stderr).toContain('COPY FROM STDIN');
  expect(await numbers()).toEqual([7]);
});

it('closes a connection that speaks another protocol', async () => {
  const socket = connect(Number(new URL(pglite.url).port), '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\n\r\n');
  await once(socket.resume(), 'close');
  expect(await numbers()).toEqual([]);
});

it('allows one process per folder, and tells the second one how to share it', async () => {
  await expect(startPglite(folder)).rejects.toThrow(`set DATABASE_URL=${pglite.url}`);
  expect(await numbers()).toEqual([]);
});

it('keeps what was committed after a stop and after a crash', async () => {
  await pool.query('INSERT INTO t VALUES (1)');
  await (await client()).query('BEGIN; INSERT INTO t VALUES (-1)');
  await pglite.stop();
  await pool.end();
  await start();

  await pool.query('INSERT INTO t VALUES (2)');
  await (await client()).query('BEGIN; INSERT INTO t VALUES (-2)');
  const lock = readdirSync(folder).find((name) => name.endsWith('.lock'))!;
  process.kill(Number.parseInt(lock), 'SIGKILL');
  await pglite.stop();
  await pool.end();
  await start();
  expect(await numbers()).toEqual([1, 2]);
});
