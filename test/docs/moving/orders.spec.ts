import { Test } from '@nestjs/testing';
import { DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule, stubRecorder } from 'nest-deliveries/testing';
import { useHandlers } from '../../support/handlers/handlers';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { InvoiceFiles, InvoiceProcessor, orderPlaced } from './invoice.processor';
import { Orders } from './orders';

// Runs the first example of docs/adopting.md.

const stage = useHandlers();

test('asks for an invoice', async () => {
  const recorder = stubRecorder();
  const providers = [Orders, { provide: DeliveryRecorder, useValue: recorder }];
  const module = await Test.createTestingModule({ providers }).compile();

  await module.get(Orders).place('ord_1');
  expect(recorder.events).toEqual([orderPlaced({ orderId: 'ord_1' })]);
});

test('the processor gets each order, and retries one that fails', async () => {
  let failures = 0;
  const write = jest.fn(async (orderId: string) => {
    if (orderId === 'broken' && ++failures < 3) throw new Error('The disk is full');
  });
  const providers = [Orders, InvoiceProcessor, { provide: InvoiceFiles, useValue: { write } }];
  const app = stage.keep(
    await compileDeliveriesApp(stage.database.url, providers, { imports: [DeliveriesTestingModule] }),
  );
  app.useLogger(false);
  await app.init();

  await app.get(Orders).place('ord_1');
  await app.get(Orders).place('broken');
  await app.get(DeliveriesTester).settled();

  expect(write.mock.calls.flat().toSorted()).toEqual(['broken', 'broken', 'broken', 'ord_1']);
  expect(await app.get(DeliveriesTester).recordedFor('invoice', { status: 'succeeded' })).toHaveLength(2);
});
