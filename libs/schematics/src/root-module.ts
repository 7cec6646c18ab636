import { posix } from 'node:path';
import { readText, type Tree } from './project';

/** Returns the path of the source file that `nest start` runs. */
export function entryPath(tree: Tree, sourceRoot: string): string {
  const entryFile = /"entryFile"\s*:\s*"([^"]+)"/.exec(readText(tree, 'nest-cli.json'))?.[1] ?? 'main';
  return posix.join(sourceRoot, `${entryFile}.ts`);
}

/** Returns the path of the module that the application's entry file starts, or else the usual `app.module.ts`. */
export function rootModulePath(tree: Tree, sourceRoot: string): string {
  const entry = entryPath(tree, sourceRoot);
  const from = findRootModuleImport(readText(tree, entry))?.replace(/\.[jt]s$/, '');
  const files = from === undefined ? [] : candidatePaths(from, entry, sourceRoot);
  const found = files
    .flatMap((file) => [`${file}.ts`, `${file}/index.ts`])
    .find((file) => readText(tree, file).includes('@Module('));
  return found ?? `${sourceRoot}/app.module.ts`;
}

/** Returns the import path of the module that an entry file passes to `NestFactory`. */
function findRootModuleImport(source: string): string | undefined {
  const code = source.replaceAll(/^\s*(\/\/.*|\/\*[^]*?\*\/)/gm, '');
  const name = /\bNestFactory\s*\.create\w*\s*(?:<[^(]*>)?\(\s*(?:await\s+)?(\w+)/.exec(code)?.[1];
  return name && new RegExp(`\\bimport\\b[^'"]*\\b${name}\\b[^'"]*\\bfrom\\s*['"]([^'"]+)`).exec(code)?.[1];
}

/**
 * Returns the paths, without an extension, that an import in the entry file may refer to. An alias such as `@/`, `src/`
 * or `@modules/` usually stands for the source root, or for its folder of that name.
 */
function candidatePaths(from: string, entry: string, sourceRoot: string): string[] {
  if (from.startsWith('.')) return [posix.join(posix.dirname(entry), from)];
  return [from.replace(/^[@~#]/, ''), from.replace(/^[^/]*/, '')].map((rest) => posix.join(sourceRoot, rest));
}
