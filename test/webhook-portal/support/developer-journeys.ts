import { strict as assert } from 'node:assert';
import { randomBytes } from 'node:crypto';
import { Webhook as SvixWebhook } from 'svix';
import { until } from '../../support/until';
import { addEndpoint, type Customer, publish, verified, visit } from './journeys';

/**
 * What an application does with the API, and what its customer then sees. `test/webhooks/types.ts` has what must not
 * compile.
 */
export const developerJourneys = {
  async 'publishes the first webhook to an endpoint from the embedded portal'(customer: Customer): Promise<void> {
    const { portal, receiver } = customer;
    const secret = await addEndpoint(customer);
    const id = await publish(customer);
    const arrival = await until('it has arrived', () => receiver.arrivals[0]);
    assert.match(JSON.stringify(verified(secret, arrival)), /order\.paid.*ord_7/);
    await visit(portal, 'Messages');
    await portal.getByRole('link', { name: 'order.paid' }).click();
    await portal.getByRole('definition').getByText(id).waitFor();
  },

  async 'moves 500 endpoints from Svix, and their secrets still work'(customer: Customer): Promise<void> {
    const { portal, app, receiver, tenant } = customer;
    const secretByMessage = new Map<string, string>();
    for (const each of [tenant, ...Array.from({ length: 499 }, (_, n) => `${tenant}-${n}`)]) {
      const secret = `whsec_${randomBytes(24).toString('base64')}`;
      await app.webhooks.of(each).create({ url: receiver.url, description: 'From Svix', secret });
      secretByMessage.set(await publish({ ...customer, tenant: each }), secret);
    }
    await until('all have arrived', () => receiver.arrivals.length === 500);
    for (const { body, headers } of receiver.arrivals) {
      new SvixWebhook(secretByMessage.get(headers['webhook-id']!)!).verify(body, headers);
    }
    await visit(portal, 'Endpoints');
    await portal.getByRole('link', { name: 'From Svix' }).click();
    await portal.getByText('Answered 204').first().waitFor();
  },

  async 'repeats a job that publishes, and the customer sees one message'(customer: Customer): Promise<void> {
    const { portal, app, tenant } = customer;
    await addEndpoint(customer);
    const message = { tenant, type: 'order.paid', key: 'ord_7/paid', data: { orderId: 'ord_7', total: 1 } } as const;
    const { id } = await app.dataSource.transaction((tx) => app.webhooks.publish(tx, message));
    await app.dataSource.transaction(async (tx) => {
      const changed = { ...message, data: { orderId: 'ord_7', total: 2 } };
      await assert.rejects(app.webhooks.publish(tx, changed), { status: 409 });
      assert.deepEqual(await app.webhooks.publish(tx, message), { id, duplicate: true });
    });
    await visit(portal, 'Messages');
    await portal.waitForLoadState();
    assert.equal(await portal.getByRole('link', { name: 'order.paid' }).count(), 1);
  },

  async 'emails the owner of a failing endpoint, and the link opens that endpoint'(customer: Customer): Promise<void> {
    const { portal, app, database, receiver, mail, tenant } = customer;
    await addEndpoint(customer);
    receiver.answer(() => 503);
    await database.query(
      `UPDATE deliveries.webhook_endpoints SET failing_since = now() - interval '25 hours' WHERE tenant = $1`,
      [tenant],
    );
    await publish(customer);
    const { text } = await until('the email has arrived', () => mail.at(`${tenant}@example.com`)[0]);
    const endpoint = /settings\?endpoint=([\w-]+)/.exec(text)![1]!;
    await portal.goto(app.link({ tenant, endpoint, timeZone: 'UTC' }));
    await portal.getByText(/Failing since .* It will be disabled on/).waitFor();
  },

  async 'deletes a customer, whose open portal is then empty'(customer: Customer): Promise<void> {
    const { portal, app, tenant } = customer;
    await addEndpoint(customer);
    await portal.getByRole('button', { name: 'Send test' }).click();
    await portal.getByText('Answered 204').first().waitFor();
    await app.webhooks.forget(tenant);
    await visit(portal, 'Messages');
    await portal.getByText('No messages yet.').waitFor();
    await visit(portal, 'Endpoints');
    await portal.getByText('Add an endpoint, and Acme').waitFor();
  },
} satisfies Record<string, (customer: Customer) => Promise<void>>;
