import { Injectable, Logger } from '@nestjs/common';
import { DeliveryHandler, type PayloadOf } from 'nest-deliveries';
import { orderPlaced } from '../orders/order-placed';
import { items } from './customers';

/**
 * The shop also sells gift cards, which are missing here. Add one, restart the shop, and retry the failures in the
 * dashboard.
 */
const taxes: Readonly<Record<string, { readonly percent: number }>> = {
  ...Object.fromEntries(items.map((item) => [item, { percent: 20 }])),
};

/** The handler with the bug that visitors are asked to find. */
@Injectable()
export class Invoices {
  private readonly log = new Logger(Invoices.name);

  @DeliveryHandler(orderPlaced, { name: 'invoice', retry: ['1s', '2s'] })
  writeInvoice({ number, item }: PayloadOf<typeof orderPlaced>): void {
    const { percent } = taxes[item]!;
    this.log.debug(`Invoice ${number}: ${item}, including ${percent} % tax.`);
  }
}
