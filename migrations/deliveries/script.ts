import { distributeTablesAgain, keepTablesLocal } from './citus';
import { isWaiting, tablesTurn, type Wait, waitForMigrations } from './locks.sql';
import { otherConnectionsSql, refuseOldProcesses } from './old-processes.sql';
import { type Action, actionsOf, appliedVersions, createVersionTable, hasVersionTable, quoteSchema } from './plan';
import { limitWaits, restoreWaits, stopWatchingClient, watchClient } from './settings.sql';
import { refuseSharedTables } from './shared-tables.sql';
import type { MigrationStep } from './step';
import { currentVersion, migrationSteps } from './steps';

/**
 * The migrations as an SQL script, to be run by hand or as a migration of another tool. It applies only the steps that
 * are missing, all or none, and can run in the caller's transaction.
 *
 * @param from leaves out the steps up to this version. The script stops if one of them is missing
 */
export function migrationScript(schema: string, from = 0): string {
  const quoted = quoteSchema(schema);
  const steps = migrationSteps.filter((step) => step.version > from);
  if (steps.length === 0) return '';
  const body = [
    limitWaits,
    ...waitFor(waitForMigrations(schema)),
    keepTablesLocal,
    when(`NOT ${hasVersionTable(schema)}`, createVersionTable(schema)),
    ...(from === 0 ? [] : [requireVersion(quoted, from)]),
    when(lacksStep(quoted), [refuseOldProcesses(quoted), refuseSharedTables(quoted), warnOfConnections(quoted)]),
    ...applyMissing(quoted, steps),
    distributeTablesAgain,
    restoreWaits,
  ];
  // One statement is atomic without BEGIN and COMMIT, which would end the transaction of a tool such as Drizzle.
  const migration = `DO $migration$\nDECLARE try_to_lock_tables CONSTANT text := $text$${tablesTurn}$text$;\nBEGIN\n${block(body)}END $migration$`;
  return block([watchClient('session'), migration, stopWatchingClient]);
}

function applyMissing(quoted: string, steps: readonly MigrationStep[]): string[] {
  return steps.map((step, index) => {
    const statements = actionsOf(quoted, step, steps.slice(index + 1)).flatMap(statementsOf);
    return when(`${step.version} NOT IN (${appliedVersions(quoted)})`, statements);
  });
}

/** Without indentation, which would become part of the functions' bodies. */
const block = (statements: readonly string[]): string =>
  statements.map((statement) => `${statement.replace(/^SELECT /, 'PERFORM ')};\n`).join('\n');

const when = (condition: string, statements: readonly string[]): string =>
  `IF ${condition} THEN\n${block(statements)}END IF`;

const waitFor = ([begin, turn]: Wait): string[] => [
  begin,
  `WHILE ${isWaiting} LOOP ${turn === tablesTurn ? 'EXECUTE try_to_lock_tables' : turn}; END LOOP`,
];

function statementsOf(action: Action): string[] {
  if (typeof action === 'string') return [action];
  return action.onlyIf ? [when(action.onlyIf, waitFor(action.wait))] : waitFor(action.wait);
}

/** SQL condition: a step has not been applied yet. */
const lacksStep = (quoted: string): string =>
  `EXISTS (SELECT generate_series(1, ${currentVersion}) EXCEPT ${appliedVersions(quoted)})`;

const warnOfConnections = (
  quoted: string,
): string => `DECLARE sentence CONSTANT text := (${otherConnectionsSql(quoted)});
BEGIN
  IF sentence IS NOT NULL THEN RAISE WARNING '%', sentence; END IF;
END`;

const requireVersion = (quoted: string, from: number): string => `DECLARE applied CONSTANT integer := (
  SELECT min(n) FROM generate_series(0, ${currentVersion}) n WHERE n = ${currentVersion} OR n + 1 NOT IN (${appliedVersions(quoted)}));
BEGIN
  IF applied < ${from} THEN
    RAISE EXCEPTION 'This script is for version ${from}, but schema ${quoted} is at version %. Print it again with --from %.', applied, applied;
  END IF;
END`;
