import { until } from './until';
import type { TestDatabase } from './test-database';

/**
 * Vacuums and analyzes a table until all its pages are marked all-visible, so that index-only scans don't read the
 * table. VACUUM skips a page while any snapshot in the database (such as autovacuum's ANALYZE) is older than its rows,
 * and while the commit of its rows hasn't been flushed to disk.
 *
 * @param options.analyzes false leaves the planner without statistics of the columns
 */
export async function vacuum(
  database: Pick<TestDatabase, 'query'>,
  table = 'deliveries.deliveries',
  { analyzes = true } = {},
): Promise<void> {
  await until(`all of ${table} is visible to all`, async () => {
    // By default, VACUUM leaves a small number of dead rows in place, and their pages don't become all-visible.
    await database.query(`VACUUM (ANALYZE ${analyzes}, INDEX_CLEANUP ON) ${table}`);
    const [row] = await database.query<{ done: boolean }>(
      // The last pages of a table may be empty.
      `SELECT relallvisible >= (SELECT count(DISTINCT (ctid::text::point)[0]) FROM ${table}) AS done
         FROM pg_class WHERE oid = $1::regclass`,
      [table],
    );
    return row!.done;
  });
}
