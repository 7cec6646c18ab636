/** SQLSTATEs: a table, function, column or other object already exists. */
const duplicates: readonly unknown[] = ['42P07', '42723', '42701', '42710'];

/** SQL condition: a table of the first migration exists. Its name is unlikely to be one of the application. */
export const hasFirstTables = (schema: string): string =>
  `EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '${schema}' AND tablename = 'delivery_orderings')`;

/** The cause and the cure if the schema has objects that its version table doesn't account for. */
export function lostVersionsText(schema: string): string {
  // A schema with another name is likely to hold the application's tables too.
  const reset = schema.startsWith('deliveries') ? `run "DROP SCHEMA ${schema} CASCADE"` : 'recreate the database';
  return (
    `${schema}.schema_migrations doesn't list the migrations that were applied, as happens when a test helper empties or drops every table. ` +
    `If this is a test database, ${reset}, migrate again, and exclude the tables of nest-deliveries from that helper. ` +
    'Otherwise, restore the rows of that table from a backup.'
  );
}

/** Adds the possible causes to an "already exists" of a migration. The error keeps its class and its code. */
export function explainDuplicate(thrown: unknown, schema: string): unknown {
  const error = Object(thrown) as Partial<Error> & { readonly code?: unknown };
  if (!duplicates.includes(error.code)) return thrown;
  const original = String(error.message);
  const message = `${original}. If it belongs to your application, give nest-deliveries another schema. If not, ${lostVersionsText(schema)}`;
  // Node prints the stack of an uncaught error, which has its own copy of the message.
  return Object.assign(error, { stack: error.stack?.replace(original, () => message), message });
}
