// The part of the shop that writes one invoice for each order. It runs on 1.7.0 and later.
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type Outcome } from 'nest-deliveries';

export interface InvoiceRequest {
  readonly order: string;
  /** Tells the first event of an order from its repeats. */
  readonly click: string;
}

export const invoiceAsked = deliveryEvent<InvoiceRequest>('invoice_asked', { subject: ({ order }) => order });

export const invoiceMailOf = (order: string) => ({ to: 'zoe@example.com', subject: `Invoice ${order}`, text: 'Paid.' });

/** An application with this handler can't subscribe, because the handler has a dedupe key. */
export function invoices(write: (request: InvoiceRequest) => Outcome | void): Type {
  @Injectable()
  class Invoices {
    @DeliveryHandler(invoiceAsked, {
      name: 'invoices',
      dedupeKey: ({ order }) => order,
      recipient: ({ order }) => ({ order }),
    })
    write(request: InvoiceRequest): Outcome | void {
      return write(request);
    }
  }
  return Invoices;
}
