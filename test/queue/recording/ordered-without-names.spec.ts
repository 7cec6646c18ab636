import { DeliveryChannel, type DeliveryEvent, succeeded } from 'nest-deliveries';
import { nameDeliveries } from '../../../libs/queue/src';
import { useApp } from '../../support/fixture';

const fixture = useApp();

/** An ordering key is usually stored as a name for the search. The package's own channels may leave it out. */
@DeliveryChannel({ name: 'ledger', maxAge: '1d' })
class Ledger {
  constructor() {
    nameDeliveries(this, { namesOf: () => ({}) });
  }

  deliveries({ payload }: DeliveryEvent) {
    return [{ destination: 'ledger', orderingKey: 'account 1', payload }];
  }

  send() {
    return succeeded();
  }
}

it('numbers the deliveries of an ordering key that is no name for the search', async () => {
  const app = await fixture.start([Ledger], { workers: 0 });

  for (const entry of [1, 2]) {
    await app.dataSource.transaction((tx) => app.recorder.record(tx, { type: 'entry_booked', payload: { entry } }));
  }

  const stored = await fixture.database.query('SELECT payload, ordinal FROM deliveries.deliveries ORDER BY ordinal');
  expect(stored.map(({ payload }) => payload)).toEqual([{ entry: 1 }, { entry: 2 }]);
  expect(stored[0]!.ordinal).not.toBe(stored[1]!.ordinal);
  expect(await fixture.database.query('SELECT FROM deliveries.delivery_subjects')).toEqual([]);
});
