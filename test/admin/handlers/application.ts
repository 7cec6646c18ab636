import { MailerModule } from '@nestjs-modules/mailer';
import type { CanActivate, INestApplication, Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, gaveUp, type Handling, scheduled } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { once } from 'node:events';
import { AttemptObserver } from '../../../libs/queue/src';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import type { TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';

interface Order {
  readonly orderId: string;
}

const orderPaid = deliveryEvent<Order>('order_paid');
const orderShipped = deliveryEvent<Order>('order_shipped');
const orderRefunded = deliveryEvent<Order>('order_refunded');
const exportAsked = deliveryEvent<object>('export_asked');

/** No tick comes during a test. */
const farHour = (new Date().getUTCHours() + 6) % 24;

export class Shop {
  @DeliveryHandler(orderPaid, { name: 'crm', perSecond: 50, globalConcurrency: 40, retry: ['1h', '2h'] })
  sync(): void {
    throw new TypeError('The contact has no address');
  }

  @DeliveryHandler(exportAsked, { name: 'export', sendTimeout: '2h', concurrency: 1 })
  async export(_: object, { signal }: Handling): Promise<void> {
    await once(signal, 'abort');
    signal.throwIfAborted();
  }

  @DeliveryHandler(orderShipped, { name: 'review-request', delay: '7d' })
  askForReview(): void {}

  @DeliveryHandler(orderPaid, { name: 'loyalty', transactional: true })
  addPoints(): void {}

  @DeliveryHandler(orderRefunded, { name: 'ledger', orderingKey: ({ orderId }) => orderId, maxAttempts: 1 })
  book(): void {
    throw new RangeError('The period is closed');
  }

  @DeliveryHandler(scheduled(`0 ${farHour} * * *`), { name: 'daily-report' })
  report(): void {}

  @DeliveryHandler(gaveUp(exportAsked, 'export'), { name: 'export-failed' })
  markFailed(): void {}

  @EmailHandler(orderPaid, { name: 'receipt' })
  receipt() {
    return { from: 'shop@example.com', to: 'ada@example.com', subject: 'Your receipt', text: 'Thank you.' };
  }

  @EmailHandler([orderPaid, orderRefunded], { name: 'survey', delay: '1d' })
  survey() {
    return this.receipt();
  }
}

const byCookie: CanActivate = {
  canActivate(context) {
    const request = context.switchToHttp().getRequest();
    request.user = /operator=(\w+)/.exec(request.headers.cookie ?? '')?.[1] ?? 'grace';
    return true;
  },
};

/** Serves a dashboard on which the operator `guest` may only read. */
export async function serve(
  database: TestDatabase,
  providers: Type[],
): Promise<{ app: INestApplication; url: string }> {
  const module = await compileDeliveriesApp(database.url, providers, {
    imports: [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot({})],
    admin: { guards: [byCookie], isOperator: () => true, canAct: ({ user }: any) => user !== 'guest' },
    pollInterval: 500,
    shutdownGrace: 1,
  });
  const app = module.createNestApplication({ logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
  return { app, url: `${await app.getUrl()}/admin/deliveries/` };
}

/** Gives the handlers of {@link Shop} deliveries in every state. */
export async function fillStates(app: INestApplication, database: TestDatabase): Promise<void> {
  const recorder = app.get(DeliveryRecorder);
  const orders = (count: number): Order[] => Array.from({ length: count }, (_, n) => ({ orderId: `ord_${n}` }));
  await recorder.transaction((tx) =>
    recorder.record(tx, [
      ...orders(2).map((order) => orderPaid(order)),
      ...orders(200).map((order) => orderShipped(order)),
      ...orders(3).map(() => orderRefunded({ orderId: 'ord_0' })),
      exportAsked({}),
      exportAsked({}),
    ]),
  );
  await until('seven runs are counted, and the export runs', async () => {
    await app.get(AttemptObserver).flush();
    const found = await database.query(
      `SELECT FROM deliveries.deliveries WHERE lane = 'export' AND claim_token IS NOT NULL
          AND EXISTS (SELECT FROM deliveries.delivery_handlers) AND EXISTS (SELECT FROM deliveries.delivery_schedules)
          AND (SELECT sum(succeeded + retried + failed) FROM deliveries.delivery_counts WHERE lane = '') = 7`,
    );
    return found.length === 1;
  });
}
