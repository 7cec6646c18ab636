// What the manual says about handlers that read while TypeORM has a replica. A second database stands for a replica
// that the change hasn't reached yet.
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { DataSource, type EntityManager, EntitySchema } from 'typeorm';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { startApp, testPace } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { createTestDatabase } from '../support/test-database';

const fixture = useApp({ database: 'shared' });
const Order = new EntitySchema<{ id: string }>({ name: 'orders', columns: { id: { type: String, primary: true } } });

const replica = fixture.share(async () => {
  const database = await createTestDatabase({ empty: true });
  fixture.onCleanup(() => database.drop());
  for (const each of [database, fixture.database]) await each.query('CREATE TABLE orders (id text PRIMARY KEY)');
  return database;
});

it.each([
  ["with defaultMode: 'slave'", false, { defaultMode: 'slave' as const }, false],
  ["with defaultMode: 'master'", true, { defaultMode: 'master' as const }, false],
  ['through the tx of a transactional handler', true, { defaultMode: 'slave' as const }, true],
])('%s, a handler finds the change of its event: %s', async (orderId, finds, mode, transactional) => {
  let isFound: boolean | undefined;
  const handler = handlerOf(orderPaid, { name: 'crm', transactional }, async (_, { tx }) => {
    const manager = (transactional ? tx : app.get(DataSource).manager) as EntityManager;
    isFound = await manager.existsBy(Order, { id: orderId });
  });
  const replication = { master: { url: fixture.database.url }, slaves: [{ url: replica().url }], ...mode };
  const typeorm = TypeOrmModule.forRoot({ type: 'postgres', replication, entities: [Order] });
  const imports = [typeorm, DeliveriesModule.forRoot(testPace)];
  const app = fixture.keep(await startApp({ imports, providers: [handler] }));
  const recorder = app.get(DeliveryRecorder);

  await recorder.transaction(async (tx) => {
    await tx.insert(Order, { id: orderId });
    await recorder.record(tx, orderPaid({ orderId }));
  });

  await fixture.ended();
  expect(isFound).toBe(finds);
});
