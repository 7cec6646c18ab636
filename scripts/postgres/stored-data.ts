import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { isRoot, outsidePath } from './account';

/** A folder in which `npm start` of any release has stored a database. */
export interface StoredData {
  readonly folder: string;
  readonly engine: 'PGlite' | 'PostgreSQL';
  /** The major version of PostgreSQL that wrote it; undefined if this user can't read the folder. */
  readonly version: number | undefined;
  /** The name of the application's database. */
  readonly database: string;
}

/**
 * The databases that belong to a folder such as `.data`, most recently used first: `pglite`, `postgres-<major
 * version>`, and from earlier releases `postgres-<hash>` (1.0.0-rc.1) and `postgres` (0.1.0).
 */
export function storedData(home: string): StoredData[] {
  const inHome = entriesOf(home).filter((path) => /^(pglite|postgres(-\w+)?)$/.test(basename(path)));
  const prefix = outsidePath(resolve(home, 'postgres-'));
  const outside = isRoot ? entriesOf(dirname(prefix)).filter((path) => path.startsWith(prefix)) : [];
  const ofFirstRelease = [join(home, 'postgres'), ...(isRoot && existsSync(home) ? [outsideInFirstRelease(home)] : [])];
  return [...new Set([...inHome, ...outside, ...ofFirstRelease])]
    .flatMap((folder) => {
      const found = inspect(folder);
      const engine = basename(folder) === 'pglite' ? ('PGlite' as const) : ('PostgreSQL' as const);
      const database = ofFirstRelease.includes(folder) ? 'reference' : 'postgres';
      return found ? [{ folder, engine, database, ...found }] : [];
    })
    .toSorted((a, b) => b.usedAt - a.usedAt);
}

const entriesOf = (folder: string): string[] =>
  existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];

/** Where 0.1.0 kept the data of root, if the server's account couldn't reach `home`. */
function outsideInFirstRelease(home: string): string {
  const hash = createHash('sha256').update(join(realpathSync(home), 'postgres'));
  return join(tmpdir(), `nest-deliveries-data-postgres-${hash.digest('hex').slice(0, 12)}`);
}

/** PostgreSQL writes `pg_control` at each start, checkpoint and shutdown. Undefined if the folder has no database. */
function inspect(folder: string): { version: number | undefined; usedAt: number } | undefined {
  try {
    const version = Number.parseInt(readFileSync(join(folder, 'data/PG_VERSION'), 'utf8'));
    return { version, usedAt: statSync(join(folder, 'data/global/pg_control')).mtimeMs };
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES' ? { version: undefined, usedAt: 0 } : undefined;
  }
}
