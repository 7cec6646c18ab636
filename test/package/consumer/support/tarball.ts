import { execFile } from 'node:child_process';
import { cpSync, symlinkSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';

export const root = resolve(__dirname, '../../../..');

/** The result of `npm pack`. */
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
const made = ['.data', '.git', 'build', 'coverage', 'dist', 'node_modules'];

/**
 * Compiles and packs the files that `npm publish` would upload into `folder`. Works in a copy of this repository, since
 * another test may do the same. Takes about 10 s.
 */
export async function packPackage(folder: string): Promise<Tarball> {
  const source = join(folder, 'repository');
  cpSync(root, source, { recursive: true, filter: (path) => !made.includes(relative(root, path)) });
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
