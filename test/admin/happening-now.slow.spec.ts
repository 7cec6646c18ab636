import { DeliveryOperations } from 'nest-deliveries';
import { ChannelNames } from '../../libs/operations/src/reading/channels/channel-names';
import { addBallast, type Columns, ofHandler, retrying } from '../support/database/ballast';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { ServedPage } from '../support/operators/served-page';
import { forgetCaches } from './support/kept-tables';

const { database, keep, share } = useApp({ database: 'shared' });

afterEach(() =>
  database.truncate(
    'deliveries.deliveries, deliveries.delivery_receivers, deliveries.delivery_outages, deliveries.delivery_subjects',
  ),
);

/** A dashboard whose workers are never woken. */
const dashboard = share(async () => {
  const handlers = ['checkout', 'archive'].map((name) => handlerOf(orderPaid, { name }));
  const module = await compileDeliveriesApp(
    database.url,
    [...handlers, scriptedChannel({ name: 'parcels', maxAge: '1d' }).type],
    {
      admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'grace' },
      pollInterval: '1h',
    },
  );
  const app = module.createNestApplication({ logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
  return { app: keep(app), root: `${await app.getUrl()}/admin/deliveries/` };
});

/** Returns the dashboard with empty caches, so that it shows the rows that the test has written. */
function freshDashboard(): { open: (path: string) => Promise<ServedPage>; operations: DeliveryOperations } {
  const { app, root } = dashboard();
  forgetCaches(app);
  app.get(ChannelNames)['storedNames'].forget();
  return { open: (path) => ServedPage.open(root + path), operations: app.get(DeliveryOperations) };
}

const ago = (interval: string): string => `now() - interval '${interval}'`;
const failedAgo = (interval: string, error = 'TypeError'): Columns => ({
  status: `'failed'`,
  attempts: '1',
  last_error: `'${error}'`,
  created_at: ago(interval),
  settled_at: ago(interval),
});
/**
 * The last success is well before the first attempts of the ballast. Otherwise the receiver would accept others.
 *
 * @param lanes SQL for the rows of their names
 */
const markDown = (channel: string, lanes: string, interval: string): Promise<unknown> =>
  database.query(`
    INSERT INTO deliveries.delivery_receivers
           (channel, lane, tenant, failing_since, failures, last_error, last_failure_at, last_retry_at, last_success_at)
    SELECT '${channel}', lane, lane, ${ago(interval)}, 100, '503', now(), now(), ${ago(interval)} - interval '1 minute'
      FROM (${lanes}) l (lane)`);
const badges = ({ html }: ServedPage): string[] =>
  [...html.matchAll(/class="badge (\w+)"[^>]*>([^<]*)/g)].map(([, tone, label]) => `${tone} ${label}`);

it('puts a handler that fails now before an old failure, and gives only the first the strongest colour', async () => {
  await addBallast(database, { ...ofHandler('archive'), ...failedAgo('21 days') }, 0, 1);
  await addBallast(database, { ...ofHandler('checkout'), ...retrying }, 0, 50);
  await markDown('handlers', `VALUES ('checkout')`, '10 minutes');
  const { open, operations } = freshDashboard();

  const page = await open('now');

  expect(page.headline).toMatch(/^checkout has failed every attempt since .*\d\d:\d\d UTC \(1\d min ago\)$/);
  expect(page.text).toMatch(/archive has given up on 1 delivery .* \(21 days ago\)/);
  expect(badges(page).slice(0, 4)).toEqual(['bad Warning', 'warn Follow up', 'bad Failing', 'warn Gave up']);
  expect(await operations.situation()).toMatchObject({
    severity: 'warning',
    handler: 'checkout',
    further: [{ severity: 'warning', handler: 'archive', harm: 'lost', isOver: true }],
  });
});

it.each([
  [2, '1 minute', 'checkout'],
  [3, '9 minutes', 'archive'],
  [3, '11 minutes', 'checkout'],
])('beside an outage, %i deliveries that were given up %s ago put %s first', async (count, age, first) => {
  await addBallast(database, { ...ofHandler('archive'), ...failedAgo(age) }, 0, count);
  await addBallast(database, { ...ofHandler('checkout'), ...retrying }, 0, 50);
  await markDown('handlers', `VALUES ('checkout')`, '10 minutes');

  expect(await freshDashboard().operations.situation()).toMatchObject({ handler: first });
});

it.each([
  [2, '1 minute', 'checkout'],
  [3, '9 minutes', 'archive'],
  [3, '11 minutes', 'checkout'],
])('ranks %i deliveries that were given up %s ago the same if a success followed them', async (count, age, first) => {
  await addBallast(database, { ...ofHandler('archive'), ...failedAgo(age) }, 0, count);
  await addBallast(database, { ...ofHandler('checkout'), ...retrying }, 0, 50);
  await markDown('handlers', `VALUES ('checkout')`, '10 minutes');
  await database.query(`
    INSERT INTO deliveries.delivery_receivers (channel, lane, last_success_at) VALUES ('handlers', 'archive', now());
    INSERT INTO deliveries.delivery_outages (channel, lane, since, until, error)
    VALUES ('handlers', 'archive', ${ago('20 minutes')}, now(), 'TypeError')`);

  const situation = await freshDashboard().operations.situation();

  expect(situation.handler).toBe(first);
  expect([situation, ...situation.further]).toContainEqual(
    expect.objectContaining({ kind: 'recovered', harm: 'lost' }),
  );
});

it('calls a handler failing while it fails, even if it once gave up', async () => {
  await addBallast(database, { ...ofHandler('checkout'), ...failedAgo('21 days') }, 0, 1);
  await addBallast(database, { ...ofHandler('checkout'), ...retrying }, 0, 50);
  await markDown('handlers', `VALUES ('checkout')`, '10 minutes');

  const page = await freshDashboard().open('handler?name=checkout');

  expect(badges(page)[0]).toBe('bad Failing');
});

it.each([
  ['dead for a day', '25 hours', 'plain Failing'],
  ['that began to fail later', '2 minutes', 'bad Failing'],
])('lists a receiver that is down with a backlog before 100 %s', async (_, age, badgeOfOthers) => {
  await markDown('parcels', `SELECT 'depot ' || n FROM generate_series(1, 100) n`, age);
  await database.query('UPDATE deliveries.delivery_receivers SET last_success_at = NULL');
  await markDown('parcels', `VALUES ('hooli')`, '10 minutes');
  await addBallast(database, { lane: `'hooli'`, tenant: `'hooli'`, ...retrying }, 0, 200);
  // Others succeed, so the failures have no common cause.
  await database.query(`
    INSERT INTO deliveries.delivery_receivers (channel, lane, last_success_at)
    SELECT 'parcels', 'fine ' || n, now() FROM generate_series(1, 150) n`);
  const { open, operations } = freshDashboard();

  for (const path of ['receivers', 'receivers?failing=true', 'receiver?channel=parcels']) {
    const page = await open(path);
    expect(page.rows('Receivers')[0]).toMatch(/^hooli Failing .* 200 /);
    expect(badges(page).slice(0, 2)).toEqual(['bad Failing', badgeOfOthers]);
  }
  const lanes = (await operations.receivers({ limit: 101 })).map(({ lane }) => lane);
  expect(lanes.indexOf('hooli')).toBe(age === '25 hours' ? 100 : 0);
});

it.each([
  ['550', 'The relay refused the email. The reason isn’t stored'],
  ['413', 'The provider refused the email, because it is too large.'],
])('says who has refused an email with %s, as the page of the delivery does', async (error, sentence) => {
  const email = { ...ofHandler('receipt'), channel: `'email.handlers'` };
  await addBallast(database, { ...email, ...failedAgo('5 minutes', error) }, 0, 1);
  const { open } = freshDashboard();

  const { heading } = await open('now');

  expect(heading.split(sentence)).toHaveLength(2);
  expect(heading.split('onSendError').length).toBeLessThan(3);
});

it('shows the age of a delivery, and its time with the zone', async () => {
  await addBallast(database, { ...ofHandler('archive'), ...failedAgo('23 hours') }, 0, 1);
  await addBallast(database, { ...retrying, waiting_since: ago('23 hours') }, 0, 1);
  const { open } = freshDashboard();

  expect((await open('messages?status=failed')).rows('Deliveries')[0]).toMatch(/ 23 h ago .*\d\d:\d\d UTC$/);
  expect((await open('now')).rows('Channels')[0]).toMatch(/Oldest from .*\d\d:\d\d UTC \(23 h ago\)/);
});

it('has the same number in the heading of a list and on its tab', async () => {
  await addBallast(database, { status: `'succeeded'`, settled_at: 'at', payload: `'{}'` }, 0, 5_018);

  const page = await freshDashboard().open('messages');

  expect(page.text).toMatch(/^5,018 deliveries .*All 5,018 /);
});

it('begins rows with what tells them apart, and links subjects to their story', async () => {
  const done = { status: `'succeeded'`, settled_at: 'at' };
  await addBallast(database, { ...ofHandler('archive'), ...done }, 0, 2);
  await database.query(`
    INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at)
    SELECT event_id, 'order_paid', '{}', ARRAY[id], created_at FROM deliveries.deliveries;
    INSERT INTO deliveries.delivery_subjects (event_id, delivery_id, kind, name)
    SELECT event_id, '00000000-0000-0000-0000-000000000000', 'subject', 'ord&' || row_number() OVER (ORDER BY settled_at)
      FROM deliveries.deliveries`);
  const { open } = freshDashboard();
  const firstWords = (page: ServedPage): string[] => page.rows('Deliveries').map((row) => row.split(' ')[0]!);

  const page = await open('messages');

  expect(firstWords(page)).toEqual(['ord&2', 'ord&1']);
  expect((await page.follow(/^ord&1$/)).headline).toContain('ord&1');

  await database.query(`
    UPDATE deliveries.delivery_subjects SET name = 'ord_1';
    UPDATE deliveries.deliveries SET lane = 'checkout', destination = 'checkout order_paid'
     WHERE settled_at = (SELECT max(settled_at) FROM deliveries.deliveries)`);
  expect(firstWords(await open('messages'))).toEqual(['checkout', 'archive']);
});
