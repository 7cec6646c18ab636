import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'pg';

export const root = resolve(__dirname, '../../../..');

/** The result of `npm pack`. Tests share it, so they must not change its files. */
export interface Tarball {
  readonly path: string;
  /** Sorted paths. */
  readonly files: readonly string[];
  /** Total size of the files in bytes. */
  readonly unpackedSize: number;
  /** The copy of this repository from which the package was built, with the compiled code. */
  readonly source: string;
}

const run = promisify(execFile);
const generatedFolders = ['.data', '.git', 'build', 'coverage', 'dist', 'node_modules'];
const cache = join(root, '.data/packed');
/** How long an outdated package is kept, because a test may still use it. */
const keepOutdatedMs = 3_600_000;

/** Lists the files of this repository, without generated ones. */
const repositoryFiles = (below = ''): string[] =>
  readdirSync(join(root, below))
    .filter((name) => !generatedFolders.includes(name))
    .map((name) => join(below, name))
    .flatMap((path) => (statSync(join(root, path)).isDirectory() ? repositoryFiles(path) : [path]));

/** Copies this repository, without generated files. */
export function copyRepository(target: string): void {
  for (const path of repositoryFiles()) cpSync(join(root, path), join(target, path));
}

/** Returns the package that `npm publish` would upload. It is built again only if a file outside `test` has changed. */
export async function packPackage(): Promise<Tarball> {
  const hash = createHash('sha256').update(root);
  for (const path of repositoryFiles().filter((each) => !each.startsWith('test/'))) {
    hash.update(path).update(readFileSync(join(root, path)));
  }
  const folder = join(cache, hash.digest('hex').slice(0, 16));
  const resultFile = join(folder, 'tarball.json');
  // All workers of a run take the lock on its first server. Unlike a lock file, it ends with a killed process.
  const [server] = JSON.parse(process.env.TEST_PG_SERVERS!) as [{ url: string }];
  const lock = new Client({ connectionString: server.url });
  await lock.connect();
  try {
    // A statement that waits for the lock would hold a snapshot, which changes the costs that other tests count.
    const tryLock = async (): Promise<boolean> =>
      (await lock.query('SELECT pg_try_advisory_lock(hashtext($1)) AS locked', [folder])).rows[0].locked;
    while (!(await tryLock())) await sleep(250);
    if (!existsSync(resultFile)) {
      writeFileSync(resultFile, JSON.stringify(await buildAndPack(folder)));
      deleteOutdatedPackages();
    }
    return JSON.parse(readFileSync(resultFile, 'utf8')) as Tarball;
  } finally {
    await lock.end();
  }
}

function deleteOutdatedPackages(): void {
  for (const folder of readdirSync(cache).map((name) => join(cache, name))) {
    if (statSync(folder).mtimeMs < Date.now() - keepOutdatedMs) rmSync(folder, { recursive: true });
  }
}

async function buildAndPack(folder: string): Promise<Tarball> {
  rmSync(folder, { recursive: true, force: true });
  const source = join(folder, 'repository');
  copyRepository(source);
  symlinkSync(join(root, 'node_modules'), join(source, 'node_modules'));
  await run('npm', ['run', '--silent', 'prepack'], { cwd: source });
  // The output of scripts would precede the JSON.
  const { stdout } = await run('npm', ['pack', '--ignore-scripts', '--json', '--pack-destination', folder], {
    cwd: source,
  });
  const [packed] = JSON.parse(stdout) as [{ filename: string; unpackedSize: number; files: { path: string }[] }];
  return {
    path: join(folder, packed.filename),
    files: packed.files.map(({ path }) => path).toSorted(),
    unpackedSize: packed.unpackedSize,
    source,
  };
}
