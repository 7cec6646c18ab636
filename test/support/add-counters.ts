// Called from Jest's globalSetup: use only relative imports without an extension.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createScriptTransformer, shouldInstrument, type ShouldInstrumentOptions } from '@jest/transform';

export type Project = Parameters<typeof createScriptTransformer>[0];

/** How Jest's workers ask for a CommonJS module. */
const commonJs = {
  supportsDynamicImport: false,
  supportsExportNamespaceFrom: false,
  supportsStaticESM: false,
  supportsTopLevelAwait: false,
};

/**
 * Compiles the files that count for coverage into Jest's cache. That takes seconds, and in a new checkout all workers
 * would do it at the same time.
 */
export async function addCounters(run: ShouldInstrumentOptions, project: Project): Promise<void> {
  const transformer = await createScriptTransformer(project);
  const libs = join(project.rootDir, 'libs');
  const files = readdirSync(libs, { recursive: true, encoding: 'utf8' }).map((name) => join(libs, name));
  for (const file of files.filter((each) => each.endsWith('.ts') && shouldInstrument(each, run, project))) {
    // The servers start in the meantime.
    await nextTurn();
    transformer.transform(file, { ...run, ...commonJs });
  }
}
