// An application's tests. Vitest runs this file as it is, and Jest runs it after it is compiled to CommonJS.
import 'reflect-metadata';
import { Test } from '@nestjs/testing';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Orders } from './compiled/shared.js';

const isJest = typeof jest !== 'undefined';

test('the tester runs handlers, and a spy sees the recorder', async () => {
  const emit = (isJest ? jest : vi).spyOn(DeliveryRecorder.prototype, 'emit');
  const imports = [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL }), DeliveriesTestingModule];
  const app = await Test.createTestingModule({ imports, providers: [Orders] }).compile();
  app.useLogger(false);
  await app.init();
  await app.get(Orders).place('1');
  await app.get(DeliveriesTester).drain();
  expect(await app.get(Orders).failure).toBe('CardDeclinedError');
  expect(emit).toHaveBeenCalledTimes(1);
  await app.close();
});

test.each([
  ['nest-deliveries', 'DeliveryRecorder', 'emit'],
  ['nest-deliveries/webhooks', 'Webhooks', 'publish'],
])('an automatic mock of %s has the methods of %s', async (entryPoint, className, method) => {
  const mocked = isJest ? jest.createMockFromModule(entryPoint) : await vi.importMock(entryPoint);
  const instance = new mocked[className]();
  expect(instance[method]()).toBeUndefined();
  expect(instance[method]).toHaveBeenCalledTimes(1);
});
