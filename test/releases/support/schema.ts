import type { TestDatabase } from '../../support/test-database';

/** Each query describes one kind of object in the schema `$1`, in a line per object. */
const descriptions = [
  `SELECT concat_ws(' ', 'relation', relname, relkind, relpersistence, relreplident, reloptions, obj_description(oid, 'pg_class'))
     FROM pg_class WHERE relnamespace = $1::regnamespace`,
  // Newer minor versions of PostgreSQL give each column the option `pg_attver`, which differs between equal databases.
  `SELECT concat_ws(' ', 'column', c.relname, attname, format_type(atttypid, atttypmod), attcollation::regcollation, attnotnull,
                    attidentity, attgenerated, attstorage, ARRAY (SELECT o FROM unnest(attoptions) o WHERE o NOT LIKE 'pg_attver=%'),
                    pg_get_expr(adbin, adrelid), col_description(c.oid, attnum))
     FROM pg_class c JOIN pg_attribute ON attrelid = c.oid LEFT JOIN pg_attrdef ON adrelid = c.oid AND adnum = attnum
    WHERE relnamespace = $1::regnamespace AND relkind <> 'i' AND attnum > 0 AND NOT attisdropped`,
  // From PostgreSQL 18, NOT NULL is also a constraint, which keeps its name when the column is renamed.
  `SELECT concat_ws(' ', 'constraint', conrelid::regclass, conname, pg_get_constraintdef(oid))
     FROM pg_constraint WHERE connamespace = $1::regnamespace AND contype <> 'n'`,
  `SELECT concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid)
     FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE relnamespace = $1::regnamespace`,
  `SELECT concat_ws(' ', pg_get_triggerdef(t.oid), tgenabled)
     FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid WHERE relnamespace = $1::regnamespace AND NOT tgisinternal`,
  `SELECT concat_ws(' ', pg_get_functiondef(oid), obj_description(oid, 'pg_proc'))
     FROM pg_proc WHERE pronamespace = $1::regnamespace`,
  `SELECT concat_ws(' ', 'right', name, privilege_type, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
     FROM (SELECT oid::regprocedure::text, coalesce(proacl, acldefault('f', proowner)) FROM pg_proc WHERE pronamespace = $1::regnamespace
            UNION ALL
           SELECT relname, coalesce(relacl, acldefault('r', relowner)) FROM pg_class WHERE relnamespace = $1::regnamespace AND relkind <> 'i'
          ) objects (name, rights), aclexplode(rights)`,
  `SELECT pg_get_viewdef(oid) FROM pg_class WHERE relnamespace = $1::regnamespace AND relkind IN ('v', 'm')`,
  `SELECT concat_ws(' ', 'type', typname, typtype) FROM pg_type WHERE typnamespace = $1::regnamespace`,
];

/** Everything that is defined in a schema, with its rights, apart from the order of columns. */
export async function describeSchema(database: Pick<TestDatabase, 'query'>, schema = 'deliveries'): Promise<string[]> {
  const text = `SELECT line FROM (${descriptions.join(' UNION ALL ')}) AS objects (line)`;
  return (await database.query<{ line: string }>(text, [schema])).map(({ line }) => line).toSorted();
}
