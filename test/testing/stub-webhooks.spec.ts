import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { DeliveryRecorder } from 'nest-deliveries';
import { stubRecorder, stubWebhooks } from 'nest-deliveries/testing';
import { eventType, Webhooks } from 'nest-deliveries/webhooks';

const eventTypes = { 'order.paid': eventType<{ id: number }>({ description: 'Paid.', example: { id: 1 } }) };
const paid = (id: number) => ({ tenant: 'acme', type: 'order.paid', data: { id } }) as const;

@Injectable()
class OrdersService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<typeof eventTypes>,
  ) {}

  pay(id: number) {
    return this.recorder.transaction((tx) => this.webhooks.publish(tx, paid(id)));
  }

  payAll(ids: number[]) {
    return this.recorder.transaction((tx) => this.webhooks.publish(tx, ids.map(paid)));
  }
}

it('collects what a service publishes, without a database', async () => {
  const webhooks = stubWebhooks<typeof eventTypes>();
  const module = await Test.createTestingModule({
    providers: [
      OrdersService,
      { provide: DeliveryRecorder, useValue: stubRecorder() },
      { provide: Webhooks, useValue: webhooks },
    ],
  }).compile();
  const orders = (await module.init()).get(OrdersService);
  const result = { id: expect.stringMatching(/^msg_[0-9a-f]{32}$/), duplicate: false };
  expect(await orders.pay(1)).toEqual(result);
  expect(await orders.payAll([2, 3])).toEqual([result, result]);
  expect(webhooks.published).toEqual([1, 2, 3].map(paid));
});

it('says what it does not support', () => {
  expect(() => stubWebhooks().of('acme')).toThrow(/^stubWebhooks supports only publish\. Replace of/);
});
