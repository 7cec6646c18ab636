import { randomUUID } from 'node:crypto';
import { OwnDatabase } from '../../../../libs/queue/src';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { grantsOf } from '../../../support/documented-grants';
import type { useApp } from '../../../support/fixture';
import { checkout, type Release } from '../../../support/releases/checkout';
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

/** Creates a role with the rights that a release has documented, and returns its URL for the test's database. */
export async function urlWithRightsOf(release: Release, fixture: ReturnType<typeof useApp>): Promise<string> {
  const { database } = fixture;
  const url = new URL(database.url);
  url.username = url.password = `catch_up_${randomUUID().slice(0, 8)}`;
  await database.query(`CREATE ROLE ${url.username} LOGIN PASSWORD '${url.password}'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${url.username}; DROP ROLE ${url.username}`));
  await database.query(grantsOf('rights', 'application', url.username, checkout(release)).join(';'));
  return url.href;
}
