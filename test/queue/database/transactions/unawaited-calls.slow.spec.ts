// TypeORM's commits and savepoints wait for running calls. `oldest-typeorm.long` runs this where that takes other hooks.
import { deliveryEvent } from 'nest-deliveries';
import { handlerOf } from '../../../support/handlers/handlers';
import { inRunner, useShops } from './ordinary-code/shop';
import { outcomeOf, undo } from './support';

const fixture = useShops();
const booked = deliveryEvent<{ name: string }>('booked');
// A call with a dedupe key takes several statements.
const ledger = handlerOf(booked, { name: 'ledger', dedupeKey: ({ name }) => name });
const shop = fixture.share(() => fixture.start('TypeORM', { run: [], providers: [ledger] }));
const record = (tx: any, name: string) => outcomeOf(shop().recorder.record(tx, booked({ name })));

it('a commit waits for a record that nothing awaits, and the next transaction of the runner works', async () => {
  const outcomes = await inRunner(shop().dataSource, async (runner) => {
    const first = record(runner, 'first');
    await runner.commitTransaction();
    await runner.startTransaction();
    return [await first, await record(runner, 'second')];
  });

  expect(outcomes).toEqual(['resolved', 'resolved']);
  expect(await fixture.count('deliveries.deliveries')).toBe(2);
});

it('the release of a savepoint waits for it too', async () => {
  const [outcome] = await shop().dataSource.transaction((tx) => tx.transaction(async () => [record(tx, 'nested')]));

  expect(await outcome).toBe('resolved');
  expect(await fixture.count('deliveries.deliveries')).toBe(1);
});

it('a savepoint waits for a record that has begun, so that its rollback undoes nothing of it', async () => {
  const outcome = await shop().dataSource.transaction(async (tx) => {
    const running = record(tx, 'outer');
    await new Promise(setImmediate);
    await outcomeOf(tx.transaction(() => running.then(undo)));
    return await running;
  });

  expect(outcome).toBe('resolved');
  expect([await fixture.names(), await fixture.count('deliveries.deliveries')]).toEqual([['outer'], 1]);
});

it('a commit inside recorder.batch first inserts the deliveries that wait', async () => {
  await inRunner(shop().dataSource, async (runner) => {
    await shop().recorder.batch(runner, () => record(runner, 'early').then(() => runner.commitTransaction()));
    await runner.startTransaction();
  });

  expect(await fixture.count('deliveries.deliveries')).toBe(1);
});
