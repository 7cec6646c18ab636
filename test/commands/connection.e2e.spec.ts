import { once } from 'node:events';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { createTestCa } from '../support/certificates';
import { useApp } from '../support/fixture';
import { isLongRun } from '../support/long-run';
import { runTs } from '../support/ts-child';
import { type CommandResult, runBin } from '../support/operators/commands';

const { database } = useApp({ database: 'shared' });
let folder: string;

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'command-'))));
afterEach(() => rmSync(folder, { recursive: true }));

const inherited = Object.keys(process.env).filter((name) => /^(PG|DATABASE_|DB_|POSTGRES|TYPEORM_)/.test(name));
function run(args: string[], given: Record<string, string> = {}): Promise<CommandResult> {
  const env = { ...Object.fromEntries(inherited.map((name) => [name, undefined])), ...given };
  return isLongRun ? runTs('libs/commands/src/bin.ts', { args, cwd: folder, env }) : runBin(args, env, folder);
}

function variables(): Record<string, string> {
  const { hostname, port, username, password } = new URL(database.url);
  return { PGHOST: hostname, PGPORT: port, PGUSER: username, PGPASSWORD: password, PGDATABASE: database.name };
}

const connected = { code: 0, stderr: '' };

it('connects with the variables of psql', async () => {
  expect(await run(['list'], { ...variables(), PGSSLMODE: 'prefer' })).toMatchObject(connected);
});

it('prefers --url to DATABASE_URL, and refuses an empty one', async () => {
  expect(await run(['list', '--url', database.url], { DATABASE_URL: `${database.url}_x` })).toMatchObject(connected);
  expect(await run(['list', '--url', ''], { DATABASE_URL: database.url })).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/^nest-deliveries: --url must be a URL.*\n$/),
  });
});

it('reads a .env with a line of spaces', async () => {
  writeFileSync(join(folder, '.env'), `PORT=3000\n   \n  # The database\nDATABASE_URL=${database.url}\n`);
  expect(await run(['list'])).toMatchObject(connected);
});

it('says that it pauses the database of .env, and not that of PGDATABASE', async () => {
  writeFileSync(join(folder, '.env'), `DATABASE_URL=${database.url}\n`);
  expect(await run(['pause', '--all'], { ...variables(), PGDATABASE: 'live' })).toMatchObject({
    code: 0,
    stdout: 'Paused until it is resumed.\n',
    stderr: expect.stringMatching(
      `^nest-deliveries: Using database "${database.name}" .* in .env. Ignored: PGDATABASE\\.`,
    ),
  });
});

it.each([
  ['DATABASE', 'USERNAME', 'NAME'],
  ['DB', 'USER', 'DATABASE'],
  ['POSTGRES', 'USER', 'DB'],
])('prints the line for .env that connects with %s_HOST, and connects only with it', async (prefix, user, name) => {
  const { hostname, port, username, password } = new URL(database.url);
  const values = {
    HOST: hostname,
    PORT: port,
    [user]: username,
    PASSWORD: password || 'secret',
    [name]: database.name,
  };
  const lines = Object.entries(values).map(([suffix, value]) => `${prefix}_${suffix}=${value}\n`);
  writeFileSync(join(folder, '.env'), ['REDIS_HOST=cache\n', ...lines].join(''));

  const { code, stderr } = await run(['list']);

  const line = `DATABASE_URL=postgres://\${_${user}}:\${_PASSWORD}@\${_HOST}:\${_PORT}/\${_${name}}`.replaceAll(
    '{_',
    `{${prefix}_`,
  );
  expect([code, stderr.split(' ').at(-1)]).toEqual([1, `${line}\n`]);
  appendFileSync(join(folder, '.env'), line);
  expect(await run(['list'])).toMatchObject(connected);
});

it.each([
  ['POSTGRES_USER=shop\nPOSTGRES_DB=shop', 'DATABASE_URL=postgres://${POSTGRES_USER}@localhost/${POSTGRES_DB}'],
  [
    'POSTGRES_DB=shop\nDB_HOST=db\nDB_USER=shop\nDB_PASS="s3#cr/t"\nDB_NAME=shop\nDB_PORT=',
    'PGPASSWORD=${DB_PASS} and DATABASE_URL=postgres://${DB_USER}@${DB_HOST}/${DB_NAME}',
  ],
  ['REDIS_HOST=cache\nMONGODB_HOST=documents\nMONGODB_NAME=shop', 'as for psql.'],
])('prints no value of %j, and ends with %s', async (file, ending) => {
  writeFileSync(join(folder, '.env'), file);
  const { stderr } = await run(['list']);
  expect(stderr.slice(-ending.length - 1)).toBe(`${ending}\n`);
  expect(stderr).not.toMatch(/shop|s3#/);
});

it('prints no part of a password that is not encoded', async () => {
  const { host } = new URL(database.url);
  const { code, stdout, stderr } = await run(['doctor'], {
    DATABASE_URL: `postgres://ada:Qx7@${host}/Zk9w@${host}/shop`,
  });
  expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(/DATABASE_URL .*password.*%40/)]);
  expect(stdout + stderr).not.toMatch(/Qx7|Zk9w/);
});

it('names all ways to give a database if none is given', async () => {
  expect((await run(['list'])).stderr).toMatch(/^nest-deliveries: DATABASE_URL is not set\..*--url.*PGHOST.*\n$/);
});

it('uses TLS if the server offers it, and verifies it as PGSSLMODE says', async () => {
  const ca = await createTestCa();
  const { certificate: cert, key } = await ca.issue({ hosts: ['db.example'] });
  const { hostname, port } = new URL(database.url);
  const onlyTls = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => {
      socket.write('S');
      const secure = new TLSSocket(socket, { isServer: true, cert, key });
      pipeline(secure, connect(Number(port), hostname), secure, () => undefined);
    });
  }).listen(0, '127.0.0.1');
  await once(onlyTls, 'listening');
  const env = { ...variables(), PGHOST: '127.0.0.1', PGPORT: String((onlyTls.address() as AddressInfo).port) };
  writeFileSync(join(folder, 'ca.pem'), ca.certificate);
  try {
    expect(await run(['list'], env)).toMatchObject(connected);
    expect(await run(['list'], { ...env, PGSSLMODE: 'verify-ca', PGSSLROOTCERT: 'ca.pem' })).toMatchObject(connected);
    const { stderr } = await run(['list'], { ...env, PGSSLMODE: 'verify-full', PGSSLROOTCERT: 'ca.pem' });
    expect(stderr).toContain('is for another host name');
  } finally {
    onlyTls.close();
  }
});

it('names the role that lacks a right, and the cure', async () => {
  const role = `${database.name}_guest`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'secret'`);
  const env = { DATABASE_URL: Object.assign(new URL(database.url), { username: role, password: 'secret' }).href };
  const [list, migrate] = [await run(['list'], env), await run(['migrate', '--schema', 'other'], env)];
  await database.query(`DROP ROLE ${role}`);
  expect(list.stderr).toMatch(new RegExp(`^nest-deliveries: Role "${role}" .*permission denied.*doctor.*GRANT.*\n$`));
  expect(migrate.stderr).toMatch(
    new RegExp(`^nest-deliveries: Role "${role}" .*permission denied.*owns the tables.*\n$`),
  );
});
