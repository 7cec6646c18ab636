import { Injectable } from '@nestjs/common';
import { DeliveryHandler, gaveUp, type Handling, type PayloadOf } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { Notifier } from '../notifications/notifier';
import { orderPlaced } from '../orders/order-placed';

const invoiceFailed = gaveUp(orderPlaced, 'invoice');

@Injectable()
export class InvoiceApologies {
  constructor(private readonly notifier: Notifier) {}

  /**
   * Emails the customer when an invoice has failed. The handler runs again each time that an operator's retry fails,
   * but a customer gets only one apology for an order.
   */
  @DeliveryHandler(invoiceFailed, {
    name: 'invoice-apology',
    transactional: true,
    latestOnly: ({ payload }) => payload.number,
  })
  async apologize({ payload }: PayloadOf<typeof invoiceFailed>, { tx }: Handling<EntityManager>): Promise<void> {
    const { accountId, number, item } = payload;
    const uninformed = await tx.query<unknown[]>(
      `SELECT FROM accounts a WHERE a.id = $1 AND NOT EXISTS (
         SELECT FROM notifications n WHERE n.account_id = a.id AND n.kind = 'invoice_delayed' AND n.data->>'number' = $2)`,
      [accountId, String(number)],
    );
    if (uninformed.length === 0) return;
    await this.notifier.record(tx, { type: 'invoice_delayed', payload: { number } }, [
      { accountId, kind: 'invoice_delayed', data: { number, item } },
    ]);
  }
}
