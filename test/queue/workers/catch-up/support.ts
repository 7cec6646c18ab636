import { OwnDatabase } from '../../../../libs/queue/src';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import type { TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';

export const range = (count: number, first = 0): number[] => Array.from({ length: count }, (_, n) => first + n);

/** Moves all stored times into the past. */
export async function passMinutes(database: TestDatabase, minutes: number): Promise<void> {
  const own = new OwnDatabase({ connectionString: database.url }, { max: 1, name: 'test' });
  try {
    await new TestClock(own, 'deliveries').advance(minutes * 60_000);
  } finally {
    await own.onApplicationShutdown();
  }
}

/** Waits until this many receivers have reported three failures, and lets their outage have begun a minute earlier. */
export async function awaitFailing(database: TestDatabase, count: number): Promise<void> {
  const failing = 'SELECT FROM deliveries.delivery_receivers WHERE failures >= 3';
  await until('the failures are reported', async () => (await database.query(failing)).length === count, 90_000);
  await database.query(`UPDATE deliveries.delivery_receivers SET failing_since = failing_since - interval '1 minute'`);
}
