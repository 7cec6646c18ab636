import { handlerOf, orderPaid, record } from '../handlers/support';
import { subscribe, useApplications } from '../handlers/subscriptions/support';
import { withBackOffice } from './support/checkout';
import { releaseProcess } from './support/release-process';

const stage = useApplications();
const crm = handlerOf(
  orderPaid,
  { name: 'crm', orderingKey: () => 'all', transactional: true },
  async ({ orderId }, { tx }) => {
    await tx.query(`INSERT INTO handled (handler, order_id) VALUES ('crm', $1)`, [orderId]);
  },
);
const handledBy = async (handler: string) =>
  (
    await stage.database.query<{ order_id: string }>('SELECT order_id FROM handled WHERE handler = $1 ORDER BY id', [
      handler,
    ])
  )
    .map((row) => row.order_id)
    .join('');

// The first release with handlers also claims those that it lacks, and postpones their deliveries by up to 30 s each time.
describe.each(withBackOffice.slice(1))('a process of %s records, sends and drains beside a subscriber', (release) => {
  it.each([
    ['without its code', 'own', '1245'],
    ['with its code', 'crm', ''],
  ])('%s', async (_, handler, own) => {
    await stage.database.query('CREATE TABLE handled (id serial, handler text, order_id text)');
    await (await stage.start('worker', [crm], subscribe)).close();
    const old = releaseProcess(release, 'orders.child.ts', [stage.database.url, handler]);
    stage.afterwards(old.stop);
    await old.started();
    await old.ask(['1', '2']);
    await record(await stage.start('api'), orderPaid({ orderId: '3' }));
    await stage.reach(3, 'pending');
    await stage.advance('40d');
    expect(await old.ask(['4'])).toMatchObject({ complete: true, failed: 0 });

    await stage.start('worker', [crm], subscribe);
    expect(await old.ask(['5'])).toMatchObject({ complete: true, failed: 0 });
    await stage.reach(0, 'pending');
    expect([await handledBy('crm'), await handledBy('own')]).toEqual(['12345', own]);
  });
});
