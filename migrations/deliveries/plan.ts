import { SchemaNameError } from '../errors';
import { firstLayoutStep, hasFirstLayout } from './0004-first-layout';
import { allFunctions, installFunctions } from './functions.sql';
import { blocksWriters, combine, type Wait, waitForTables } from './locks.sql';
import type { Locks, MigrationStep } from './step';
import { currentVersion, migrationSteps } from './steps';

/**
 * Quotes a schema name for SQL.
 *
 * @throws SchemaNameError unless the name consists of at most 63 lower-case letters, digits and underscores. Such names
 *   also work without quotes.
 */
export function quoteSchema(schema: string): string {
  if (typeof schema !== 'string' || !/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
    const got = typeof schema === 'string' ? JSON.stringify(schema) : `something of type ${typeof schema}`;
    throw new SchemaNameError(
      `schema must be 1 to 63 lower-case letters, digits and underscores, not starting with a digit; got ${got}. Choose such a name.`,
    );
  }
  return `"${schema}"`;
}

/** A statement, or a wait for locks under an SQL condition. */
export type Action = string | { readonly wait: Wait; readonly onlyIf: string | undefined };

const combinedLocks = (steps: readonly MigrationStep[]): Locks => combine(steps.map((step) => step.locks ?? {}));

/**
 * What applies and records a step, for both the runner and the script.
 *
 * @param later the steps that may follow in the same transaction
 * @param upTo the last version that is sure to follow. The step goes ahead if only tables of later ones stay in use
 */
export function actionsOf(
  quoted: string,
  step: MigrationStep,
  later: readonly MigrationStep[],
  upTo = Infinity,
): Action[] {
  const waitFor = (steps: readonly MigrationStep[], ...conditions: (string | undefined)[]): Action => {
    const required = steps.filter(({ version }) => version <= upTo);
    return {
      wait: waitForTables(quoted, combinedLocks(steps), combinedLocks(required)),
      onlyIf: conditions.flatMap((condition) => (condition ? `(${condition})` : [])).join(' AND ') || undefined,
    };
  };
  const waits: Action[] = [];
  if (step.locks) {
    // All at once. Otherwise a later step could wait for a process that waits for this one.
    const next = blocksWriters(step.locks) ? later : [];
    const always = [step, ...next.filter((each) => !each.locksOnlyIf)];
    const sometimes = next
      .filter((each) => each.locksOnlyIf)
      .map((each) => waitFor([...always, each], step.locksOnlyIf, each.locksOnlyIf));
    waits.push(...sometimes, waitFor(always, step.locksOnlyIf));
  }
  const record = `INSERT INTO ${quoted}.schema_migrations (version, name) VALUES (${step.version}, '${step.name}') ON CONFLICT DO NOTHING`;
  // Only the newest step installs all functions. A process that finds newer tables applies no step, and so never brings
  // back older functions.
  const functions = step.version === currentVersion ? [installFunctions(quoted, allFunctions)] : [];
  return [...waits, ...statementsOfStep(quoted, step), ...functions, record];
}

/** A step's own statements, after the functions that they need. */
export const statementsOfStep = (quoted: string, step: MigrationStep): string[] => [
  ...(step.functions ? [installFunctions(quoted, step.functions)] : []),
  ...step.up(quoted),
];

/**
 * SQL condition. Unlike `to_regclass`, it sees a table that was created while this transaction waited for another
 * migration.
 */
export const hasVersionTable = (schema: string): string =>
  `EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '${schema}' AND tablename = 'schema_migrations')`;

/** The tables outweigh the record: a script that was run statement by statement records a step even if it failed. */
export const appliedVersions = (quoted: string): string =>
  `SELECT version FROM ${quoted}.schema_migrations WHERE version <> ${firstLayoutStep.version} OR NOT ${hasFirstLayout(quoted)}`;

// `CREATE SCHEMA IF NOT EXISTS` requires the privilege to create schemas even if the schema exists. So check first, for roles
// that were given an existing schema.
export const createVersionTable = (schema: string): string[] => [
  `DO $$ BEGIN IF to_regnamespace('${schema}') IS NULL THEN CREATE SCHEMA ${quoteSchema(schema)}; END IF; END $$`,
  `CREATE TABLE ${quoteSchema(schema)}.schema_migrations (
  version integer PRIMARY KEY,
  name text NOT NULL,
  applied_at timestamptz NOT NULL DEFAULT clock_timestamp()
)`,
];

/** The tables that the steps create. The schema can also hold tables of the application. */
export const ownTables = (): string[] =>
  migrationSteps
    .flatMap((step) => step.up('schema'))
    .flatMap(
      (statement) => /^\s*CREATE (?:UNLOGGED )?TABLE (?:IF NOT EXISTS )?schema\.(\w+)/.exec(statement)?.[1] ?? [],
    );
