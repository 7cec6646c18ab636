import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join, posix } from 'node:path';
import { CompilerState, Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor';
import type * as ts from 'typescript';
import { declaredNames } from './declared-names';
import { namesFile, root } from './report';

const noise = /^import .*\n|^ *\/\/ \(undocumented\)\n| \(undocumented\)$/gm;

interface Manifest {
  readonly name: string;
  readonly bin?: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, { readonly types?: string }>>;
}

/**
 * Builds the package whose source is in `source`, and reads what it offers.
 *
 * @returns the files of the report, by name
 */
export function readSurface(source: string): Map<string, string> {
  // Inside the repository, so that the built package finds `node_modules`.
  mkdirSync(join(root, '.data'), { recursive: true });
  const folder = mkdtempSync(join(root, '.data', 'surface-'));
  try {
    return describe(folder, build(source, folder));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function build(source: string, folder: string): Manifest {
  const manifest = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as Manifest;
  for (const file of ['package.json', ...Object.values(manifest.bin ?? {})]) {
    cpSync(join(source, file), join(folder, file));
  }
  const options = ['-p', 'tsconfig.package.json', '--noCheck', '--checkers', '1', '--outDir', join(folder, 'build')];
  execFileSync(join(root, 'node_modules', '.bin', 'tsc'), options, { cwd: source, stdio: 'inherit' });
  return manifest;
}

function describe(folder: string, manifest: Manifest): Map<string, string> {
  const entryPoints = Object.entries(manifest.exports).flatMap(([path, { types }]) =>
    types ? [{ name: posix.join(manifest.name, path), file: join(folder, types) }] : [],
  );
  const files = entryPoints.map(({ file }) => file);
  const configs = entryPoints.map(({ name, file }) => configOf(folder, posix.basename(name), file, files));
  const compilerState = CompilerState.create(configs[0]!, { additionalEntryPoints: files });
  const report = new Map<string, string>();
  for (const config of configs) {
    const { errorCount } = Extractor.invoke(config, { compilerState, localBuild: true, messageCallback: quiet });
    if (errorCount > 0) throw new Error(`API Extractor can't read ${config.mainEntryPointFilePath}.`);
    const { fileName } = config.reportConfigs[0]!;
    // Imports change with private code, and the notes on comments say nothing about the surface.
    report.set(
      fileName,
      readFileSync(join(folder, fileName), 'utf8')
        .replaceAll(noise, '')
        .replaceAll(/\n{3,}/g, '\n\n'),
    );
  }
  const program = compilerState.program as ts.Program;
  const names = [
    ...entryPoints.flatMap(({ name, file }) => declaredNames(program, join(folder, 'build'), name, file)),
    ...runningNames(folder),
  ];
  return report.set(namesFile, `${[...new Set(names)].toSorted().join('\n')}\n`);
}

function quiet(message: { logLevel: ExtractorLogLevel; handled: boolean }): void {
  message.handled = message.logLevel !== ExtractorLogLevel.Error;
}

function configOf(folder: string, name: string, file: string, files: string[]): ExtractorConfig {
  // Warnings would bring the paths of source files into the report.
  const ignored = { default: { logLevel: ExtractorLogLevel.None, addToApiReportFile: false } };
  const compilerOptions = { module: 'nodenext', target: 'ES2023', lib: ['ES2023'], types: ['node'], strict: true };
  return ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(folder, 'package.json'),
    configObject: {
      projectFolder: folder,
      mainEntryPointFilePath: file,
      newlineKind: 'lf',
      // Without `stableTypeOrdering`, an unrelated change could reorder the members of a union.
      compiler: {
        overrideTsconfig: {
          files,
          compilerOptions: { ...compilerOptions, skipLibCheck: true, stableTypeOrdering: true },
        },
      },
      apiReport: { enabled: true, reportFileName: name, reportFolder: folder, reportTempFolder: join(folder, 'temp') },
      messages: { extractorMessageReporting: ignored, tsdocMessageReporting: ignored },
    },
  });
}

function runningNames(folder: string): string[] {
  const options = { cwd: folder, env: {}, encoding: 'utf8', timeout: 120_000 } as const;
  return JSON.parse(execFileSync(process.execPath, [join(__dirname, 'running-names.cjs')], options)) as string[];
}
