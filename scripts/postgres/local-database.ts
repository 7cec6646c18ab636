import { join } from 'node:path';
import { installedPrograms, isSupported, type Programs } from './programs';
import { pgliteVersion, startPglite } from './start-pglite';
import { startPostgres } from './start-postgres';
import { type StoredData, storedData } from './stored-data';

/** A database that this process has started. */
export interface LocalDatabase {
  readonly url: string;
  /** False for PGlite, where all clients share one session. */
  readonly canListen: boolean;
  stop(): Promise<void>;
}

/** What to start: an installed server, or without `programs` PGlite. */
export interface Choice {
  readonly programs: Programs | undefined;
  /** Undefined for temporary data. */
  readonly folder: string | undefined;
  readonly database: string;
  /** For the user: which database is in use, then a line for each stored one that isn't. */
  readonly lines: readonly string[];
}

/**
 * Chooses the most recently used data that can be opened. New data goes to an installed server, and otherwise to
 * PGlite.
 *
 * @param home Folder that contains the data folders. Default: the data is temporary
 */
export function chooseDatabase(home?: string, installed = installedPrograms().filter(isSupported)): Choice {
  const stored = home === undefined ? [] : storedData(home);
  const serverFor = ({ engine, version }: StoredData): Programs | undefined =>
    installed.find((each) => engine === 'PostgreSQL' && each.version === version);
  const canOpen = (data: StoredData): boolean =>
    data.engine === 'PGlite' ? data.version === pgliteVersion : serverFor(data) !== undefined;

  const kept = stored.find(canOpen);
  const programs = kept ? serverFor(kept) : installed[0];
  const folder = kept?.folder ?? (home && join(home, programs ? `postgres-${programs.version}` : 'pglite'));

  const engine = programs ? `the installed PostgreSQL ${programs.version}` : 'PGlite (embedded PostgreSQL)';
  const data = folder ? `${kept ? 'its' : 'new'} data in ${folder}` : 'temporary data';
  const hint = !programs && installed.length > 0 ? ' To use the installed PostgreSQL, move that folder away.' : '';
  const unused = stored
    .filter((each) => each.folder !== folder)
    .map((each) => {
      const first = canOpen(each) ? '' : `${remedyFor(each)}, and `;
      const what = each.version ? `a database of ${nameOf(each)}` : "a folder that you can't read";
      return `Not in use: ${each.folder}, ${what}. To use it, ${first}move ${folder} away. If you don't need it, delete it.`;
    });
  const lines = [`Database: ${engine}, with ${data}.${hint}`, ...unused];
  return { programs, folder, database: kept?.database ?? 'postgres', lines };
}

const nameOf = ({ engine, version }: StoredData): string => (engine === 'PGlite' ? engine : `${engine} ${version}`);

function remedyFor({ engine, version }: StoredData): string {
  if (version === undefined) return 'make yourself its owner';
  return engine === 'PGlite' ? 'check out the release that wrote it' : `install PostgreSQL ${version}`;
}

export async function startDatabase({ programs, folder, database }: Choice): Promise<LocalDatabase> {
  if (!programs) return { ...(await startPglite(folder)), canListen: false };
  const server = await startPostgres({ programs: programs.folder, ...(folder && { directory: folder }) });
  return { url: new URL(database, server.url).href, canListen: true, stop: () => server.stop() };
}

/** The line for a database that the user has chosen, without its password. */
export function lineOfUrl(url: string): string {
  const { host, pathname } = URL.canParse(url) ? new URL(url) : { host: '', pathname: '' };
  // An unescaped password can end up in the host and the path.
  const isPlain = host !== '' && url.lastIndexOf('@') < url.indexOf(`${host}${pathname}`);
  return `Database: DATABASE_URL${isPlain ? ` (${host}${pathname})` : ''}.`;
}
