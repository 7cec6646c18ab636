import { deliveryEvent, retry } from 'nest-deliveries';
import { rarePolls } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { handlerOf } from '../../support/handlers/handlers';

const fixture = useApp({ database: 'shared' });

// A `retryAfter` holds its handler, so each case has its own.
const cases = [
  { name: 'short-unit', retryAfter: '10m', seconds: 600 },
  { name: 'long-unit', retryAfter: '10 min', seconds: 600 },
  { name: 'no-unit', retryAfter: '600', seconds: 600 },
];
const app = fixture.share(() => {
  const handlers = cases.map(({ name, retryAfter }) =>
    handlerOf(deliveryEvent(name), { name }, () => retry('busy', { retryAfter })),
  );
  return fixture.start(handlers, rarePolls);
});

it.each(cases)('waits as long as a retryAfter of $retryAfter says', async ({ name, seconds }) => {
  await record(app(), deliveryEvent(name)());

  const { waits } = await until('the attempt is stored', async () => {
    const [row] = await fixture.database.query<{ waits: number }>(
      `SELECT date_part('epoch', due_at - created_at) AS waits FROM deliveries.deliveries WHERE last_error = 'busy' AND lane = $1`,
      [name],
    );
    return row;
  });
  expect(waits).toBeGreaterThanOrEqual(seconds);
  expect(waits).toBeLessThan(2 * seconds);
});
