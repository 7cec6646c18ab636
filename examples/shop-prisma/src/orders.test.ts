import 'reflect-metadata';
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Test, type TestingModule } from '@nestjs/testing';
import { DeliveryOperations } from 'nest-deliveries';
import {
  DeliveriesTester,
  DeliveriesTestingModule,
  startReceiver,
  type ScriptedReceiver,
} from 'nest-deliveries/testing';
import { AppModule } from './app.module.js';
import { HealthController } from './health.controller.js';
import { OrdersService } from './orders.service.js';

let warehouse: ScriptedReceiver;
let app: TestingModule;

before(async () => {
  warehouse = await startReceiver();
  process.env.WAREHOUSE_URL = warehouse.url;
  app = await Test.createTestingModule({ imports: [AppModule, DeliveriesTestingModule] }).compile();
  await app.init();
});

after(async () => {
  await app?.close();
  await warehouse?.close();
});

test('tells the warehouse about an order, also after a failure', async () => {
  warehouse.answer(503);
  const order = await app.get(OrdersService).place('a lamp');
  await app.get(DeliveriesTester).drain({ until: '1m' });
  assert.deepEqual(
    warehouse.requests.map((request) => request.json()),
    [1, 2].map(() => ({ orderId: order.id, item: 'a lamp' })),
  );
});

test('finds an order by its id', async () => {
  const order = await app.get(OrdersService).place('a desk');
  await app.get(DeliveriesTester).drain();
  const { entries } = await app.get(DeliveryOperations).story(order.id);
  assert.deepEqual(
    entries.map(({ title }) => title),
    ['order_placed'],
  );
});

test('is healthy', async () => {
  const { status } = await app.get(HealthController).check();
  assert.equal(status, 'ok');
});
