import { failed } from 'nest-deliveries';
import { until } from '../../../support/until';
import { bug, handler, type Order } from './application';
import { Turnstile, useSite } from './site';

const site = useSite();
const search = { name: 'search', latestOnly: ({ order }: Order): number => order % 5 };

it('warns of a key that always throws while newer events replace its deliveries, until it succeeds', async () => {
  let isFixed = false;
  await site.deploy([handler({ ...search, retry: ['1h'] }, (order) => !isFixed && order % 5 === 0 && bug())]);
  await site.pass(16, () => site.sell(5));
  await site.expectLines(/^warning: search .*TypeError.* 1 delivery is stuck/);
  await site.pass(28, () => site.sell(5));
  site.expectAlert('alertname="DeliveriesStuck"');
  site.expectAlert('alertname="DeliveriesWorkLate",handler="search"');

  isFixed = true;
  await site.sell(5);
  await site.catchUp();
  await site.expectLines(/^ok: /);
  isFixed = false;
  await site.pass(4, () => site.sell(5));
  await site.expectLines(/^ok: /);
  await site.app.cleaner.runOnce();
  expect(await site.database.query('SELECT FROM deliveries.delivery_streaks')).toEqual([]);
});

it('keeps warning of a key that has given up while its next delivery runs', async () => {
  const slow = new Turnstile();
  await site.deploy([handler(search, (order) => (order === 0 ? failed('no_index') : order === 5 && slow.enter()))]);
  await site.sell(5);
  await site.skip(4);
  await site.expectLines(/^warning: search has given up/);
  await site.sell(1);
  await slow.turn(0);
  await site.expectLines(/^warning: search .*no_index/);
  slow.allow(Infinity);
  await site.catchUp();
  await site.expectLines(/^ok: /);
});

it.each([
  ['warns while the next delivery of a failing key is delayed', 20, /^warning: search .*TypeError/],
  ['is calm after a failing reminder was moved to next week', 7 * 24 * 60, /^ok: /],
])('%s', async (_, minutes, line) => {
  const notBefore = ({ order }: Order): Date => new Date(Date.now() + order * minutes * 60_000);
  await site.deploy([handler({ name: 'search', latestOnly: () => 'index', notBefore }, bug)]);
  await site.sell(1);
  await site.pass(8);
  await site.sell(1);
  await site.skip(4);
  await until('it is replaced', async () => (await site.app.operations.count({ status: 'pending' })).count === 1);
  await site.expectLines(line);
});
