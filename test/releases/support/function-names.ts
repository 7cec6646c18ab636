import type { MigrationStep } from 'nest-deliveries/migrations';
import { functionNameOf } from '../../../libs/queue/src/database/pooled-statements';
import { isWorkerFunction } from '../../../migrations/deliveries/worker-function';
import { frequentStatements } from '../../queue/pooler/frequent-statements';
import { endOf } from '../../support/ts-child';
import { type Release, releases, spawnRelease } from './checkout';

const schema = '"deliveries"';

/** The names of the worker functions that these steps create. */
export function functionsCreatedBy(steps: readonly MigrationStep[]): string[] {
  const statements = steps.flatMap((step) => step.up(schema)).filter(isWorkerFunction);
  return statements.map((statement) => /worker_\w+/.exec(statement)![0]);
}

/**
 * The worker functions that must exist after the migration `version`: those of today's code, and those of the last
 * release before it.
 */
export async function functionsToKeep(version: number): Promise<Set<string>> {
  const ofToday = frequentStatements(schema).map(([name, text]) => functionNameOf(schema, name, text));
  for (const release of (Object.keys(releases) as Release[]).toReversed()) {
    const child = spawnRelease(release, 'test/releases/support/function-names.child.ts', { args: [release] });
    const { code, stdout, stderr } = await endOf(child);
    if (code !== 0) {
      throw new Error(`Could not read the worker functions of ${release}: ${stderr}`);
    }
    const ofRelease: { version: number; names: string[] } = JSON.parse(stdout);
    if (ofRelease.version < version) {
      return new Set([...ofToday, ...ofRelease.names]);
    }
  }
  throw new Error(`No release precedes version ${version}.`);
}
