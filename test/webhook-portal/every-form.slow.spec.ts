import { DataSource } from 'typeorm';
import { useApp } from '../support/fixture';
import { checkForms } from '../support/forms/check-forms';
import type { Site } from '../support/forms/site';
import { isLongRun, longTest } from '../support/long-run';
import { until } from '../support/until';
import { startWithPortal } from '../support/webhooks/portal-visitor';
import type { Customer, SenderApp } from '../support/webhooks/sender-app';
import { repair } from './support/incidents';

const fixture = useApp({ database: 'shared' });

/** Returns a row while an operation or the first message of a subject is due at an endpoint. $1 endpoint */
const workLeftSql = `
SELECT FROM deliveries.deliveries d
 WHERE d.lane = $1 AND d.status = 'pending' AND d.due_at < now() + interval '30 min'
   AND NOT EXISTS (SELECT FROM deliveries.deliveries h
                    WHERE h.ordering_key = d.ordering_key AND h.ordinal < d.ordinal AND h.status IN ('pending', 'failed'))
 UNION ALL
SELECT FROM deliveries.delivery_operations WHERE conditions->>'lane' = $1 AND ended_at IS NULL`;

const untilIdle = ({ id }: Pick<Customer, 'id'>): Promise<unknown> =>
  until('nothing is due', async () => (await fixture.database.query(workLeftSql, [id])).length === 0);

/** Adds an ordered endpoint with two secrets, whose first message waits for a retry and blocks the second. */
async function blockedCustomer(sender: SenderApp): Promise<Customer> {
  const customer = await sender.customer({ ordered: true, headers: { 'X-Shop': '1' }, eventTypes: ['order.paid'] });
  const { own, id, tenant, receiver } = customer;
  await own.rotateSecret(id);
  receiver.answer(() => 400);
  const message = { tenant, type: 'order.paid', subject: 'ord_1', data: {} };
  await sender.app.get(DataSource).transaction((tx) => sender.webhooks.publish(tx, [message, message]));
  await untilIdle(customer);
  repair(customer);
  return customer;
}

/** Adds an endpoint whose recovery lasts until it is stopped. */
async function addRecoveringEndpoint(sender: SenderApp, { own, tenant }: Customer, url: string): Promise<string> {
  const { id } = (await own.create({ url, eventTypes: ['order.refunded'] })).endpoint;
  await sender.publish(tenant, 'order.refunded', 2);
  await untilIdle({ id });
  await own.recover(id, { spreadOver: '20h' });
  await fixture.database.query(
    `UPDATE deliveries.delivery_operations SET next_at = now() + interval '1 h' WHERE conditions->>'lane' = $1`,
    [id],
  );
  return id;
}

// CI has the double clicks and stale pages of actions.slow.spec.ts.
longTest(
  'lets every form be sent twice, and from a stale page',
  async () => {
    let customer: Customer;
    let recovering: string;
    let firstSecretId: string | undefined;
    const session = { guards: [{ canActivate: () => true }], tenantOf: () => customer.tenant };
    const sender = fixture.keep(await startWithPortal(fixture.database.url, { portal: { session } }));
    const otherReceiver = await sender.receiver();
    otherReceiver.answer(() => 400);
    const site: Site = {
      async start() {
        customer = await blockedCustomer(sender);
        firstSecretId = (await customer.own.endpoints()).items[0]!.secretId;
        recovering = await addRecoveringEndpoint(sender, customer, otherReceiver.url);
        return { urls: [`${await sender.app.getUrl()}/webhooks/endpoints`] };
      },
      async state() {
        const { own, id, receiver } = customer;
        const { items } = await own.endpoints();
        const { description, headerNames, status, secretId, oldSecretsExpireAt } =
          items.find((each) => each.id === id) ?? {};
        // A rotation makes another secret old, and doesn't bring back one that was ended.
        const hasOldSecrets = {
          [secretId === firstSecretId ? 'beforeRotation' : 'afterRotation']: !!oldSecretsExpireAt,
        };
        return {
          endpoints: items.length,
          endpoint: { description, headers: headerNames?.join(), status, hasOldSecrets },
          requests: receiver.arrivals.length,
          recovery: (await own.recovery(recovering))?.state,
        };
      },
      fill({ name }, { label }, tab) {
        if (label === 'Add endpoint') return name === 'url' ? otherReceiver.url : undefined;
        return { 'checked description': 'New', 'other headers': 'X-Other: 2' }[`${tab} ${name}`];
      },
      settle: async () => void (await untilIdle(customer)),
      isRival: () => isLongRun,
      pagesPerKind: 2,
    };

    const { forms, faults } = await checkForms(site);

    expect(faults).toEqual([]);
    expect(forms.length).toBeGreaterThan(10);
  },
  300_000,
);
