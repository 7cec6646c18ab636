import { Test } from '@nestjs/testing';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { createTestDatabase } from '../support/test-database';
import { until } from '../support/until';

// npm installs version 12 beside NestJS 11. The Jest of such an application runs that ES module as a script, without compiling it.
jest.mock('@nestjs/schedule', () => {
  const source = require('node:fs').readFileSync('node_modules/@nestjs/schedule/dist/index.js', 'utf8');
  return require('node:vm').runInThisContext(source);
});

const signedUp = deliveryEvent<{ id: number }>('signed_up');

class Welcome {
  @DeliveryHandler(signedUp, { name: 'welcome', retry: [50] })
  run(_: unknown, { attempt }: { attempt: number }) {
    if (attempt === 1) throw new Error('Only a poll finds the retry.');
  }
}

it("runs handlers under a Jest that can't load @nestjs/schedule", async () => {
  expect(() => require('@nestjs/schedule')).toThrow("Unexpected token 'export'");
  const database = await createTestDatabase();
  const imports = [DeliveriesModule.forRoot({ connection: database.url })];
  const app = await Test.createTestingModule({ imports, providers: [Welcome] }).compile();
  app.useLogger(false);
  await app.init();
  const recorder = app.get(DeliveryRecorder);
  await recorder.transaction((tx) => recorder.record(tx, signedUp({ id: 1 })));
  const ended = `SELECT status, attempts FROM deliveries.deliveries WHERE status <> 'pending'`;
  const delivery = await until('it has ended', async () => (await database.query(ended))[0]);
  await app.close();
  await database.drop();
  expect(delivery).toEqual({ status: 'succeeded', attempts: 2 });
});
