import { type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { Client } from 'pg';
import { findPrograms } from '../../../scripts/postgres/programs';
import { type Postgres, type PostgresOptions, startPostgres } from '../../../scripts/postgres/start-postgres';
import { until } from '../../support/until';
import { spawnTs } from '../../support/ts-child';

const programs: ChildProcess[] = [];
const servers: Postgres[] = [];
/** Writable for all users, like /tmp. Used as TMPDIR of the started programs. */
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'postgres-spec-'));
  chmodSync(folder, 0o1777);
});

afterEach(async () => {
  for (const program of programs.splice(0)) program.kill('SIGKILL');
  await Promise.all(servers.splice(0).map((server) => server.stop()));
  await untilNothingTemporary();
  rmSync(folder, { recursive: true });
});

async function start(options?: PostgresOptions): Promise<Postgres> {
  const server = await startPostgres(options);
  servers.push(server);
  return server;
}

/** Starts a server in its own process. */
function startProgram(options: PostgresOptions = {}): ChildProcess {
  const program = spawnTs('test/application/postgres/start.child.ts', {
    args: [JSON.stringify(options)],
    env: { TMPDIR: folder },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  programs.push(program);
  return program;
}

/** The URL or the error message. */
async function answerOf(program: ChildProcess): Promise<string> {
  const [line] = (await once(createInterface({ input: program.stdout! }), 'line')) as [string];
  return line;
}

const temporary = (): string[] => readdirSync(folder).filter((name) => name.startsWith('nest-deliveries-postgres-'));
const untilNothingTemporary = () => until('temporary data is gone', () => temporary().length === 0);

async function ask(url: string, sql: string): Promise<unknown> {
  const client = new Client({ connectionString: url });
  await client.connect();
  try {
    const { rows } = await client.query<Record<string, unknown>>(sql);
    return Object.values(rows[0] ?? {})[0];
  } finally {
    await client.end();
  }
}

it('starts several servers on loopback, and removes them completely', async () => {
  const settings = { max_connections: '17' };
  const [one, other] = await Promise.all([start({ port: 19_000, settings }), start({ port: 19_000 })]);
  expect(one.url).not.toBe(other.url);
  expect(await ask(one.url, 'SHOW max_connections')).toBe('17');
  expect(await ask(other.url, 'SHOW listen_addresses')).toBe('127.0.0.1');
  const data = String(await ask(other.url, 'SHOW data_directory'));
  await other.stop();
  expect(existsSync(dirname(data))).toBe(false);
  await expect(ask(other.url, 'SELECT 1')).rejects.toThrow('ECONNREFUSED');
});

it('allows one process per data folder, and tells the second one how to share it', async () => {
  const directory = join(folder, 'new', 'data');
  const both = await Promise.allSettled([start({ directory }), start({ directory })]);
  const [first] = servers;
  expect(both.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected']);
  const message = expect.stringContaining(`set DATABASE_URL=${first!.url}`) as string;
  expect(both).toContainEqual({ status: 'rejected', reason: expect.objectContaining({ message }) as Error });
  await ask(first!.url, 'CREATE TABLE kept AS SELECT 42');

  await first!.stop('immediate');
  const again = await start({ directory, port: Number(new URL(first!.url).port) });
  expect(again.url).toBe(first!.url);
  expect(await ask(again.url, 'TABLE kept')).toBe(42);
});

it('shows the error of PostgreSQL, and mentions DATABASE_URL', async () => {
  const failure = start({ settings: { nonsense: '1' } });
  await expect(failure).rejects.toThrow(/unrecognized configuration parameter "nonsense"[^]*Set DATABASE_URL/);
});

it('stops the server and removes its data when the process is killed', async () => {
  const program = startProgram();
  const url = await answerOf(program);
  expect(await ask(url, 'SELECT 1')).toBe(1);
  program.kill('SIGKILL');
  await untilNothingTemporary();
  await expect(ask(url, 'SELECT 1')).rejects.toThrow('ECONNREFUSED');
});

it('leaves nothing if the process is killed during startup', async () => {
  const program = startProgram();
  await until('initdb runs', () => temporary().some((name) => readdirSync(join(folder, name)).length > 1));
  program.kill('SIGKILL');
  await untilNothingTemporary();
  expect(temporary()).toEqual([]);
});

it('runs below a folder with mode 0700, and reuses its data', async () => {
  const checkout = join(folder, 'checkout');
  mkdirSync(checkout, { mode: 0o700 });
  const options = { directory: join(checkout, '.data/postgres') };
  const first = startProgram(options);
  const url = await answerOf(first);
  const data = String(await ask(url, 'SHOW data_directory'));
  try {
    await ask(url, 'CREATE TABLE kept AS SELECT 42');
    first.kill('SIGKILL');
    await untilNothingTemporary();
    expect(await ask(await answerOf(startProgram(options)), 'TABLE kept')).toBe(42);
  } finally {
    for (const program of programs) program.kill('SIGKILL');
    await untilNothingTemporary();
    rmSync(dirname(data), { recursive: true });
  }
});

it('says what to do about data of another version', async () => {
  const directory = join(folder, 'data');
  await (await start({ directory })).stop();
  writeFileSync(join(directory, 'data', 'PG_VERSION'), '9.6\n');
  await expect(start({ directory })).rejects.toThrow(`wrote the data in ${directory}. Install that version, or delete`);
});

describe('findPrograms', () => {
  const { PATH } = process.env;
  afterEach(() => void (process.env.PATH = PATH));

  /** A folder with a program that only prints a version. */
  function install(name: string, version: string, mode = 0o755): string {
    const bin = join(folder, name);
    mkdirSync(bin);
    writeFileSync(join(bin, 'postgres'), `#!/bin/sh\necho 'postgres (PostgreSQL) ${version}'\n`, { mode });
    return bin;
  }

  it('takes the first supported version on PATH, and follows links to its folder', () => {
    const bin = install('16', '16.4 (Debian 16.4-1)');
    mkdirSync(join(folder, 'links'));
    symlinkSync(join(bin, 'postgres'), join(folder, 'links', 'postgres'));
    const path = [install('14', '14.2'), join(folder, 'links'), install('18', '18beta1')];
    process.env.PATH = path.join(':');
    expect(findPrograms()).toBe(bin);
  });

  it('says how to install PostgreSQL, and why it ignores an installed one', () => {
    process.env.PATH = [install('old', '14.2'), install('private', '18.0', 0o600)].join(':');
    expect(() => findPrograms(undefined, [])).toThrow(
      /^PostgreSQL 15 or newer is not installed \(\S+old\/postgres: version 14\) \(\S+private\/postgres: not executable by user \d+\)\..* DATABASE_URL .*\n.*apt-get install postgresql/,
    );
  });

  it('prefers the newest version in the usual folders', () => {
    process.env.PATH = '';
    install('lib-15', '15.1');
    const newest = install('lib-17', '17.0');
    expect(findPrograms(undefined, [join(folder, 'none-*'), join(folder, 'lib-*')])).toBe(newest);
  });
});
