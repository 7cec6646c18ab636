import { isUtf8 } from 'node:buffer';
import { createRequire } from 'node:module';
import { join } from 'node:path';

// The parts of `@angular-devkit/schematics` that are used here. The package itself belongs to the Nest CLI that runs
// the schematics, and can't be imported from here with every package manager.

/** The files of the application. Changes are written when the schematic has finished. */
export interface Tree {
  exists(path: string): boolean;
  read(path: string): Buffer | null;
  create(path: string, content: string): void;
  overwrite(path: string, content: string): void;
  getDir(path: string): { visit(visitor: (path: string) => void): void };
}

/** The services that the Nest CLI gives a schematic: a logger, and tasks that run after the files are written. */
export interface Context {
  readonly logger: { info(message: string): void; warn(message: string): void };
  addTask(task: { toConfiguration(): object }): void;
}

/** A step of a schematic, which changes the application's files. */
export type Rule = (tree: Tree, context: Context) => void;

/** Helpers of `@nestjs/schematics`, which `nest generate` itself uses. */
interface NestSchematics {
  readonly MetadataManager: new (content: string) => { insert(metadata: string, symbol: string): string | undefined };
  readonly ModuleDeclarator: new () => { declare(content: string, options: object): string };
  readonly ModuleFinder: new (tree: Tree) => { find(options: { name: string; path: string }): string | null };
}

/** Loads `@nestjs/schematics` from the application, or else from the CLI that runs this process. */
export function loadNestSchematics(): NestSchematics {
  const require = createRequire(join(process.cwd(), 'package.json'));
  const paths = [process.cwd(), process.argv[1] ?? ''];
  return require(require.resolve('@nestjs/schematics', { paths })) as NestSchematics;
}

/** The fields of the application's package.json that the schematics use. */
export interface Manifest {
  readonly type?: string;
  dependencies?: Record<string, string>;
  devDependencies?: Record<string, string>;
}

/**
 * Reads the text of a file, without a byte order mark. A missing file counts as empty.
 *
 * @throws Error if the file is not UTF-8, because an edit would damage it
 */
export function readText(tree: Tree, path: string): string {
  const bytes = (tree.exists(path) && tree.read(path)) || Buffer.alloc(0);
  // English text in UTF-16 without a byte order mark is valid UTF-8, with a NUL beside each letter.
  if (isUtf8(bytes) && !bytes.includes(0)) return new TextDecoder().decode(bytes);
  throw new Error(`${path} is not UTF-8, or has a NUL character. Save it as UTF-8, and run the command again.`);
}

/** Reads the application's package.json. A missing file counts as empty. */
export function readManifest(tree: Tree): Manifest {
  if (!tree.exists('package.json')) return {};
  const advice = 'Correct the file, and run the command again.';
  const text = readText(tree, 'package.json');
  let manifest: unknown;
  try {
    manifest = JSON.parse(text);
  } catch (error) {
    throw new Error(`package.json is not valid JSON: ${(error as Error).message}. ${advice}`, { cause: error });
  }
  if (typeof manifest === 'object' && manifest !== null && !Array.isArray(manifest)) return manifest;
  throw new Error(`package.json must contain a JSON object. ${advice}`);
}

/**
 * Replaces a file's text with what `change` returns for it, and keeps its line endings.
 *
 * @returns false if `change` returned nothing
 */
export function editFile(tree: Tree, path: string, change: (text: string) => string | undefined): boolean {
  const text = readText(tree, path);
  const changed = change(text.replaceAll('\r\n', '\n'));
  if (changed === undefined) return false;
  tree.overwrite(path, text.includes('\r\n') ? changed.replaceAll(/\r?\n/g, '\r\n') : changed);
  return true;
}

/** Returns the path of the first TypeScript file, other than a test, whose text matches. */
export function findSource(tree: Tree, sourceRoot: string, matches: (text: string) => boolean): string | undefined {
  let found: string | undefined;
  tree.getDir(sourceRoot).visit((path) => {
    if (found !== undefined || !/(?<![.-]spec|\.test)\.ts$/.test(path)) return;
    if (matches(new TextDecoder().decode(tree.read(path)))) found = path.replace(/^\//, '');
  });
  return found;
}
