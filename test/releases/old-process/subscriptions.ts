import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';
import type { StartOld } from '../../support/releases/release-process';
import { until } from '../../support/until';
import { record } from '../../support/fixture';

const crm = handlerOf(
  orderPaid,
  { name: 'crm', orderingKey: () => 'all', transactional: true },
  async ({ orderId }, { tx }) => {
    await tx.query(`INSERT INTO handled (handler, order_id) VALUES ('crm', $1)`, [orderId]);
  },
);

export function testSubscriptions(start: StartOld): void {
  const fixture = useApplications();
  const handledBy = async (handler: string) =>
    (
      await fixture.database.query<{ order_id: string }>(
        'SELECT order_id FROM handled WHERE handler = $1 ORDER BY id',
        [handler],
      )
    )
      .map((row) => row.order_id)
      .join('');

  it.each([
    ['without its code', 'own', '12345'],
    ['with its code', 'crm', ''],
  ])('records, sends and drains %s', async (_, handler, own) => {
    await fixture.database.query('CREATE TABLE handled (id serial, handler text, order_id text)');
    await (await fixture.start('worker', [crm], subscribe)).close();
    const old = await start('orders.hosted', [fixture.database.url, handler]);
    fixture.onCleanup(old.stop);
    await old.ask(['1', '2']);
    await record(await fixture.start('api'), orderPaid({ orderId: '3' }));
    // The old process runs the subscriber's deliveries if it has the code.
    await fixture.reach(handler === 'crm' ? 0 : 3, 'pending');
    await fixture.advance('40d');
    expect(await old.ask(['4'])).toMatchObject({ complete: true, failed: 0 });

    await fixture.start('worker', [crm], subscribe);
    expect(await old.ask(['5'])).toMatchObject({ complete: true, failed: 0 });
    await fixture.reach(0, 'pending');
    expect([await handledBy('crm'), await handledBy('own')]).toEqual(['12345', own]);
  });

  it('records for a handler that subscribes automatically', async () => {
    await fixture.database.query('CREATE TABLE handled (id serial, handler text, order_id text)');
    const worker = await fixture.start('worker', [crm]);
    const old = await start('orders.hosted', [fixture.database.url, 'own']);
    fixture.onCleanup(old.stop);
    await old.ask(['1', '2']);
    await report(worker);
    await old.ask(['3']);
    await until('the worker has handled all', async () => (await handledBy('crm')).length === 3);
    expect([await handledBy('crm'), await handledBy('own')]).toEqual(['123', '123']);
  });
}
