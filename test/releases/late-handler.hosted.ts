// An application whose handler passes its signal to `fetch`, and finishes only after its timeout.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder, type Handling } from 'nest-deliveries';
import type { Hosted } from '../support/releases/host.child';

const exportRequested = deliveryEvent('export_requested');

export async function start([, connection, receiverUrl]: string[]): Promise<Hosted> {
  // The first call loads the code of `fetch`, which must not count towards the timeout.
  await fetch(receiverUrl!, { method: 'POST', body: 'warm-up' });

  class Exports {
    @DeliveryHandler(exportRequested, { name: 'export', sendTimeout: '2s', maxAttempts: 1 })
    async run(_: void, { signal }: Handling): Promise<void> {
      await fetch(receiverUrl!, { method: 'POST', body: 'export', signal });
      await new Promise((resolve) => setTimeout(resolve, 2_100));
    }
  }

  const imports = [DeliveriesModule.forRoot({ connection, migrate: false, metrics: false, logAttempts: 'none' })];
  const app = await (await Test.createTestingModule({ imports, providers: [Exports] }).compile()).init();
  return { answer: () => app.get(DeliveryRecorder).emit(exportRequested()), stop: () => app.close() };
}
