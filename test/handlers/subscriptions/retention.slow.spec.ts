import { DeliveryDrainer, failed } from 'nest-deliveries';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { emailHandlerOf, report, useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();
const [invoices, crm] = [handlerOf(orderPaid, { name: 'invoices' }), handlerOf(orderPaid, { name: 'crm' })];
/** The applications record the same event type, and each handles only its own events. */
const keeping = (time: '1h' | '90d' | 'manual') => ({
  retention: { succeeded: time, failed: time, cancelled: time },
  handlers: { subscribe: false },
});
const left = async (name: string) => (await fixture.rows(`destination LIKE '${name} %'`)).length;

it('keeps each handler’s deliveries for its own retention, whichever application cleans up', async () => {
  const billing = await fixture.start('billing', [invoices], keeping('90d'));
  const shop = await fixture.start('shop', [crm], keeping('1h'));
  for (const app of [billing, shop]) await record(app, ...orders(20));
  await fixture.reach(40);
  await billing.close();
  await fixture.advance('89d');
  await shop.cleaner.runOnce();
  expect([await left('invoices'), await left('crm')]).toEqual([20, 0]);
  await fixture.advance('2d');
  await shop.cleaner.runOnce();
  expect(await left('invoices')).toBe(0);
});

it('applies another application’s shorter retention, also to emails', async () => {
  const { withEmail } = await fixture.mail();
  const billing = await fixture.start('billing', [emailHandlerOf('invoice')], { ...withEmail(), ...keeping('manual') });
  const shop = await fixture.start('shop', [emailHandlerOf('receipt')], { ...withEmail(), ...keeping('1h') });
  for (const app of [billing, shop]) await record(app, ...orders(1));
  await fixture.reach(2);
  await fixture.advance('2h');
  await billing.cleaner.runOnce();
  expect([await left('invoice'), await left('receipt')]).toEqual([1, 0]);
  await shop.cleaner.runOnce();
  expect(await left('invoice')).toBe(1);
});

it('does not abandon the ordering keys of another application early', async () => {
  const failing = handlerOf(orderPaid, { name: 'invoices', orderingKey: () => 'all' }, () => failed('refused'));
  await record(await fixture.start('billing', [failing], keeping('90d')), ...orders(2));
  const shop = await fixture.start('shop', [crm], keeping('1h'));
  await fixture.reach(1, 'failed');
  // Clean-up would skip the key while a worker puts it to sleep.
  await until(
    'the key sleeps',
    async () => (await fixture.database.query('SELECT FROM deliveries.deliveries WHERE asleep')).length === 1,
  );
  await fixture.advance('2h');
  expect((await shop.cleaner.runOnce()).abandoned.keys).toBe(0);
  await fixture.advance('90d');
  expect((await shop.cleaner.runOnce()).abandoned.keys).toBe(1);
});

it.each([0, 1])(
  'keeps the longer retention if an application with %d workers imports the handler too',
  async (workers) => {
    await fixture.start('api', [invoices], { ...keeping('1h'), workers });
    await fixture.start('billing', [invoices], keeping('90d'));
    const api = await fixture.start('api', [invoices], { ...keeping('1h'), workers });
    await record(api, ...orders(1));
    await fixture.reach(1);
    await fixture.advance('2h');
    await report(api);
    await api.cleaner.runOnce();
    expect(await left('invoices')).toBe(1);
  },
);

it('follows the newest process of an application', async () => {
  const old = await fixture.start('billing', [invoices], keeping('90d'));
  await record(await fixture.start('billing', [invoices], keeping('1h')), ...orders(1));
  await report(old);
  await fixture.reach(1);
  await fixture.advance('2h');
  await (await fixture.start('shop', [crm], keeping('90d'))).cleaner.runOnce();
  expect(await left('invoices')).toBe(0);
});

it('expires deliveries and emails only at their handler’s own maxAge', async () => {
  const { withEmail } = await fixture.mail();
  const options = (maxAge: '1h' | '10d') => ({
    ...withEmail(),
    workers: 0,
    handlers: { maxAge, subscribe: false },
    channels: { 'email.handlers': { maxAge } },
  });
  const shop = await fixture.start('shop', [crm, emailHandlerOf('receipt')], options('1h'));
  const billing = await fixture.start('billing', [invoices, emailHandlerOf('invoice')], options('10d'));
  await record(billing, ...orders(1));
  await fixture.advance('9d');
  // Without a report since the other application has started.
  while (await shop.workers.sendDue());
  expect(await fixture.rows()).toMatchObject(Array(2).fill({ status: 'pending', attempts: 0 }));
  await fixture.advance('2d');
  await shop.module.get(DeliveryDrainer).drain({ cleanUp: false });
  expect(await fixture.rows()).toMatchObject(Array(2).fill({ status: 'failed', last_error: 'expired' }));
});
