import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, join } from 'node:path';
import { isRoot, reachablePath } from './account';
import { packageManagers, type Unpacked } from './package-managers';
import { advice, isSupported, programsIn } from './programs';

/**
 * The folder with the programs of a copy of PostgreSQL that is installed nowhere else. The first call downloads it.
 *
 * @param path Absolute path of the folder that keeps the copy
 * @throws Error with the reason for each package manager, and how to install PostgreSQL
 */
export async function privateCopy(path: string): Promise<string> {
  const home = reachablePath(path);
  mkdirSync(home, { recursive: true });
  // It may be in /var/tmp, where anyone can create it.
  if (isRoot && home !== path && statSync(home).uid !== 0) {
    throw new Error(`${home} belongs to another user. Delete it.`);
  }
  const kept = readdirSync(home).find((name) => works(join(home, name, 'bin')));
  if (kept) return join(home, kept, 'bin');

  const reasons: string[] = [];
  for (const [program, download] of Object.entries(packageManagers).filter(([name]) => isOnPath(name))) {
    say(`PostgreSQL is not installed. Downloading a private copy with ${program} into ${home} …`);
    // A folder per download, since another run may be doing the same.
    const copy = mkdtempSync(join(home, `${program}-`));
    const [files, scratch, bin] = [join(copy, 'files'), join(copy, 'scratch'), join(copy, 'bin')];
    try {
      chmodSync(copy, 0o755);
      for (const folder of [files, scratch]) mkdirSync(folder);
      writeLaunchers(await download(files, scratch), join(scratch, 'launchers'));
      renameSync(join(scratch, 'launchers'), bin);
      rmSync(scratch, { recursive: true });
      if (!works(bin)) throw new Error("its PostgreSQL doesn't run here");
      say(`PostgreSQL ${programsIn(bin)?.version} is ready. Later runs use this copy.`);
      return bin;
    } catch (error) {
      rmSync(copy, { recursive: true, force: true });
      reasons.push(`${program}: ${(error as Error).message}`);
    }
  }
  const why = reasons.join('; ') || `found none of ${Object.keys(packageManagers).join(', ')}`;
  throw new Error(`PostgreSQL is not installed, and a private copy could not be downloaded (${why}). ${advice}`);
}

function works(bin: string): boolean {
  const programs = programsIn(bin);
  return programs !== undefined && isSupported(programs);
}

const isOnPath = (program: string): boolean =>
  (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, program)));

/** A script for each program of PostgreSQL, so that only these programs load the private libraries. */
function writeLaunchers({ bin, libraries }: Unpacked, folder: string): void {
  mkdirSync(folder);
  const setting = libraries.length > 0 ? `export LD_LIBRARY_PATH=${quoted(libraries.join(':'))}\n` : '';
  for (const name of readdirSync(bin).filter((each) => /^(pg|postgres$|psql$)|db$|user$/.test(each))) {
    writeFileSync(join(folder, name), `#!/bin/sh\n${setting}exec ${quoted(join(bin, name))} "$@"\n`, { mode: 0o755 });
  }
}

const quoted = (text: string): string => `'${text.replaceAll("'", String.raw`'\''`)}'`;

const say = (text: string): void => void process.stderr.write(`\n${text}\n`);
