// A worker of a release that has no `perSecondPerTenant`. It answers with the number of its runs.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import type { Hosted } from '../../support/releases/host.child';

const priceWanted = deliveryEvent<{ shop: string }>('price_wanted');

export async function start([, connection]: string[]): Promise<Hosted> {
  let runs = 0;

  class Prices {
    @DeliveryHandler(priceWanted, { name: 'prices', tenant: ({ shop }) => shop })
    run(): void {
      runs += 1;
    }
  }

  const options = { connection, migrate: false, metrics: false, logAttempts: 'none', pollInterval: 100 } as const;
  const imports = [DeliveriesModule.forRoot(options)];
  const app = await (await Test.createTestingModule({ imports, providers: [Prices] }).compile()).init();
  return { answer: async () => runs, stop: () => app.close() };
}
