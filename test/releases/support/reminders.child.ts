// A subscribed worker for reminders, on the code of a release. It records the events that the parent sends, and answers with the reminders
// that it has sent so far. It works only when the parent asks for a drain.
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import {
  DeliveriesModule,
  DeliveryDrainer,
  type DeliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
} from 'nest-deliveries';
import type { PoolClient } from 'pg';
import { type Reminder, reminderMoved, reminderOptions, reminderSet } from '../../handlers/subscriptions/reminders';

const connection = process.argv[3];
const sent: string[] = [];

async function start(events: (typeof reminderSet)[]) {
  @Injectable()
  class Reminders {
    @DeliveryHandler(events, reminderOptions)
    remind({ id, at }: Reminder): void {
      if (at !== null) sent.push(id);
    }
  }
  const imports = [DeliveriesModule.forRoot({ connection, workers: 0, handlers: { subscribe: true } })];
  return (await Test.createTestingModule({ imports, providers: [Reminders] }).compile()).init();
}

async function main(): Promise<void> {
  // A version with one more event is rolled back.
  await (await start([reminderSet, reminderMoved])).close();
  const app = await start([reminderSet]);
  const recorder = app.get(DeliveryRecorder);
  async function answer(request: DeliveryEvent[] | 'drain'): Promise<void> {
    if (request === 'drain') await app.get(DeliveryDrainer).drain();
    else await recorder.transaction((tx: PoolClient) => recorder.record(tx, request));
    process.send!(sent);
  }
  process.on('message', (request: DeliveryEvent[] | 'drain') => void answer(request));
  process.send!('started');
}

void main();
