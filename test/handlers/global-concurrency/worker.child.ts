// A worker of the handler `export`, on today's code or that of a release. It tells the parent when each attempt starts and ends.
// The messages `hold` and `flow` decide whether attempts end, and `drain` runs a drain.
import { setTimeout as delay } from 'node:timers/promises';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, DeliveryDrainer, deliveryEvent, DeliveryHandler, type Handling } from 'nest-deliveries';

const { limit, isHeld, ...options } = JSON.parse(process.argv.at(-1)!);
const state = { isHeld };
/** All processes of a machine share this clock. */
const tell = (what: string, id?: string) => process.send!({ what, id, at: Number(process.hrtime.bigint() / 1_000n) });

@Injectable()
class Exporter {
  @DeliveryHandler(deliveryEvent('export_asked'), { name: 'export', sendTimeout: '1h', concurrency: 2, ...limit })
  async run(_: unknown, { delivery, signal }: Handling) {
    tell('start', delivery.id);
    try {
      do await delay(30, undefined, { signal });
      while (state.isHeld);
    } finally {
      tell('end', delivery.id);
    }
  }
}

@Module({ imports: [DeliveriesModule.forRoot(options)], providers: [Exporter] })
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
  process.on('message', (message) => {
    if (message === 'drain') void app.get(DeliveryDrainer).drain({ for: '2m' });
    else state.isHeld = message === 'hold';
  });
  tell('ready');
}

void main();
