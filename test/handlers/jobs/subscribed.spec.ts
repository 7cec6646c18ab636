import { handlerOf } from '../../support/handlers/handlers';
import { subscribe, useApplications } from '../../support/handlers/named-applications';
import { edit, edited, latestOnly, noWorkers, sendAll, tenant } from '../../support/handlers/jobs';
import { record } from '../../support/fixture';

const fixture = useApplications();
const options = { ...subscribe, ...noWorkers };

it('applies the options to the events of another application, and counts the delay from the event', async () => {
  const ran: unknown[] = [];
  const index = handlerOf(
    edited,
    { name: 'index', latestOnly, tenant, keys: 'shared', delay: '1h', perSecond: 5 },
    ({ version }, { delivery }) => ran.push([version, delivery.tenant]),
  );
  const worker = await fixture.start('worker', [index], options);
  const api = await fixture.start('api');
  await record(api, edit(1, { shop: 'acme' }));
  await record(worker, edit(2, { shop: 'acme' }));
  await record(api, edit(3, { shop: 'acme' }));
  await fixture.advance('59m');
  await sendAll(worker);
  expect(ran).toEqual([]);
  await fixture.advance('1m');
  await worker.close();
  await fixture.start('worker', [index], subscribe);
  await fixture.reach(3);
  expect(ran).toEqual([[3, 'acme']]);
  expect(await api.operations.count({ customer: 'acme' })).toMatchObject({ count: 3 });
});

it('does not run an older event after a newer one when its failed preparation is retried', async () => {
  const ran: number[] = [];
  let shop = '';
  const index = handlerOf(edited, { name: 'index', latestOnly, tenant: () => shop, keys: 'shared' }, ({ version }) =>
    ran.push(version),
  );
  const worker = await fixture.start('worker', [index], options);
  const api = await fixture.start('api');
  await record(api, edit(1));
  await sendAll(worker);
  await fixture.reach(1, 'failed');
  shop = 'acme';
  await record(api, edit(2));
  await sendAll(worker);
  await api.operations.retry((await fixture.rows(`status = 'failed'`))[0].id, { actor: 'operator' });
  await sendAll(worker);
  expect(ran).toEqual([2]);
});
