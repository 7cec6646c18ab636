// An application with a handler and a webhook, on the code of a release. It never polls, and answers with its claims and notifications.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder, DeliveryWorkers } from 'nest-deliveries';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule, WebhookStorageKey } from 'nest-deliveries/webhooks';
import type { PoolClient } from 'pg';
import { until } from '../../support/until';
import type { Hosted } from '../../support/releases/host.child';

export type Order = { readonly endpoint: string } | { readonly of: 'handler' | 'webhook'; readonly count: number };

const orderPaid = deliveryEvent('order_paid');
const eventTypes = { 'order.paid': eventType<unknown>({ description: 'An order was paid.', example: {} }) };

class Orders {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  handle() {}
}

export async function start([, connection, workers]: string[]): Promise<Hosted> {
  const keyring = new WebhookKeyring(new WebhookStorageKey('test', Buffer.alloc(32, 7)));
  const imports = [
    DeliveriesModule.forRoot({ connection, workers: Number(workers), pollInterval: '1h', migrate: false }),
    WebhooksModule.forRoot({ keyring, eventTypes, http: { testMode: true } }),
  ];
  const app = await (await Test.createTestingModule({ imports, providers: [Orders] }).compile()).init();
  const [recorder, webhooks, running] = [app.get(DeliveryRecorder), app.get(Webhooks), app.get(DeliveryWorkers)];
  const pool = running['workers'];
  const isIdle = () => pool.forChannel().every((worker) => worker.isIdle);
  // Otherwise the count would depend on when the test gets to the handler.
  running['leases'].warmUp = Infinity;
  await until('it listens', () => workers === '0' || running['wakeUps'].state === 'listening');
  await until('it is idle', isIdle);

  const statements: string[] = [];
  const { database } = running['parts'].claimer as any;
  const query = database.query.bind(database);
  database.query = (name: string, ...rest: unknown[]) => (statements.push(name), query(name, ...rest));

  async function answer(order: Order | null): Promise<string[]> {
    if (order && 'endpoint' in order) await webhooks.of('shop').create({ url: order.endpoint });
    else if (order) {
      await recorder.transaction(async (tx: PoolClient) => {
        const all = Array.from({ length: order.count });
        const paid = () => orderPaid();
        const message = { tenant: 'shop', type: 'order.paid', body: Buffer.from('{}') } as const;
        if (order.of === 'handler') await recorder.record(tx, all.map(paid));
        else await webhooks.publish(tx, all.fill(message) as (typeof message)[]);
      });
    } else await until('it is idle', isIdle);
    return order ? [] : statements.splice(0).filter((name) => /^deliveries_(claim|heads|notify)/.test(name));
  }
  return { answer, stop: () => app.close() };
}
