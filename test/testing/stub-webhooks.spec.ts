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

it('collects what a service records and enqueues, in the given transaction', async () => {
  const tx = {} as never;
  const recorder = stubRecorder(tx);
  const [event, draft] = [{ type: 'paid' }, { destination: 'ada', payload: 1 }];
  expect(await recorder.transaction(async (given) => given)).toBe(tx);
  expect(await recorder.record(tx, [event, event])).toMatchObject([{ deliveries: [], queried: 0 }, {}]);
  expect(await recorder.enqueue(tx, Date as never, draft as never)).toMatchObject({
    channel: 'Date',
    state: 'inserted',
  });
  await expect(recorder.emit(...([event, event] as unknown as [never]))).rejects.toThrow(/event/);
  expect(recorder).toMatchObject({ events: [event, event], enqueued: [{ channel: Date, draft }] });
});
