import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { DeliveriesModule } from 'nest-deliveries';
import { findDatabase } from '../../libs/commands/src/find-database';
import { startApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { runCommand } from '../support/operators/commands';

const { database } = useApp({ database: 'shared' });

afterEach(() => jest.restoreAllMocks());

describe('the choice of a database', () => {
  type Variables = Record<string, string>;
  const DATABASE_URL = 'postgres://ada:secret@dev.example:5432/shop';

  /** Connects nowhere. */
  async function notesFor(shell: Variables, file: Variables, url?: string): Promise<string> {
    const write = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
    jest.replaceProperty(process, 'env', { PGSSLMODE: 'disable', ...file, ...shell });
    await findDatabase(url, process.env, new Set(Object.keys(file).filter((name) => !(name in shell))));
    return write.mock.calls.join('');
  }

  it.each<[Variables, Variables, string]>([
    [
      { PGHOST: 'live.example', PGDATABASE: 'live' },
      { DATABASE_URL },
      'Using database "shop" on dev.example:5432, from DATABASE_URL in .env. Ignored: PGHOST, PGDATABASE.',
    ],
    [{ DATABASE_URL, PGPORT: '6543', PGUSER: 'ada' }, {}, 'from DATABASE_URL. Ignored: PGPORT.'],
    [{}, { DATABASE_URL, PGDATABASE: 'live' }, 'Ignored: PGDATABASE in .env.'],
    [{ PGHOSTADDR: '127.0.0.1', PGUSER: 'eve' }, { DATABASE_URL }, 'Ignored: PGUSER, PGHOSTADDR.'],
    [{ PGSERVICE: 'live' }, { DATABASE_URL }, 'Ignored: PGSERVICE.'],
    [{ PGSERVICE: 'live', PGDATABASE: 'shop' }, {}, 'on localhost:5432, from PGDATABASE. Ignored: PGSERVICE.'],
    [{ PGDATABASE: 'live' }, { PGHOST: 'dev.example' }, '"live" on dev.example:5432, from PGHOST in .env, PGDATABASE.'],
    [{ DATABASE_URL: '' }, { PGDATABASE: 'shop' }, 'from PGDATABASE in .env.'],
    [{}, { DATABASE_URL: DATABASE_URL.replace('secret', '${PASS}') }, 'variable that was not expanded'],
    [{ PASS: 'secret' }, { DATABASE_URL: DATABASE_URL.replace('secret', '$PASS') }, 'variable that was not expanded'],
  ])('is explained for %j, with %j in .env', async (shell, file, note) => {
    const notes = await notesFor(shell, file);
    expect(notes).toContain(note);
    expect(notes).not.toContain('secret');
  });

  it.each<[Variables, Variables, string | undefined]>([
    [{ PGHOST: 'dev.example', PGPASSWORD: 'secret' }, { DATABASE_URL }, undefined],
    [{ PGHOST: 'live.example' }, { DATABASE_URL: 'postgres:///shop' }, undefined],
    [{ DATABASE_URL: DATABASE_URL.replace('secret', 'pa$WORD') }, { PGHOST: 'live.example' }, undefined],
    [{ PGHOST: 'live.example' }, {}, DATABASE_URL],
  ])('needs no note for %j, with %j in .env and --url %s', async (shell, file, url) => {
    expect(await notesFor(shell, file, url)).toBe('');
  });

  it.each<[Variables, Variables, string | undefined, RegExp]>([
    [{}, {}, 'jdbc:postgresql://dev.example/shop', /^--url is a JDBC URL/],
    [{ DATABASE_URL: 'mysql://dev.example/shop' }, {}, undefined, /^DATABASE_URL is not a PostgreSQL URL/],
    [{}, { DATABASE_URL: 'postgres://dev.example:${PORT}/shop' }, undefined, /^DATABASE_URL in .env has a variable/],
    [{ PGPORT: 'tcp://db:5432', PGSSLMODE: 'prefer' }, {}, undefined, /^PGPORT must be a port number/],
    [{ PGPORT: '65536', PGSSLMODE: 'allow' }, {}, undefined, /^PGPORT must be a port number/],
  ])('names what is wrong with %j, %j in .env and --url %s', async (shell, file, url, cause) => {
    await expect(notesFor(shell, file, url)).rejects.toThrow(cause);
  });

  it.each<[Variables, unknown]>([
    [{ PGSSLMODE: 'require' }, { rejectUnauthorized: false }],
    [{ PGSSLMODE: 'no-verify' }, { rejectUnauthorized: false }],
    [{ PGSSLMODE: 'require', PGSSLROOTCERT: __filename }, { rejectUnauthorized: true }],
    [{ PGSSLMODE: 'require', PGSSLROOTCERT: 'system' }, { host: 'db.example' }],
    [{ PGSSLMODE: 'verify-ca' }, { host: 'db.example' }],
    [{ PGSSLMODE: 'verify-full', PGHOST: '/run/postgresql' }, false],
  ])('includes the checks of TLS: %j gives %j', async (env, ssl) => {
    expect(await findDatabase(undefined, { PGHOST: 'db.example', ...env }, new Set())).toMatchObject({ ssl });
  });
});

it('says that the password is missing', async () => {
  // AuthenticationSASL and AuthenticationSASLContinue of PostgreSQL's protocol.
  const requests = ['R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0', 'R\0\0\0\x08\0\0\0\x0b'];
  const server = createServer((socket) => {
    const next = [...requests];
    socket.on('error', () => undefined);
    socket.on('data', () => socket[next.length > 1 ? 'write' : 'end'](next.shift() ?? ''));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `postgres://ada@127.0.0.1:${(server.address() as AddressInfo).port}/shop`;
  const ends = [await runCommand(['list'], url), await runCommand(['migrate'], url), await runCommand(['doctor'], url)];
  server.close();
  for (const { code, stdout, stderr } of ends) {
    expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(/asks for a password[^]*PGPASSWORD/)]);
    expect(stdout + stderr).not.toContain('SASL');
  }
});

it.each([
  ['replay --handler crm --over soon', 'over must be milliseconds or'],
  ['replay --handler crm --over 2d', 'over must be 24 hours at most'],
  ['retry --channel email --over soon', 'over must be milliseconds or'],
  ['send-now --all --channel email --over soon', 'over must be milliseconds or'],
  ['cancel --channel email --start-in soon', 'startIn must be milliseconds or'],
])('refuses "%s" also in a dry run', async (command, cause) => {
  const end = await runCommand([...command.split(' '), '--dry-run'], database.url);
  expect(end).toEqual({ code: 2, stdout: '', stderr: expect.stringContaining(cause) });
});

describe('after a test helper has reset the tables', () => {
  const onTables = async (statement: string, except = ''): Promise<void> => {
    const [{ tables } = {}] = await database.query<{ tables?: string }>(
      `SELECT string_agg('deliveries.' || tablename, ', ') AS tables FROM pg_tables WHERE schemaname = 'deliveries' AND tablename <> $1`,
      [except],
    );
    await database.query(`${statement} ${tables} CASCADE`);
  };
  const start = async (schema?: string): Promise<void> =>
    (await startApp({ imports: [DeliveriesModule.forRoot({ connection: database.url, schema })] })).close();

  it('the application starts if schema_migrations was left out', async () => {
    await onTables('TRUNCATE', 'schema_migrations');
    await expect(start()).resolves.toBeUndefined();
  });

  it.each([
    ['TRUNCATE', ['migrate', 'list', 'doctor']],
    ['DROP TABLE', ['migrate']],
  ])('with %s, errors name the cause and a cure that works', async (statement, commands) => {
    await onTables(statement);
    const words = /schema_migrations.*test helper.*(DROP SCHEMA \w+ CASCADE)/;
    for (const command of commands) {
      const { code, stdout, stderr } = await runCommand([command], database.url);
      expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(words)]);
    }
    const printed = await start().then(String, (error: Error) => error.stack!);
    expect(printed).toMatch(words);
    await database.query(words.exec(printed)![1]!);
    await start();
  });

  it('does not advise to drop a schema with a table of the application', async () => {
    await database.query('CREATE TABLE public.events (id integer)');
    const starting = start('public');
    await expect(starting).rejects.toThrow(/"events" already exists.*another schema/);
    await expect(starting).rejects.not.toThrow('DROP SCHEMA');
  });
});
