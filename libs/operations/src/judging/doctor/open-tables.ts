import { neededRights, type OwnDatabase, ownerOnlyTables } from '../../../../queue/src';
import { noteVerdict, type Verdict } from './finding';

/**
 * Selects each of our tables that `PUBLIC` may write, or one of the roles with which Supabase's Data API serves
 * browsers. $1 schema · $2 names of our tables
 */
const openTablesSql = `
SELECT r.name AS role, format('%I.%I', n.nspname, c.relname) AS "table"
  FROM (SELECT rolname FROM pg_roles WHERE rolname IN ('anon', 'authenticated') UNION ALL SELECT 'public') r (name)
  JOIN pg_namespace n ON n.nspname = $1 AND has_schema_privilege(r.name, n.oid, 'USAGE')
  JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = ANY ($2::text[])
 WHERE has_any_column_privilege(r.name, c.oid, 'INSERT, UPDATE')
    OR has_table_privilege(r.name, c.oid, 'DELETE, TRUNCATE')
 ORDER BY r.name, c.relname`;

/**
 * Warns of tables that strangers may write. It is only a note, because such a set-up works, and the application may
 * record with one of these roles.
 *
 * @param schema the schema's name, not quoted
 */
export async function checkOpenTables(database: OwnDatabase, schema: string): Promise<Verdict[]> {
  const ourTables = [...Object.keys(neededRights), ...ownerOnlyTables];
  const rows = await database.rows<{ role: string; table: string }>(openTablesSql, [schema, ourTables]);
  if (rows.length === 0) return [];
  const roles = [...new Set(rows.map(({ role }) => (role === 'public' ? 'PUBLIC' : role)))];
  const tables = [...new Set(rows.map(({ table }) => table))];
  const who = roles.includes('PUBLIC') ? 'Every role' : roles.join(' and ');
  const what = tables.length === 1 ? 'a table' : `${tables.length} tables`;
  const revoke = `REVOKE ALL ON ${tables.join(', ')} FROM ${roles.join(', ')};`;
  return [
    noteVerdict({
      problem: `${who} may write to ${what} of the queue. That can let strangers send or change deliveries.`,
      action: `Unless your application needs these rights, run ${revoke}`,
    }),
  ];
}
