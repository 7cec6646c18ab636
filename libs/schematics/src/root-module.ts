import { posix } from 'node:path';
import { readText, type Tree } from './project';

/** The fields of `nest-cli.json` that say where an application starts. Its top level is the default application. */
interface CliProject {
  readonly sourceRoot?: string;
  readonly entryFile?: string;
  readonly projects?: Record<string, CliProject>;
}

/** Returns the path of the source file that `nest start` runs for the application in `sourceRoot`. */
export function entryPath(tree: Tree, sourceRoot: string): string {
  const config = readCliConfig(tree);
  const { sourceRoot: defaultRoot = 'src', entryFile: defaultEntry = 'main' } = config;
  const pathOf = ({ entryFile = defaultEntry }: CliProject): string => posix.join(sourceRoot, `${entryFile}.ts`);
  const paths = [config, ...Object.values(config.projects ?? {})]
    .filter((project) => posix.relative(project.sourceRoot ?? defaultRoot, sourceRoot) === '')
    .map(pathOf);
  return paths.find((path) => tree.exists(path)) ?? pathOf(config);
}

/** Reads the configuration of the Nest CLI. A missing file counts as empty, and the CLI itself refuses an invalid one. */
function readCliConfig(tree: Tree): CliProject {
  const text = readText(tree, 'nest-cli.json') || readText(tree, '.nest-cli.json');
  try {
    return Object(JSON.parse(text)) as CliProject;
  } catch {
    return {};
  }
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
