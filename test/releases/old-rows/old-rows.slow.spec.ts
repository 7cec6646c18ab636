// Rows in formats that today's code no longer writes, as the releases wrote them.
import type { Type } from '@nestjs/common';
import { type DeliveriesOptions, DeliveryDrainer } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { readFileSync } from 'node:fs';
import { callOff } from '../../handlers/subscriptions/reminders';
import { endHoldsIn, parkedIn, range } from '../../support/database/holds';
import { useCleanup } from '../../support/fixture';
import { startMailSink } from '../../support/mail-sink';
import { tablesContaining } from '../../support/tables-containing';
import { until } from '../../support/until';
import { fixtureFile, type FixtureName, moveTimes, readFixture, restore } from '../support/fixture';
import { startReceiver } from '../support/receiver';
import { type Features, patient, startShop } from '../support/shop';
import { verifiedWebhook } from '../support/verify';
import { dedupedHandler, featuresOf, heldHandler, letters, orderPaid, ordersHandler, reminders } from './application';
import { smallFixtures } from './fixtures';

const { onCleanup } = useCleanup();
const ada = { actor: 'ada' };
const ascending = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b);

/** Restores a fixture, and starts today's application on it. That migrates, and by default has no workers. */
async function upgrade(name: FixtureName, providers: Type[], features?: Features, options: DeliveriesOptions = {}) {
  const database = await restore(name);
  onCleanup(() => database.drop());
  const shop = await startShop(
    database.url,
    { migrate: true, workers: 0, ...patient, ...options },
    providers,
    features,
  );
  onCleanup(() => shop.module.close());
  const drain = () => shop.module.get(DeliveryDrainer).drain();
  const fixture = readFixture(name);
  // upgrade.slow.spec.ts opens those of the large fixtures.
  const stored = name in smallFixtures ? fixture.rows.deliveries! : [];
  for (const { id } of stored) expect(await shop.operations.show(id)).toMatchObject({ id });
  return { ...shop, database, drain, fixture };
}

async function upgradeSender(name: FixtureName, ...types: string[]) {
  const receiver = await startReceiver();
  onCleanup(receiver.close);
  const shop = await upgrade(name, [], featuresOf('smtp://127.0.0.1', ...types));
  const arrived = () => receiver.requests.map((each) => verifiedWebhook(each, shop.fixture.secrets[each.path]!));
  return { ...shop, arrived, webhooks: shop.module.get(Webhooks) };
}

it('shows and sends the webhooks whose message is inside their delivery', async () => {
  const { webhooks, operations, fixture, drain, arrived } = await upgradeSender('embedded-webhooks', 'sale');
  const unsent = [...fixture.due, ...fixture.later];

  for (const { id, content } of unsent) {
    expect(await webhooks.of('acme').message(id)).toMatchObject({ type: 'sale', body: content });
  }
  await drain();
  await operations.retry(fixture.failed[0]!, ada);
  await drain();
  expect(arrived()).toEqual(unsent);
});

it('sends such a webhook that a process of 1.9.0 has stored beside the tables of 2.0.0', async () => {
  const database = await restore('embedded-webhooks');
  onCleanup(() => database.drop());
  const fixture = readFixture('embedded-webhooks');
  await database.query(readFileSync(fixtureFile('2.0.0', 'sql'), 'utf8'));
  // Leaves the rows as 1.9.0 has written them.
  await database.query('DELETE FROM deliveries.webhook_messages WHERE id <> $1', [
    fixture.rows.webhook_messages![0]!.id,
  ]);
  const receiver = await startReceiver();
  onCleanup(receiver.close);
  const options = { migrate: true, workers: 0, ...patient };
  const { module } = await startShop(database.url, options, [], featuresOf('smtp://127.0.0.1', 'sale'));
  onCleanup(() => module.close());

  await module.get(DeliveryDrainer).drain();

  expect(receiver.requests.map((each) => verifiedWebhook(each, fixture.secrets[each.path]!))).toEqual(fixture.due);
});

it('shows no deadline for a failed delivery whose dedupe key a newer one has taken, and refuses to retry it', async () => {
  const { operations, fixture } = await upgrade('2.0.0', []);
  const { id, deadline } = fixture.rows.deliveries!.find(
    (row) => row.dedupe_key === null && row.dedupe_digest && row.status === 'failed',
  )!;
  expect(deadline).not.toBeNull();

  expect(await operations.show(id)).toMatchObject({ deadline: null, dedupeKeyTakenBy: expect.any(String) });
  await expect(operations.retry(id, ada)).rejects.toThrow('has taken its dedupeKey');
});

it.each([
  ['embedded-webhooks', 'acme'],
  ['embedded-webhooks', 'removed'],
  ['1.0.0-rc.1', 'busy'],
] as const)('leaves nothing in the rows of %s when the tenant %s is forgotten', async (name, tenant) => {
  const { webhooks, database } = await upgradeSender(name, 'sale');
  const tablesWithTenant = () => tablesContaining(database, tenant);
  expect(await tablesWithTenant()).not.toEqual([]);

  await webhooks.forget(tenant);

  expect(await tablesWithTenant()).toEqual([]);
});

it('shows a pattern without the types that were stored beside it, and sends it a new type', async () => {
  const types = ['order.paid', 'order.shipped', 'user.created'];
  const { webhooks, recorder, fixture, drain, arrived } = await upgradeSender('expanded-patterns', ...types);
  expect(fixture.rows.webhook_endpoints).toMatchObject([{ event_types: ['order.*', 'order.paid'] }]);

  expect((await webhooks.of('acme').endpoints()).items).toMatchObject([{ eventTypes: ['order.*'] }]);
  for (const type of types) {
    await recorder.transaction((tx) => webhooks.publish(tx, { tenant: 'acme', type, body: Buffer.from(`"${type}"`) }));
    await drain();
  }
  expect(arrived().map(({ content }) => JSON.parse(content))).toEqual(['order.paid', 'order.shipped']);
});

it('pauses the emails without a lane by their handler’s name, and then sends each once and in order', async () => {
  const mail = await startMailSink();
  onCleanup(() => mail.close());
  const { operations, fixture, drain } = await upgrade(
    'emails-without-lane',
    [letters()],
    featuresOf(mail.url, 'sale'),
  );
  const stored = fixture.rows.deliveries!;
  const news = { channel: 'email.handlers', lane: 'news' };
  const takeSubjects = () => mail.arrivals.splice(0).map(({ subject }) => subject);
  expect(stored.map(({ lane }) => lane)).toEqual(Array(7).fill(''));

  await operations.pause(news, ada);
  for (const { id, status } of stored) if (['failed', 'cancelled'].includes(status)) await operations.retry(id, ada);
  await drain();
  expect(takeSubjects()).toEqual(['step 0', 'step 1', 'step 2']);

  await operations.resume(news, ada);
  await drain();
  expect(takeSubjects().toSorted()).toEqual(['cancelled', 'failed', 'waiting']);
});

it('reads a repeat whose first delivery was not stored, and still knows its key', async () => {
  const ran: number[] = [];
  const { operations, recorder, fixture, drain } = await upgrade('repeats', [dedupedHandler(ran)]);
  const [, repeat, repeatInList] = fixture.rows.events as [any, any, any];

  await expect(operations.waitFor(repeat.id, 'ledger', { timeout: 0 })).rejects.toThrow('repeated a dedupeKey');
  expect((await operations.story(repeat.id)).entries).toMatchObject([
    { deleted: 0, repeats: [{ name: 'ledger', firstDeliveryId: null }] },
  ]);
  expect((await operations.story(repeatInList.id)).entries).toMatchObject([{ deleted: 1 }]);
  expect(await recorder.emit(orderPaid(1))).toMatchObject({ deliveries: [{ state: 'duplicate' }] });
  await drain();
  expect(ran).toEqual([1]);
});

it('runs the parked deliveries of a handler with tenants when their hold ends', async () => {
  const ran: number[] = [];
  const { database } = await upgrade('parked-deliveries', [heldHandler(ran)], undefined, { workers: 1 });
  expect(await parkedIn(database)).toBeGreaterThanOrEqual(12);

  await endHoldsIn(database, '0');

  await until('all have run', () => ran.length >= 12);
  expect(ascending(ran)).toEqual(range(12));
});

it('finishes a retry that a shutdown has interrupted, and retries each delivery once', async () => {
  const ran: number[] = [];
  const ledger = ordersHandler({ maxAttempts: 1 }, (order) => void ran.push(order));
  const { database, operations, fixture } = await upgrade('interrupted-retry', [ledger], undefined, { workers: 1 });
  const [{ id, ended_at }] = fixture.rows.delivery_operations as [any];
  expect(ended_at).toBeNull();

  await until('the retry has ended', async () => (await operations.operation(id)).status === 'done');

  const pending = `SELECT FROM deliveries.deliveries WHERE status = 'pending'`;
  await until('all have ended', async () => (await database.query(pending)).length === 0);
  expect(await operations.operation(id)).toMatchObject({ done: 10, skipped: 0 });
  // The first probe has failed again before the shutdown.
  expect(ascending(ran)).toEqual(range(9, 1));
});

it('carries out a cancel that had not begun, and spares the delivery that came after it', async () => {
  const ledger = ordersHandler({}, () => {});
  const { database, operations, fixture } = await upgrade('unfinished-cancel', [ledger], undefined, { workers: 1 });
  const [{ id }] = fixture.rows.delivery_operations as [any];

  await moveTimes(database, -60_001);

  await until('the cancel has ended', async () => (await operations.operation(id)).status === 'done');
  const statuses = await database.query('SELECT status FROM deliveries.deliveries ORDER BY payload');
  expect(statuses.map(({ status }) => status)).toEqual(['cancelled', 'cancelled', 'cancelled', 'pending']);
});

it('sends only the reminders that still hold from the backlog of a subscriber', async () => {
  const sent: string[] = [];
  const options = { handlers: { subscribe: true } };
  const { database, recorder, drain } = await upgrade('unprepared-reminders', [reminders(sent)], undefined, options);
  await recorder.emit(callOff('off after the upgrade'));
  await moveTimes(database, -2 * 3_600_000 - 1);

  await drain();

  expect(sent.toSorted()).toEqual(['kept', 'set again']);
});
