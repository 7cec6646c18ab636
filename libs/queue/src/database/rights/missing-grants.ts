import { NamedSql, type SqlRunner } from '../connections/named-sql';

/** Rights on the tables and functions of the queue's schema. */
export interface Rights {
  /** The privileges on each table, such as `SELECT, INSERT`. */
  readonly tables: Readonly<Record<string, string>>;
  readonly functions?: readonly string[];
}

/** A right that the connected role lacks. */
export interface MissingGrant {
  /** The name of the table or function. It is empty for the schema itself. */
  readonly name: string;
  /** The `GRANT` statement that adds the right. */
  readonly grant: string;
}

/** Selects the {@link MissingGrant}s, sorted by name. It reads only the catalog, so it needs no rights itself. */
const missingGrantsSql = new NamedSql(
  ['schema', 'tables', 'functions'],
  () => `
WITH own AS (SELECT oid, nspname FROM pg_namespace WHERE nspname = $schema)
SELECT ''::name AS name, format('GRANT USAGE ON SCHEMA %I TO %I;', n.nspname, current_user) AS "grant"
  FROM own n WHERE NOT has_schema_privilege(n.oid, 'USAGE')
 UNION ALL
SELECT c.relname, format('GRANT %s ON %I.%I TO %I;', string_agg(r.name, ', ' ORDER BY r.place),
                         n.nspname, c.relname, current_user)
  FROM own n JOIN pg_class c ON c.relnamespace = n.oid
  JOIN json_each_text($tables::text::json) needed ON c.relname = needed.key::name
 CROSS JOIN string_to_table(needed.value, ', ') WITH ORDINALITY AS r (name, place)
 WHERE NOT has_table_privilege(c.oid, r.name)
 GROUP BY n.nspname, c.relname
 UNION ALL
SELECT p.proname, format('GRANT EXECUTE ON FUNCTION %I.%I(%s) TO %I;', n.nspname, p.proname,
                         oidvectortypes(p.proargtypes), current_user)
  FROM own n JOIN pg_proc p ON p.pronamespace = n.oid
 WHERE p.proname = ANY ($functions::name[]) AND NOT has_function_privilege(p.oid, 'EXECUTE')
 ORDER BY name`,
);

/**
 * Returns those of the rights that the connected role lacks.
 *
 * @param schema the schema's name, not quoted
 */
export const missingGrants = (run: SqlRunner, schema: string, rights: Rights): Promise<MissingGrant[]> =>
  run(missingGrantsSql, { schema, tables: JSON.stringify(rights.tables), functions: rights.functions ?? [] });
