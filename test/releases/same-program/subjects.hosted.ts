// A worker of a release that knows one subject for each event.
import { Injectable } from '@nestjs/common';
import { DeliveryCleaner, deliveryEvent, DeliveryHandler, DeliveryOperations } from 'nest-deliveries';
import type { Hosted } from '../../support/releases/host.child';
import { openApp } from './small-app';
import { stage } from './stage';

export const transferAsked = deliveryEvent<{ person: number }>('transfer_asked');

@Injectable()
export class Transfers {
  @DeliveryHandler(transferAsked, { name: 'transfer', recipient: ({ person }) => ({ person }) })
  transfer(): void {}
}

export async function start([, connection]: string[]): Promise<Hosted> {
  Object.assign(stage, { connection });
  const { app, close, recorder, tester } = await openApp({ providers: [Transfers] });
  const operations = app.get(DeliveryOperations);
  const calls: Record<string, () => Promise<unknown>> = {
    drain: async () => (await tester.drain()).length,
    story: async () => (await operations.story('person:1')).entries.map(({ subject }) => subject),
    replay: async () =>
      (await operations.previewReplay({ handler: 'transfer', subject: 'payment:3', again: true })).count,
    purge: () => recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { person: 1 } })),
    cleanUp: () => app.get(DeliveryCleaner).runOnce(),
  };
  return { answer: (name: string) => calls[name]!(), stop: close };
}
