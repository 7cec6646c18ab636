// Runs the handler `index`, and reports its heap after a garbage collection at every 1,000th event.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler } from 'nest-deliveries';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

class Index {
  private handled = 0;

  @DeliveryHandler(deliveryEvent('product_changed'), { name: 'index' })
  handle(): void {
    if (++this.handled % 1_000 !== 0) return;
    collect();
    process.send!(process.memoryUsage().heapUsed);
  }

  @DeliveryHandler(deliveryEvent('order_paid'), { name: 'crm' })
  other(): void {}
}

const options = { sendTimeout: '1s', lease: '6s', cleanUpInterval: false, metrics: false } as const;

@Module({
  imports: [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL, ...options })],
  providers: [Index],
})
class Worker {}

void NestFactory.createApplicationContext(Worker, { logger: ['error'] });
