import type { OwnDatabase } from '../connections/own-database';
import { neededRights, type Part, partOf } from './needed-rights';

/** A privilege that the connected role lacks. */
export interface MissingGrant {
  /** The `GRANT` statement that adds the privilege. */
  readonly grant: string;
  /** The part of the package that needs the privilege. */
  readonly part: Part;
}

/**
 * Selects a `GRANT` statement for each privilege that the current role lacks. It reads only the catalog, so it needs no
 * rights itself. $1 schema · $2 {@link neededRights}
 */
const missingGrantsSql = `
SELECT format('GRANT USAGE ON SCHEMA %I TO %I;', n.nspname, current_user) AS "grant", '' AS "table"
  FROM pg_namespace n WHERE n.nspname = $1 AND NOT has_schema_privilege(n.oid, 'USAGE')
 UNION ALL
(SELECT format('GRANT %s ON %I.%I TO %I;', string_agg(r.name, ', ' ORDER BY r.place),
               n.nspname, c.relname, current_user), c.relname::text
   FROM json_each_text($2::json) needed
   JOIN pg_class c ON c.relname = needed.key JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname = $1
  CROSS JOIN string_to_table(needed.value, ', ') WITH ORDINALITY AS r (name, place)
  WHERE NOT has_table_privilege(c.oid, r.name)
  GROUP BY n.nspname, c.relname ORDER BY c.relname)`;

/**
 * Returns the grants that the connected role lacks on a schema and its tables.
 *
 * @param schema the schema's name, not quoted
 */
export async function missingGrants(database: OwnDatabase, schema: string): Promise<MissingGrant[]> {
  const rows = await database.rows<{ grant: string; table: string }>(missingGrantsSql, [
    schema,
    JSON.stringify(neededRights),
  ]);
  return rows.map(({ grant, table }) => ({ grant, part: partOf(table) }));
}
