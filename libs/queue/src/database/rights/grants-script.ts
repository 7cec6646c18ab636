import { escapeIdentifier } from 'pg';
import { quoteSchema } from '../../../../../migrations/deliveries/plan';
import {
  comparingRights,
  neededRights,
  partNames,
  partOf,
  type RecordingRights,
  recordingRights,
} from './needed-rights';

/** Whom the statements are for, with both names quoted. */
interface Grantee {
  readonly schema: string;
  readonly role: string;
}

/**
 * Returns the SQL that gives a role its rights.
 *
 * @param recordsOnly whether the role is for processes that only record
 */
export function grantsScript(schema: string, role: string, recordsOnly: boolean): string {
  const grantee = { schema: quoteSchema(schema), role: escapeIdentifier(role) };
  const usage = `GRANT USAGE ON SCHEMA ${grantee.schema} TO ${grantee.role};`;
  return [usage, ...(recordsOnly ? recordingLines(grantee) : sendingLines(grantee)), ''].join('\n');
}

function sendingLines(grantee: Grantee): string[] {
  return [
    `GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ${grantee.schema} TO ${grantee.role};`,
    ...Object.entries(partNames).flatMap(([part, purpose]) => {
      const tables = Object.entries(neededRights).filter(([table]) => partOf(table) === part);
      return [`-- For ${purpose}:`, ...statementsOf({ purpose, tables: Object.fromEntries(tables) }, grantee)];
    }),
  ];
}

function recordingLines(grantee: Grantee): string[] {
  return [
    ...recordingRights.flatMap((rights) => [`-- For ${rights.purpose}:`, ...statementsOf(rights, grantee)]),
    '',
    '-- The following rights let the role read and delete what is stored. Uncomment only those that you need.',
    ...comparingRights.flatMap((rights) => [
      `-- For ${rights.purpose}:`,
      ...statementsOf(rights, grantee).map((statement) => `-- ${statement}`),
    ]),
  ];
}

function statementsOf({ tables, functions = [] }: RecordingRights, { schema, role }: Grantee): string[] {
  return [
    ...Object.entries(tables).map(([table, privileges]) => `GRANT ${privileges} ON ${schema}.${table} TO ${role};`),
    ...functions.map((name) => `GRANT EXECUTE ON FUNCTION ${schema}.${name} TO ${role};`),
  ];
}
