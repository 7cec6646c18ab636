import { deliveryEvent } from 'nest-deliveries';
import { handlerOf, useHandlers } from '../support/handlers/handlers';
import { until } from '../support/until';
import { CatchUp } from './fragments/catch-up';

const stage = useHandlers();
const productChanged = deliveryEvent<{ productId: string }>('product_changed', { subject: (event) => event.productId });

it('the replay of the guide repeats the events of one product, and none if its id is missing', async () => {
  const indexed: string[] = [];
  const handler = handlerOf(productChanged, { name: 'search-index' }, ({ productId }) => void indexed.push(productId));
  const { recorder, operations } = await stage.start([handler]);
  const events = ['p1', 'p2'].map((productId) => productChanged({ productId }));
  await recorder.transaction((tx) => recorder.record(tx, events));
  await until('both have succeeded', async () => {
    const rows = await stage.database.query("SELECT FROM deliveries.deliveries WHERE status = 'succeeded'");
    return rows.length === 2;
  });
  const catchUp = new CatchUp(operations);

  await expect(catchUp.reindex(undefined as never, 'ada')).rejects.toThrow(/subject.* must not be undefined/);
  expect(await catchUp.reindex('p2', 'ada')).toMatchObject({ expected: 1 });

  await until('it has run again', () => indexed.length === 3);
  expect(indexed.toSorted()).toEqual(['p1', 'p2', 'p2']);
});
