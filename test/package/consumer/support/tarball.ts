import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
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
  /** The folder with the tarball's files, which find the `node_modules` of this repository. */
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

/** The file that `npm run release:check` has packed, and that will be published. */
const givenTarball = process.env.TEST_TARBALL;

function hashOfInputs(): string {
  const hash = createHash('sha256').update(root);
  const paths = givenTarball ? [givenTarball] : repositoryFiles().filter((each) => !each.startsWith('test/'));
  for (const path of paths) hash.update(path).update(readFileSync(resolve(root, path)));
  return hash.digest('hex').slice(0, 16);
}

/** Returns the package that a release would upload. It is built again only if a file outside `test` has changed. */
export async function packPackage(): Promise<Tarball> {
  const folder = join(cache, hashOfInputs());
  const resultFile = join(folder, 'tarball.json');
  if (!existsSync(resultFile)) await packOnce(folder, resultFile);
  return JSON.parse(readFileSync(resultFile, 'utf8')) as Tarball;
}

async function packOnce(folder: string, resultFile: string): Promise<void> {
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
      rmSync(folder, { recursive: true, force: true });
      mkdirSync(folder, { recursive: true });
      const path = givenTarball ?? (await buildAndPack(folder));
      // Other workers read the result without the lock, so it must appear whole.
      writeFileSync(`${resultFile}.part`, JSON.stringify(await unpack(path, folder)));
      renameSync(`${resultFile}.part`, resultFile);
      deleteOutdatedPackages();
    }
  } finally {
    await lock.end();
  }
}

function deleteOutdatedPackages(): void {
  for (const folder of readdirSync(cache).map((name) => join(cache, name))) {
    if (statSync(folder).mtimeMs < Date.now() - keepOutdatedMs) rmSync(folder, { recursive: true });
  }
}

/** `npm run typecheck` checks the same files, and the check changes nothing in the output. */
function skipTypeCheck(configFile: string): void {
  const config = JSON.parse(readFileSync(configFile, 'utf8')) as { compilerOptions: object };
  writeFileSync(
    configFile,
    JSON.stringify({ ...config, compilerOptions: { ...config.compilerOptions, noCheck: true } }),
  );
}

/** Builds the package in a copy of this repository, and returns the path of its tarball. */
async function buildAndPack(folder: string): Promise<string> {
  const cwd = join(folder, 'repository');
  copyRepository(cwd);
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'));
  skipTypeCheck(join(cwd, 'tsconfig.package.json'));
  await run('npm', ['run', '--silent', 'build:package'], { cwd });
  // The output of scripts would precede the JSON.
  const { stdout } = await run('npm', ['pack', '--ignore-scripts', '--json', '--pack-destination', folder], { cwd });
  rmSync(cwd, { recursive: true });
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  return join(folder, filename);
}

async function unpack(path: string, folder: string): Promise<Tarball> {
  await run('tar', ['-xzf', path, '-C', folder]);
  const source = join(folder, 'package');
  const files = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((file) => statSync(join(source, file)).isFile())
    .toSorted();
  const unpackedSize = files.reduce((sum, file) => sum + statSync(join(source, file)).size, 0);
  symlinkSync(join(root, 'node_modules'), join(source, 'node_modules'));
  return { path, files, unpackedSize, source };
}
