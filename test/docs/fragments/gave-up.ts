import { DeliveryHandler, gaveUp, type Handling, type PayloadOf } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { orderPaid } from './handlers';

const invoiceFailed = gaveUp(orderPaid, 'invoice');

export class Invoices {
  @DeliveryHandler(invoiceFailed, { name: 'invoice-failed', transactional: true })
  async flag({ payload, error }: PayloadOf<typeof invoiceFailed>, { tx }: Handling<EntityManager>) {
    await tx.query('UPDATE orders SET invoice_error = $2 WHERE id = $1', [payload.orderId, error]);
  }
}
