// `upgrade.slow.spec.ts` compares the rows and drains them. These tests follow the retries that 1.6.0 has left.
import { until } from '../support/until';
import { moveTimes } from './support/fixture';
import { type Installation, installationOf } from './support/installation';

let old: Installation;

beforeAll(async () => {
  old = await installationOf('1.6.0');
  // Not a whole number of minutes, since times are part of some primary keys.
  await moveTimes(old.database, -30 * 60_000 - 1);
  await old.start({ migrate: true });
});

afterAll(() => old.close());

async function untilSucceeded(rows: Record<string, any>[]) {
  const succeeded = `SELECT FROM deliveries.deliveries WHERE id = ANY($1) AND status = 'succeeded'`;
  const ids = rows.map(({ id }) => id);
  await until('they have succeeded', async () => (await old.database.query(succeeded, [ids])).length === ids.length);
}

it('sends a partly sent email only to the recipient who was deferred', async () => {
  await untilSucceeded(old.fixture.rows.deliveries!.filter((row) => row.email_progress && row.status === 'pending'));

  const arrivals = old.mail.arrivals.filter(({ subject }) => subject === 'Partly sent');
  expect(arrivals.map(({ to }) => to)).toEqual(['deferred@example.com']);
});

it('retries each delivery of a failed batch once', async () => {
  await untilSucceeded(old.fixture.rows.deliveries!.filter((row) => JSON.stringify(row.payload).includes('forum')));

  const retried = old.batchCalls.flat().filter(({ site }) => site === 'forum');
  expect(retried.map(({ page }) => page).toSorted()).toEqual([0, 1, 2, 3, 4].map((index) => `page ${index}`));
});
