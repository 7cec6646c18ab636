// Roles that worked with the last release, and that get no further grants when its tables are upgraded.
import { DeliveryOperations } from 'nest-deliveries';
import { Client } from 'pg';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { grantsOf } from '../support/documented-grants';
import { useApp } from '../support/fixture';
import { SenderApp } from '../support/webhooks/sender-app';
import { newKeyring } from '../support/webhooks/webhooks-app';
import { checkout, lastRelease } from '../support/releases/checkout';
import { readFixture } from './support/fixture';
import { migrateTo } from './support/neighbours';

const fixture = useApp({ empty: true });
const { database } = fixture;

const revokeByDefault = 'ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC';
const documentedGrants = (role: string): string =>
  grantsOf('rights', 'application', role, checkout(lastRelease)).join(';');

/** Creates the tables of the last release, lets `setUp` give a role its rights, and upgrades. Returns the role's URL. */
async function upgradeWith(setUp: (role: string) => string, { roleOwnsTables = false } = {}): Promise<string> {
  const role = `narrow_${database.name}`;
  await database.query(
    `CREATE ROLE ${role} LOGIN PASSWORD 'test'; GRANT CREATE ON DATABASE ${database.name} TO ${role}`,
  );
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role} CASCADE; DROP ROLE ${role}`));
  const migrator = new Client(database.url);
  await migrator.connect();
  fixture.onCleanup(() => migrator.end());

  if (roleOwnsTables) await migrator.query(`SET ROLE ${role}`);
  await migrateTo(migrator, readFixture(lastRelease).rows.schema_migrations!.length);
  await migrator.query(`RESET ROLE; ${setUp(role)}`);
  await migrateTo(migrator);
  return Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
}

it.each([
  [
    'EXECUTE is revoked only from later functions',
    (role: string) => `${documentedGrants(role)}; ${revokeByDefault}`,
    {},
  ],
  ['the role owns the tables, and an administrator upgrades them', () => revokeByDefault, { roleOwnsTables: true }],
])('a role repeats a dedupe key, follows its work and deletes it, if %s', async (_, setUp, options) => {
  const url = await upgradeWith(setUp, options);
  const invoice = handlerOf(orderPaid, { name: 'invoice', dedupeKey: () => 'one', recipient: () => ({ id: 1 }) });
  const { module, recorder } = await fixture.startAt(url, [invoice], { migrate: false });
  const operations = module.get(DeliveryOperations);

  const { eventId } = await recorder.emit(orderPaid({ orderId: '1' }, { subject: ['order:1', 'store:2'] }));
  expect(await recorder.emit(orderPaid({ orderId: '1' }))).toMatchObject({ deliveries: [{ state: 'duplicate' }] });
  expect(await operations.waitFor(eventId, 'invoice', { timeout: '1m' })).toMatchObject({ status: 'succeeded' });
  expect((await operations.story(eventId)).entries).toHaveLength(1);
  expect(await operations.story('store:2')).toMatchObject({ counts: { succeeded: 1 } });
  expect((await operations.list({ subject: 'store:2' })).deliveries).toHaveLength(1);
  expect(await recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { id: 1 } }))).toBe(1);
  expect(await database.query('DELETE FROM deliveries.events RETURNING id')).toHaveLength(2);
});

it('a worker whose role may not record still subscribes its handlers', async () => {
  const url = await upgradeWith(
    (role) => `${documentedGrants(role)}; REVOKE INSERT ON deliveries.events, deliveries.deliveries FROM ${role}`,
  );
  await fixture.startAt(url, [handlerOf(orderPaid, { name: 'crm' })], {
    migrate: false,
    handlers: { subscribe: true },
  });
  const { recorder } = await fixture.start([], { migrate: false, workers: 0 });

  await recorder.emit(orderPaid({ orderId: '1' }));
  expect(await fixture.ended()).toMatchObject([{ lane: 'crm', status: 'succeeded' }]);
});

it('a role that gets no function through PUBLIC manages endpoints, and notices that one fails', async () => {
  const url = await upgradeWith(
    (role) =>
      `${documentedGrants(role)}; ${revokeByDefault}; REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA deliveries FROM PUBLIC`,
  );
  const options = { webhooks: { keyring: newKeyring() }, deliveries: { migrate: false } };
  const publisher = fixture.keep(await SenderApp.start(database.url, options));
  const sender = fixture.keep(await SenderApp.start(url, options));

  const { tenant, own, id, receiver } = await sender.customer();
  receiver.answer(() => 503);
  await publisher.publish(tenant, 'order.paid', 1);
  expect(await sender.tester.drain()).toMatchObject([{ outcome: 'retried', error: '503' }]);
  expect(await publisher.webhooks.of(tenant).endpoint(id)).toMatchObject({ failingSince: expect.any(Date) });

  await own.update(id, { description: 'Orders' });
  await own.disable(id);
  await own.remove(id);
  expect(await database.query('SELECT FROM deliveries.webhook_endpoints')).toEqual([]);
});
