import { handlerOf, orderPaid } from '../../../../support/handlers/handlers';
import { openers } from '../../../../support/clients/clients';
import { letterTo, transactions, useShops } from './shop';

const fixture = useShops();

it.each(Object.entries(transactions))('%s gives one run and one email for a dedupe key', async (_, { stack, open }) => {
  const run = jest.fn();
  const providers = [handlerOf(orderPaid, { name: 'crm', dedupeKey: ({ orderId }) => orderId }, run)];
  const shop = await fixture.start(stack, { providers });
  const pay = (name: string) =>
    open(shop, async (tx) => {
      await shop.recorder.record(tx, orderPaid({ orderId: '1', accountId: name }));
      await shop.queue.sendMail(letterTo('ada'), { tx, dedupeKey: 'receipt/1' });
      if (name === 'eve') throw new Error('Declined');
    });

  await expect(pay('eve')).rejects.toThrow('Declined');
  await Promise.all(Array.from({ length: 20 }, () => pay('ada')));
  await shop.queue.sendMail(letterTo('ada'), { dedupeKey: 'receipt/1' });

  await fixture.ended();
  expect(run.mock.calls.map(([{ accountId }]) => accountId)).toEqual(['ada']);
  expect(shop.arrived()).toEqual(['ada']);
  expect(await fixture.count('deliveries.queued_emails')).toBe(0);
});

it.each(['dataSource.transaction', '$transaction', 'recorder.transaction on Prisma'] as const)(
  '%s gives one email if the calls are not awaited',
  async (name) => {
    const { stack, open } = transactions[name];
    const shop = await fixture.start(stack);
    for (const isDeclined of [true, false, false]) {
      let call: Promise<unknown> | undefined;
      const ended = open(shop, async (tx) => {
        call = shop.queue.sendMail(letterTo('ada'), { tx, dedupeKey: 'receipt/1' });
        if (isDeclined) throw new Error('Declined');
      });
      await Promise.allSettled([ended]);
      await call;
    }
    await fixture.ended();
    expect(shop.arrived()).toEqual(['ada']);
    expect(await fixture.count('deliveries.queued_emails')).toBe(0);
  },
);

it.each(Object.entries(openers(require)))('a repeat in a transaction of %s is a duplicate', async (_, openClient) => {
  const providers = [handlerOf(orderPaid, { name: 'crm', dedupeKey: ({ orderId }) => orderId })];
  const shop = await fixture.start('pg', { providers });
  const client = fixture.keep(await openClient(fixture.database.url));
  for (const state of ['inserted', 'duplicate']) {
    const results = await client.transaction(async (tx) => [
      await shop.recorder.record(tx, orderPaid({ orderId: '1' })),
      await shop.queue.sendMail(letterTo('ada'), { tx, dedupeKey: 'receipt/1' }),
    ]);
    expect(results.flatMap(({ deliveries }) => deliveries)).toMatchObject([{ state }, { state }]);
  }
  await fixture.ended();
  expect(shop.arrived()).toEqual(['ada']);
});
