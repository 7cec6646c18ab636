import type { TestDatabase } from './test-database';

/** Returns the names of our tables in which any column contains this text, also as bytes. */
export async function tablesContaining(database: TestDatabase, text: string): Promise<string[]> {
  const rows = await database.query<{ name: string }>(
    `SELECT relname AS name
       FROM pg_class
      WHERE CASE WHEN relnamespace = 'deliveries'::regnamespace AND relkind = 'r'
                 THEN query_to_xml(format('SELECT t::text FROM %s t', oid::regclass), false, true, '')::text
                      LIKE ANY (ARRAY['%' || $1 || '%', '%' || encode(convert_to($1, 'UTF8'), 'hex') || '%']) END
      ORDER BY relname`,
    [text],
  );
  return rows.map(({ name }) => name);
}
