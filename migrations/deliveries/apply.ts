import { hasFirstLayout } from './0004-first-layout';
import { distributeTablesAgain, keepTablesLocal, refuseDistributedSchema } from './citus';
import { isWaiting, lastNote, type Wait, waitForMigrations } from './locks.sql';
import { explainDuplicate } from './lost-versions';
import { refuseOldProcesses } from './old-processes.sql';
import { actionsOf, appliedVersions, createVersionTable, hasVersionTable, quoteSchema } from './plan';
import { isInTransaction, limitWaits, restoreWaits, watchClient } from './settings.sql';
import { refuseSharedTables } from './shared-tables.sql';
import type { Execute, MigrationStep } from './step';
import { currentVersion, migrationSteps } from './steps';

export const defaultSchema = 'deliveries';

/**
 * Migrates the schema to version `upTo` in the caller's transaction, and returns the applied steps.
 *
 * An advisory lock ensures that only one process migrates at a time. Other processes wait for it before they read the
 * version, and then find nothing to do. If a process is killed, PostgreSQL rolls back its transaction and releases the
 * lock.
 *
 * The transaction may go on to the steps after `upTo`, so a step that blocks writers waits for their tables too. If
 * only those stay in use until the timeout, it goes ahead without them.
 *
 * @throws the driver's error with code `55P03`, which names the blocking connections, if a lock isn't free within the
 *   session's `lock_timeout`, or else within a minute; and with code `55006`, which names the processes, while a
 *   release that can't run on the newest tables is running, or two environments take each other's deliveries
 */
export function applyMigrations(
  execute: Execute,
  schema: string,
  upTo = currentVersion,
): Promise<readonly MigrationStep[]> {
  return applySteps(execute, schema, { choose: (missing) => missing.filter(({ version }) => version <= upTo), upTo });
}

export interface Run {
  /** Selects the steps to apply now. It is called while no other process migrates. */
  choose(missing: readonly MigrationStep[]): readonly MigrationStep[] | Promise<readonly MigrationStep[]>;
  /**
   * Whether the transaction ends after these steps. Otherwise, the tables of later steps are locked together with
   * theirs.
   */
  readonly commitsAfter?: boolean;
  /** The last version that the transaction is sure to apply. Default: the newest. */
  readonly upTo?: number;
  /** Gets a sentence about every ten seconds while the migration waits for a lock. */
  readonly onWait?: (note: string) => void;
}

export async function applySteps(execute: Execute, schema: string, run: Run): Promise<readonly MigrationStep[]> {
  const quoted = quoteSchema(schema);
  await execute(watchClient('transaction'));
  await execute(limitWaits);
  // Without a transaction, a lock would end with the statement that takes it.
  const keepsLocks = await holds(execute, isInTransaction);
  if (keepsLocks) await wait(execute, waitForMigrations(schema), run);
  const applied = await appliedSteps(execute, schema);
  const missing = stepsBesides(applied);
  const steps = await run.choose(missing);
  if (steps.length > 0) {
    await execute(refuseOldProcesses(quoted));
    await execute(refuseSharedTables(quoted));
    await refuseDistributedSchema(execute, schema);
    await execute(keepTablesLocal);
    if (applied === undefined) for (const statement of createVersionTable(schema)) await execute(statement);
    // Other sessions can't see the tables of a first migration before its commit, so they hold no locks on them.
    const needsTableLocks = keepsLocks && applied !== undefined;
    for (const step of steps) {
      const later = (run.commitsAfter ? steps : missing).filter(({ version }) => version > step.version);
      for (const action of actionsOf(quoted, step, later, run.upTo)) {
        if (typeof action === 'string') {
          await applyStatement(execute, action, schema);
        } else if (needsTableLocks && (await holds(execute, action.onlyIf ?? 'true'))) {
          await wait(execute, action.wait, run);
        }
      }
    }
    await execute(distributeTablesAgain);
  }
  if (keepsLocks) await execute(restoreWaits);
  return steps;
}

async function applyStatement(execute: Execute, statement: string, schema: string): Promise<void> {
  try {
    await execute(statement);
  } catch (error) {
    throw explainDuplicate(error, schema);
  }
}

export async function wait(execute: Execute, [begin, turn]: Wait, { onWait }: Pick<Run, 'onWait'> = {}): Promise<void> {
  await execute(begin);
  for (;;) {
    await execute(turn);
    const [state] = await execute(`SELECT ${lastNote} AS note WHERE ${isWaiting}`);
    if (!state) return;
    if (state.note) onWait?.(state.note as string);
  }
}

/**
 * The version up to which every step is applied; 0 if the version table is empty, `undefined` if it doesn't exist. If a
 * step was left out, the steps after it don't count.
 */
export async function appliedVersion(execute: Execute, schema: string): Promise<number | undefined> {
  const applied = await appliedSteps(execute, schema);
  if (applied === undefined) return undefined;
  const [missing] = stepsBesides(applied);
  return missing ? missing.version - 1 : Math.max(...applied);
}

/**
 * Whether the tables are still those of release 0.1.0, whose processes must be stopped before the migration.
 *
 * @internal
 */
export async function needsFirstUpgrade(execute: Execute, schema: string): Promise<boolean> {
  return await holds(execute, hasFirstLayout(quoteSchema(schema)));
}

async function appliedSteps(execute: Execute, schema: string): Promise<number[] | undefined> {
  const quoted = quoteSchema(schema);
  if (!(await holds(execute, hasVersionTable(schema)))) return undefined;
  return (await execute(appliedVersions(quoted))).map(({ version }) => Number(version));
}

const stepsBesides = (applied: readonly number[] = []): MigrationStep[] =>
  migrationSteps.filter(({ version }) => !applied.includes(version));

export const holds = async (execute: Execute, condition: string): Promise<boolean> =>
  (await execute(`SELECT ${condition} AS found`))[0]?.found === true;
