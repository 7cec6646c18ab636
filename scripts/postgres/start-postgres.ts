import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, mkdirSync, mkdtempSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { isRoot, nobody, reachablePath } from './account';
import { findPrograms } from './programs';
import { watchdog } from './watchdog';

export interface PostgresOptions {
  /** Folder for persistent data. Default: a temporary folder, removed when the server stops. */
  readonly directory?: string;
  /** Where to create the temporary folder. Default: the system's location. */
  readonly temporaryRoot?: string;
  /** The folder with `postgres`, `initdb` and `pg_ctl`. Default: those of the installed PostgreSQL. */
  readonly programs?: string;
  /** The first port to try. If it is in use, the next one is tried. Default: a random port. */
  readonly port?: number;
  /**
   * Server settings as in postgresql.conf, such as `{ max_connections: '300' }`. Without a `directory`, durability is
   * off by default.
   */
  readonly settings?: Readonly<Record<string, string>>;
  /**
   * Whether the server's processes keep the memory that they free, on Linux. That saves CPU time if they plan many
   * statements. Default: false.
   */
  readonly keepsMemory?: boolean;
}

export interface Postgres {
  /** Connects as superuser without a password. Only reachable from this machine. */
  readonly url: string;
  /**
   * Stops the server and removes temporary data. `immediate` simulates a crash: the next start with the same
   * `directory` runs recovery.
   */
  stop(how?: 'fast' | 'immediate'): Promise<void>;
}

const notDurable = { fsync: 'off', synchronous_commit: 'off', full_page_writes: 'off' };
/** The settings of malloc for `keepsMemory`, with sizes in bytes. Huge pages save a new connection many page faults. */
const keepMemoryTunables =
  'glibc.malloc.hugetlb=1:glibc.malloc.top_pad=8000000:glibc.malloc.mmap_threshold=16000000:glibc.malloc.trim_threshold=64000000';

/** Starts the installed PostgreSQL. It stops when this process ends, even by SIGKILL. */
export async function startPostgres(options: PostgresOptions = {}): Promise<Postgres> {
  const { directory, port, settings } = options;
  const kept = directory && makeDataFolder(resolve(directory));
  // The data folder may belong to an ordinary user. PostgreSQL must run as the folder's owner.
  const owner = kept ? statSync(kept) : nobody;
  const account = isRoot ? owner : undefined;
  const programs = options.programs ?? findPrograms(account);

  // Contains the log and temporary data. The watchdog removes it.
  const temporary = mkdtempSync(join(options.temporaryRoot ?? tmpdir(), 'nest-deliveries-postgres-'));
  if (account) chownSync(temporary, account.uid, account.gid);

  const folder = kept || temporary;
  // Linux uses ports from 32768 for outgoing connections, so a reconnecting client could occupy the server's port.
  const firstPort = String(port ?? randomInt(20_000, 32_000));
  const args = [temporary, folder, firstPort, serverOptions(kept ? settings : { ...notDurable, ...settings })];
  const tunables = options.keepsMemory ? keepMemoryTunables : process.env.GLIBC_TUNABLES;
  const server = spawn('/bin/sh', ['-c', watchdog, 'postgres-watchdog', ...args], {
    cwd: '/',
    detached: true, // Ctrl-C reaches only this process, which may still need the database to shut down.
    env: {
      PATH: `${programs}:${process.env.PATH}`,
      LC_ALL: 'C',
      GLIBC_TUNABLES: tunables,
      TEST_CPU_LOG: process.env.TEST_CPU_LOG,
    },
    stdio: ['pipe', 'pipe', 'ignore'],
    uid: account?.uid,
    gid: account?.gid,
  });
  const ended = once(server, 'exit');

  let answer = '';
  for await (const chunk of server.stdout) {
    answer += String(chunk);
    const [, chosen] = /^port (\d+)\n/.exec(answer) ?? [];
    if (chosen === undefined) continue;
    server.unref();
    const stop = async (how = 'fast'): Promise<void> => {
      server.ref();
      server.stdin.end(`${how}\n`);
      await ended;
    };
    return { url: urlOf(chosen), stop };
  }
  throw new Error(explain(answer, folder));
}

function makeDataFolder(path: string): string {
  const folder = reachablePath(path);
  const isNew = mkdirSync(folder, { recursive: true, mode: 0o700 }) !== undefined;
  if (isNew && isRoot) chownSync(folder, nobody.uid, nobody.gid);
  return folder;
}

function serverOptions(settings: PostgresOptions['settings']): string {
  const all = { listen_addresses: '127.0.0.1', unix_socket_directories: '', ...settings };
  return Object.entries(all)
    .map(([name, value]) => `-c ${name}='${value}'`)
    .join(' ');
}

export function urlOf(port: number | string | undefined): string {
  return `postgres://postgres@127.0.0.1:${port}/postgres`;
}

function explain(log: string, folder: string): string {
  if (log.includes('lock file "postmaster.pid" already exists')) {
    const port = readFileSync(join(folder, 'data', 'postmaster.pid'), 'utf8').split('\n')[3];
    return `Another process, probably "npm start", runs PostgreSQL in ${folder}. Stop it, or share its database: set DATABASE_URL=${urlOf(port)}`;
  }
  if (log.includes('database files are incompatible with server')) {
    return `${log}\nAnother version of PostgreSQL wrote the data in ${folder}. Install that version, or delete the folder.`;
  }
  return `${log}\nPostgreSQL did not start. Set DATABASE_URL (for tests TEST_DATABASE_URL) to use your own.`;
}
