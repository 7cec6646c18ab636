// Records events for ten handlers in one call. Its arguments are their number, and the length of each one's text.
import 'reflect-metadata';
import { Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';

const [count = 0, length = 0] = process.argv.slice(2).map(Number);
const imported = deliveryEvent<{ text: string }>('imported');

function handlerNamed(name: string): Type {
  class Handler {
    @DeliveryHandler(imported, { name })
    handle(): void {}
  }
  return Handler;
}

@Module({
  imports: [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL, workers: 0 })],
  providers: Array.from({ length: 10 }, (_, n) => handlerNamed(`import-${n}`)),
})
class Importer {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(Importer, { logger: ['error'] });
  const events = Array.from({ length: count }, (_, n) => imported({ text: `${n} `.padEnd(length, 'x') }));
  await app.get(DeliveryRecorder).emit(events);
  await app.close();
}

void main();
