import { DeliveriesModule, deliveriesToken, DeliveryRecorder } from 'nest-deliveries';
import { handlerOf, orderPaid, useHandlers } from '../../../support/handlers/handlers';
import { testPace } from '../../../support/deliveries-app';
import { gate } from '../../../support/until';

const fixture = useHandlers();

const recorders = fixture.share(async (): Promise<{ shop: DeliveryRecorder; billing: DeliveryRecorder }> => {
  const { module } = await fixture.start([handlerOf(orderPaid, { name: 'invoice' })], {
    imports: [
      DeliveriesModule.forRoot({ ...testPace, name: 'billing', schema: 'billing', connection: fixture.database.url }),
    ],
  });
  return {
    shop: module.get(deliveriesToken(DeliveryRecorder)),
    billing: module.get(deliveriesToken(DeliveryRecorder, 'billing')),
  };
});

const event = orderPaid({ orderId: '1' });

test.each([
  ['emit', (shop: DeliveryRecorder) => shop.emit(event)],
  ['transaction', (shop: DeliveryRecorder) => shop.transaction((tx) => shop.record(tx, event))],
])("%s is refused if another module's transaction awaits it", async (_call, record) => {
  const { shop, billing } = recorders();

  const request = billing.transaction(() => record(shop));

  await expect(request).rejects.toThrow(/other-module\.spec\.ts.*another DeliveriesModule.*recorder\.outside/);
  expect(await fixture.deliveries()).toEqual([]);
});

test('a call passes in recorder.outside, in a transaction of the same module, without await, and after the commit', async () => {
  const { shop, billing } = recorders();
  await billing.transaction(() => shop.outside(() => shop.emit(event)));
  await shop.transaction(() => billing.outside(() => billing.transaction(async () => undefined)));
  await shop.transaction(() => shop.emit(event));
  const committed = gate();
  let later!: Promise<unknown>;
  let floating!: Promise<unknown>;
  await billing.transaction(async () => {
    floating = shop.emit(event);
    later = committed.passed.then(() => shop.emit(event));
  });
  committed.open();
  await Promise.all([floating, later]);
  expect(await fixture.ended()).toHaveLength(4);
});
