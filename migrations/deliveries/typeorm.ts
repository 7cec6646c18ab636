// Runs the steps as migrations of TypeORM.
import type { MigrationInterface, QueryRunner } from 'typeorm';
import { appliedVersion, applySteps, holds, needsFirstUpgrade } from './apply';
import type { Execute, MigrationStep } from './step';
import { currentVersion } from './steps';

/**
 * SQL condition: ending the transaction loses nothing, because it has only read. An application may keep its other
 * processes from migrating with a lock, which must last.
 */
const hasOnlyRead = `pg_current_xact_id_if_assigned() IS NULL AND NOT EXISTS (
  SELECT FROM pg_catalog.pg_locks WHERE pid = pg_backend_pid()
     AND (locktype = 'advisory' OR locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'SIReadLock')))`;

export function migrationClass(step: MigrationStep, schema: string): new () => MigrationInterface {
  return class implements MigrationInterface {
    readonly name = step.name;

    async up(runner: QueryRunner): Promise<void> {
      if (!runner.isTransactionActive) return commitSteps(runner, schema, step.version);
      const applied = await versionToUpgradeAhead(executorOf(runner), schema);
      if (applied === undefined) await applyUpTo(runner, schema, step.version, { commitsAfter: false });
      else await upgradeAhead(runner, schema, applied);
    }

    /** Only TypeORM forgets the step, so that it can revert earlier migrations of the application. */
    async down(runner: QueryRunner): Promise<void> {
      log(runner, `The tables in schema "${schema}" stay as they are, since they can hold unsent deliveries.`);
    }
  };
}

/**
 * The version of the tables, if their missing steps can be committed ahead of TypeORM's transaction. New tables, and
 * those of 0.1.0, have no writers, and get all steps or none.
 */
async function versionToUpgradeAhead(execute: Execute, schema: string): Promise<number | undefined> {
  if (!(await holds(execute, hasOnlyRead))) return undefined;
  const applied = await appliedVersion(execute, schema);
  if (!applied || applied >= currentVersion || (await needsFirstUpgrade(execute, schema))) return undefined;
  return applied;
}

/**
 * Commits each missing step, and gives TypeORM a new transaction. Otherwise our locks would last, and recording would
 * wait, until the application's own migrations have ended. TypeORM's methods also run its subscribers again, which may
 * set a role for each transaction.
 */
async function upgradeAhead(runner: QueryRunner, schema: string, applied: number): Promise<void> {
  await runner.commitTransaction();
  try {
    for (let version = applied + 1; version <= currentVersion; version += 1) await commitSteps(runner, schema, version);
  } finally {
    await runner.startTransaction();
  }
}

/** Under REPEATABLE READ, the version that is read after waiting for the lock would be outdated. */
const commitSteps = (runner: QueryRunner, schema: string, upTo: number): Promise<void> =>
  runner.manager.transaction('READ COMMITTED', () => applyUpTo(runner, schema, upTo, { commitsAfter: true }));

async function applyUpTo(
  runner: QueryRunner,
  schema: string,
  upTo: number,
  { commitsAfter }: { readonly commitsAfter: boolean },
): Promise<void> {
  await applySteps(executorOf(runner), schema, {
    choose: (missing) => missing.filter(({ version }) => version <= upTo),
    commitsAfter,
    onWait: (note) => log(runner, note),
  });
}

const executorOf =
  (runner: QueryRunner): Execute =>
  async (sql, parameters) =>
    (await runner.query(sql, parameters, true)).records;

/** TypeORM 0.3 has only `connection`. */
function log(runner: QueryRunner, message: string): void {
  (runner.dataSource ?? runner.connection).logger.logMigration(message);
}
