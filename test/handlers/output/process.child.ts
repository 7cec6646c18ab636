// An API or a worker with the handler `export`, on today's code or that of a release. The handler does only as many steps as the
// parent has allowed. Each message from the parent gets one answer.
import { setTimeout as delay } from 'node:timers/promises';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import {
  DeliveriesModule,
  DeliveryCleaner,
  deliveryEvent,
  DeliveryHandler,
  DeliveryOperations,
  DeliveryRecorder,
  type Handling,
} from 'nest-deliveries';

const options = JSON.parse(process.argv.at(-1)!);
const exportAsked = deliveryEvent<{ steps: number }>('export_asked');
/** The steps that this process has done, and how many it may do. */
const done: number[] = [];
let allowed = 0;

@Injectable()
class Exporter {
  constructor(private readonly operations: DeliveryOperations) {}

  @DeliveryHandler(exportAsked, { name: 'export', sendTimeout: '1h', recipient: (payload) => payload })
  async run({ steps }: { steps: number }, { delivery, signal }: Handling) {
    const { output } = await this.operations.show(delivery.id);
    for (let step = Number(output ?? 0) + 1; step <= steps; step += 1) {
      while (done.length >= allowed) await delay(10, undefined, { signal });
      done.push(step);
      void this.operations.setOutput(delivery, step);
    }
  }
}

@Module({ imports: [DeliveriesModule.forRoot(options)], providers: [Exporter] })
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
  app.enableShutdownHooks();
  const [recorder, operations] = [app.get(DeliveryRecorder), app.get(DeliveryOperations)];
  const actions: Record<string, (...given: any[]) => unknown> = {
    ask: async (steps) => (await recorder.emit(exportAsked({ steps }))).eventId,
    wait: (eventId, timeout) => operations.waitFor(eventId, 'export', { timeout }),
    allow: (steps) => (allowed += steps),
    done: () => done,
    purge: (steps) => recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { steps } })),
    cleanUp: () => app.get(DeliveryCleaner).runOnce(),
  };
  async function answer([id, action, ...given]: [number, string]): Promise<void> {
    const [settled] = await Promise.allSettled([actions[action]!(...given)]);
    process.send!(
      settled.status === 'fulfilled' ? { id, value: settled.value } : { id, error: String(settled.reason) },
    );
  }
  process.on('message', (message: [number, string]) => void answer(message));
  process.send!({ id: 0 });
}

void main();
