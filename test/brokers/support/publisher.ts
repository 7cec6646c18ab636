import type { Type } from '@nestjs/common';
import {
  type Delivery,
  DeliveryChannel,
  type DeliveryDraft,
  type DeliveryEvent,
  type DeliveryRecorder,
} from 'nest-deliveries';
import { type Broker, BrokerChannel } from 'nest-deliveries/brokers';

/**
 * A channel named `bus` that publishes the drafts in the payload of an event `published`. A draft's `recipient` has its
 * headers.
 */
export function busChannel(broker: () => Broker): Type {
  @DeliveryChannel({ name: 'bus', maxAge: '1d' })
  class OrdersBus extends BrokerChannel {
    constructor() {
      super(broker());
    }

    deliveries({ type, payload }: DeliveryEvent): DeliveryDraft[] {
      return type === 'published' ? (payload as DeliveryDraft[]) : [];
    }

    override messageHeaders({ recipient }: Delivery): Record<string, string> | undefined {
      return (recipient ?? undefined) as Record<string, string> | undefined;
    }
  }
  return OrdersBus;
}

/** @returns the ids of the deliveries */
export async function publish(recorder: DeliveryRecorder, drafts: readonly DeliveryDraft[]): Promise<string[]> {
  const { deliveries } = await recorder.transaction((tx) =>
    recorder.record(tx, { type: 'published', payload: drafts }),
  );
  return deliveries.map(({ id }) => id);
}

export const numbered = (destination: string, count: number, from = 0): DeliveryDraft[] =>
  Array.from({ length: count }, (_, n) => ({ destination, payload: { n: from + n } }));
