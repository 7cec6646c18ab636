import { strict as assert } from 'node:assert';
import { readFileSync } from 'node:fs';
import type { Frame } from 'playwright-core';
import { Webhook } from 'standardwebhooks';
import type { MailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import type { TestDatabase } from '../../support/test-database';
import type { Arrival, TestReceiver } from '../../support/receiver';
import { hoursAgo } from './incidents';
import type { PortalApp } from './portal-app';

/** A customer with the portal open, and a receiver for the webhooks. */
export interface Customer {
  readonly tenant: string;
  readonly portal: Frame;
  readonly app: PortalApp;
  readonly database: TestDatabase;
  readonly receiver: TestReceiver;
  readonly mail: MailSink;
}

/** What customers do in the portal, step by step. They work with and without scripts, and at any width. */
export const journeys = {
  async 'adds an endpoint, copies its secret and sees the answer to a test'(customer: Customer): Promise<void> {
    const { portal, receiver } = customer;
    const secret = await addEndpoint(customer, ['order.paid', 'order.refunded']);
    await portal.getByRole('button', { name: 'Send test' }).click();
    await portal.getByText('Your endpoint accepted the test.').waitFor();
    await portal.getByRole('row', { name: /Answered 204\s+[\d.]+ (ms|sec)/ }).waitFor();
    assert.match(JSON.stringify(verified(secret, receiver.arrivals[0]!)), /webhook\.test/);
  },

  async 'sees why messages fail, repairs the receiver, and gets them without further steps'(
    customer: Customer,
  ): Promise<void> {
    const { portal, receiver } = customer;
    await addEndpoint(customer);
    receiver.answer(() => 401);
    const id = await publish(customer);
    await until('it was refused', () => receiver.arrivals.length > 0);
    await visit(portal, 'Messages');
    await portal.getByRole('link', { name: 'order.paid' }).click();
    await portal.getByText('Answered 401').first().waitFor();
    await portal.getByText('Next attempt').waitFor();
    receiver.answer(() => 204);
    await until('it was accepted', async () => {
      const { endpoints } = await customer.app.webhooks.of(customer.tenant).message(id);
      return endpoints[0]!.state === 'accepted';
    });
    await visit(portal, 'Messages');
    await portal.getByRole('table').getByText('Accepted', { exact: true }).waitFor();
  },

  async 'finds an accepted message by type and time, and resends it with the same id'(
    customer: Customer,
  ): Promise<void> {
    const { portal, receiver } = customer;
    await addEndpoint(customer);
    const id = await publish(customer);
    await publish(customer, 'customer.created');
    await until('both have arrived', () => receiver.arrivals.length === 2);
    await visit(portal, 'Messages');
    await portal.getByLabel('Event', { exact: true }).selectOption('order.paid');
    await portal.getByLabel('From').fill(hoursAgo(24));
    await portal.getByRole('button', { name: 'Search' }).click();
    await until('the list is filtered', async () => (await portal.locator('tbody tr').count()) === 1);
    const download = portal.page().waitForEvent('download');
    await portal.getByRole('button', { name: 'Export CSV' }).click();
    assert.deepEqual(readFileSync(await (await download).path(), 'utf8').match(/msg_\w+/g), [id]);
    await portal.getByRole('link', { name: 'order.paid' }).click();
    await portal.getByText('"orderId": "ord_7"').waitFor();
    await portal.getByRole('button', { name: 'Resend' }).click();
    await portal.getByText('by hand').waitFor();
    assert.equal(receiver.arrivals.filter(({ headers }) => headers['webhook-id'] === id).length, 2);
  },

  async 'enables an endpoint after an outage of six days, and resends exactly what failed'(
    customer: Customer,
  ): Promise<void> {
    const { portal, receiver, database, app, tenant } = customer;
    await addEndpoint(customer);
    receiver.answer(() => 410);
    const ids = [await publish(customer)];
    await until('the endpoint is disabled', async () => {
      const { items } = await app.webhooks.of(tenant).endpoints();
      return items[0]!.status === 'disabled';
    });
    for (let count = 0; count < 3; count += 1) ids.push(await publish(customer));
    await until('none is waiting', async () => {
      const { items } = await app.webhooks.of(tenant).messages();
      return items.length === 4 && items.every(({ endpoints }) => endpoints[0]!.state !== 'waiting');
    });
    await database.query(
      `UPDATE deliveries.webhook_endpoints SET disabled_reason = 'failing', disabled_at = now() - interval '1 day',
              failing_since = now() - interval '6 days' WHERE tenant = $1`,
      [tenant],
    );
    receiver.answer(() => 204);
    receiver.arrivals.length = 0;
    await visit(portal, 'Endpoints');
    await portal.getByRole('row').getByRole('link').click();
    await portal.getByText('Every attempt failed for five days').waitFor();
    await portal.getByRole('button', { name: 'Enable' }).click();
    await portal.getByRole('link', { name: 'Send missed messages' }).click();
    await portal.getByRole('button', { name: 'Send the 4 missed messages now' }).click();
    await portal.getByText('All 4 missed messages were accepted.').waitFor();
    await until('all have arrived', () => receiver.arrivals.length === 4);
    assert.deepEqual(new Set(receiver.arrivals.map(({ headers }) => headers['webhook-id'])), new Set(ids));
  },

  async 'rotates the secret while messages flow, and both secrets verify them'(customer: Customer): Promise<void> {
    const { portal, receiver } = customer;
    const old = await addEndpoint(customer);
    await publish(customer);
    await portal.getByRole('link', { name: 'Rotate secret' }).click();
    await portal.getByRole('button', { name: 'Rotate secret' }).click();
    await portal.getByText('The old secret stays valid until').waitFor();
    const current = await portal.getByLabel('Signing secret', { exact: true }).inputValue();
    assert.notEqual(current, old);
    await publish(customer);
    await until('both have arrived', () => receiver.arrivals.length === 2);
    for (const arrival of receiver.arrivals) verified(old, arrival);
    verified(current, receiver.arrivals[1]!);
  },

  async 'finds nothing with the ids of another customer, in addresses or forms'(customer: Customer): Promise<void> {
    const { portal, app, receiver, tenant } = customer;
    const neighbor = { ...customer, tenant: `neighbor-of-${tenant}` };
    const { endpoint } = await app.webhooks.of(neighbor.tenant).create({ url: receiver.url });
    const foreignMessage = await publish(neighbor);
    await addEndpoint(customer);
    const ownMessage = await publish(customer);
    await until('both have arrived', () => receiver.arrivals.length === 2);
    const root = portal.url().replace(/endpoints\/.*/, '');
    for (const path of [`endpoints/${endpoint.id}`, `endpoints/${endpoint.id}/edit`, `messages/${foreignMessage}`]) {
      assert.equal((await portal.goto(root + path))!.status(), 404);
      await portal.getByRole('heading', { name: 'Not found' }).waitFor();
    }
    await portal.goto(`${root}messages/${ownMessage}`);
    await portal.evaluate(`document.querySelector('[name=endpoint]').value = '${endpoint.id}'`);
    await portal.getByRole('button', { name: /Resend|Send now/ }).click();
    await portal.getByRole('heading', { name: 'Not found' }).waitFor();
    assert.equal(receiver.arrivals.length, 2);
  },

  async 'leaves a form open overnight, and loses nothing but the form'(customer: Customer): Promise<void> {
    const { portal, app, tenant } = customer;
    await addEndpoint(customer);
    await portal.getByRole('link', { name: 'Edit' }).click();
    await portal.getByLabel('Description').fill('Typed last night');
    const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.now() + 14 * 3_600_000);
    try {
      await portal.getByRole('button', { name: 'Save' }).click();
      await portal.getByText('Open it again from Acme.').waitFor();
    } finally {
      clock.mockRestore();
    }
    await portal.goto(app.link({ tenant, timeZone: 'UTC' }));
    assert.doesNotMatch(await portal.getByRole('table').innerText(), /Typed last night/);
  },
} satisfies Record<string, (customer: Customer) => Promise<void>>;

/** Needs an application without test mode, which allows any port. */
export async function probeNetwork(customer: Customer): Promise<void> {
  const { portal } = customer;
  await visit(portal, 'Endpoints');
  await portal.getByRole('link', { name: 'Add endpoint' }).click();
  for (const [url, cause] of [
    ['https://10.0.0.1', 'can’t be reached from the internet'],
    ['https://example.com:22/', 'must use port 443 or 8443'],
    ['https://localhost/hooks', 'can’t be reached from the internet'],
    ['https://user:password@example.com', 'Remove the user name and password'],
  ] as const) {
    await portal.getByLabel('URL').fill(url);
    await portal.getByRole('button', { name: 'Add endpoint' }).click();
    await portal.getByRole('alert').getByText(cause).waitFor();
    assert.equal(await portal.getByLabel('URL').inputValue(), url);
  }
  // This name resolves to a loopback address, which is only known when something is sent.
  await portal.getByLabel('URL').fill('https://internal.example/hooks');
  await portal.getByRole('button', { name: 'Add endpoint' }).click();
  await portal.getByRole('link', { name: 'Continue' }).click();
  const start = Date.now();
  await portal.getByRole('button', { name: 'Send test' }).click();
  await portal.getByText('Could not connect').first().waitFor();
  assert.ok(Date.now() - start >= 2_000);
  assert.deepEqual(await portal.getByText(/\d ms/).allTextContents(), []);
}

/**
 * Adds an endpoint for these types, or for all.
 *
 * @returns its secret
 */
export async function addEndpoint({ portal, receiver }: Customer, types: readonly string[] = []): Promise<string> {
  await visit(portal, 'Endpoints');
  await portal.getByRole('link', { name: 'Add endpoint' }).click();
  await portal.getByLabel('URL').fill(receiver.url);
  if (types.length > 0) await portal.getByLabel('Only these').check();
  for (const type of types) await portal.getByLabel(type).check();
  await portal.getByRole('button', { name: 'Add endpoint' }).click();
  const secret = await portal.getByLabel('Signing secret', { exact: true }).inputValue();
  assert.match(secret, /^whsec_/);
  await portal.getByRole('link', { name: 'Continue' }).click();
  await portal.getByRole('heading', { name: 'Attempts' }).waitFor();
  return secret;
}

export async function visit(portal: Frame, entry: string): Promise<void> {
  await portal.getByRole('navigation', { name: 'Webhooks' }).getByRole('link', { name: entry }).click();
  await portal.getByRole('heading', { name: entry, exact: true }).waitFor();
}

export async function publish(
  { app, tenant }: Customer,
  type: 'order.paid' | 'customer.created' = 'order.paid',
): Promise<string> {
  const { id } = await app.dataSource.transaction((tx) =>
    type === 'order.paid'
      ? app.webhooks.publish(tx, { tenant, type, data: { orderId: 'ord_7', total: 100 } })
      : app.webhooks.publish(tx, { tenant, type, data: { customerId: 'cus_7' } }),
  );
  return id!;
}

export const verified = (secret: string, { body, headers }: Arrival): unknown =>
  new Webhook(secret).verify(body, headers);
