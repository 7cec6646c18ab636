import { spawnSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { type Account, serverAccount } from './account';

/** Supported versions, newest first. */
export const versions = [19, 18, 17, 16, 15];

/** Where packages install a version whose programs are not on PATH. */
const usualFolders = [
  '/usr/lib/postgresql/*/bin', // Debian, Ubuntu
  '/usr/pgsql-*/bin', // Red Hat, with the packages of postgresql.org
  '/opt/homebrew/opt/postgresql@*/bin',
  '/usr/local/opt/postgresql@*/bin', // Homebrew on Intel
  '/Applications/Postgres.app/Contents/Versions/*/bin',
];

export const advice = `Install it, or set DATABASE_URL (for tests TEST_DATABASE_URL) to use a running server.
  Debian, Ubuntu:  apt-get install postgresql
  Fedora:          dnf install postgresql-server
  macOS:           brew install postgresql@18
  Conda:           conda install -c conda-forge postgresql`;

/** An installation of PostgreSQL. */
export interface Programs {
  /** Contains `postgres`, `initdb` and `pg_ctl`. */
  readonly folder: string;
  /** The major version; undefined if the account can't run the programs. */
  readonly version: number | undefined;
}

export const isSupported = ({ version = 0 }: Programs): boolean => version >= versions.at(-1)!;

/** Undefined if the folder has no `postgres`. */
export function programsIn(folder: string, account = serverAccount): Programs | undefined {
  const program = realPath(join(folder, 'postgres'));
  if (program === undefined) return undefined;
  const { uid, gid } = account ?? {};
  const { stdout } = spawnSync(program, ['--version'], { cwd: '/', encoding: 'utf8', uid, gid });
  const version = /\(PostgreSQL\) (\d+)/.exec(stdout ?? '')?.[1];
  return { folder: dirname(program), version: version === undefined ? undefined : Number(version) };
}

/**
 * All installations: those on PATH, then those in the usual folders, newest first.
 *
 * @param account The account that runs the server
 * @param folders Patterns with `*` for the version
 */
export function installedPrograms(account = serverAccount, folders = usualFolders): Programs[] {
  const onPath = (process.env.PATH ?? '').split(delimiter).filter((folder) => folder !== '');
  const usual = versions.flatMap((version) => folders.map((folder) => folder.replace('*', String(version))));
  return [...onPath, ...usual].flatMap((folder) => programsIn(folder, account) ?? []);
}

/**
 * The folder of the first supported installation; see {@link installedPrograms}.
 *
 * @throws Error that says how to install PostgreSQL
 */
export function findPrograms(account: Account | undefined = serverAccount, folders = usualFolders): string {
  const installed = installedPrograms(account, folders);
  const found = installed.find(isSupported);
  if (found) return found.folder;
  const user = account?.uid ?? process.getuid?.();
  const rejected = installed.map(
    ({ folder, version }) =>
      ` (${folder}/postgres: ${version ? `version ${version}` : `not executable by user ${user}`})`,
  );
  throw new Error(`PostgreSQL ${versions.at(-1)} or newer is not installed${rejected.join('')}. ${advice}`);
}

function realPath(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
