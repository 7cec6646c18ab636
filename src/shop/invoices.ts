import { Injectable } from '@nestjs/common';
import { DeliveryHandler, DeliveryOperations, type Handling, type PayloadOf } from 'nest-deliveries';
import { orderPlaced } from '../orders/order-placed';
import { items } from './customers';

/**
 * The shop also sells gift cards, which are missing here. Add one, restart the shop, and retry the failures in the
 * dashboard.
 */
const taxes: Readonly<Record<string, { readonly percent: number }>> = {
  ...Object.fromEntries(items.map((item) => [item, { percent: 20 }])),
};

/** An invoice is the output of its delivery, where the order's page reads it. */
export interface Invoice {
  readonly item: string;
  readonly taxPercent: number;
}

/** The handler with the bug that visitors are asked to find. */
@Injectable()
export class Invoices {
  constructor(private readonly operations: DeliveryOperations) {}

  @DeliveryHandler(orderPlaced, { name: 'invoice', retry: ['1s', '2s'] })
  async writeInvoice({ item }: PayloadOf<typeof orderPlaced>, { delivery }: Handling): Promise<void> {
    const { percent } = taxes[item]!;
    await this.operations.setOutput(delivery, { item, taxPercent: percent } satisfies Invoice);
  }
}
