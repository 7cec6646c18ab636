// `upgrade.slow.spec.ts` compares the rows and drains them. This test ends the outage in which 1.8.0 was stopped.
import { until } from '../support/until';
import { moveTimes } from './support/fixture';
import { type Installation, installationOf } from './support/installation';
import { parcelPacked } from './support/shipping';

let old: Installation;

beforeAll(async () => void (old = await installationOf('1.8.0')));
afterAll(() => old.close());

it('sends the retries that waited in an outage after their tenant’s first success, each with one more attempt', async () => {
  const waiting = old.fixture.rows.deliveries!.filter(({ lane }) => lane === 'shipping');
  const expected = waiting.map(({ id, attempts }) => ({ id, attempts: attempts + 1 }));
  // No retry follows its last attempt sooner than a tenth of the first backoff, which is 28 minutes.
  await moveTimes(old.database, -3 * 60_000 - 1);
  const { recorder } = await old.start({ migrate: true });

  // Without a catch-up, the first retry is due in over ten minutes.
  for (const guest of ['ada', 'zoe']) {
    await recorder.transaction((tx) => recorder.record(tx, parcelPacked({ guest, text: 'after the outage' })));
  }

  const sent = () =>
    old.database.query(
      `SELECT id, attempts FROM deliveries.deliveries WHERE lane = 'shipping' AND status = 'succeeded'`,
    );
  await until('the retries have followed', async () => (await sent()).length === waiting.length + 2, 60_000);
  expect(waiting).toHaveLength(6);
  expect(await sent()).toEqual(expect.arrayContaining(expected));
});
