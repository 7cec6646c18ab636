import { record, useApp } from '../../support/fixture';
import { startTestReceiver } from '../../support/receiver';
import { handlerOf, orderPaid } from '../../handlers/support';

const fixture = useApp();

it('posts a paid order to the CRM', async () => {
  const crm = fixture.keep(await startTestReceiver());
  const handler = handlerOf(orderPaid, { name: 'crm' }, async ({ orderId }) => {
    await fetch(crm.url, { method: 'POST', body: orderId });
  });
  const app = await fixture.start([handler]);

  await record(app, orderPaid({ orderId: '1' }));

  expect(await fixture.ended()).toMatchObject([{ lane: 'crm', status: 'succeeded', attempts: 1 }]);
  expect(crm.arrivals.map(({ body }) => body.toString())).toEqual(['1']);
});
