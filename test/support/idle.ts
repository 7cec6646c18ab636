import type { TestDatabase } from './test-database';
import { until } from './until';

/**
 * Waits until no delivery is claimed, so that the outcome of every attempt that has begun is stored, by whichever
 * process. Workers write outcomes after the send, in batches: call this between waiting for a channel's calls and
 * reading the tables or moving the clock.
 *
 * It doesn't wait for deliveries that no worker has claimed yet, and it fails while a send hangs or a killed worker's
 * claim remains. Holds of lanes, counts and reports are written separately, so wait for those with `until`.
 */
export async function idle(database: Pick<TestDatabase, 'query'>, schema = 'deliveries'): Promise<void> {
  const claimed = `SELECT FROM "${schema}".deliveries WHERE claim_token IS NOT NULL LIMIT 1`;
  await until('the outcome of every attempt is stored', async () => (await database.query(claimed)).length === 0);
}
