import { Injectable } from '@nestjs/common';
import { type WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import type { EntityManager } from 'typeorm';
import { acme, eventTypes } from './acme.format';
import { OldSender } from './old-tables';

export function registerFormat(keyring: WebhookKeyring): void {
  WebhooksModule.forRoot({
    keyring,
    eventTypes,
    endpoints: { formats: { acme }, defaultFormat: 'acme' },
  });
}

@Injectable()
export class OrderWebhooks {
  constructor(
    private readonly webhooks: Webhooks<typeof eventTypes>,
    private readonly oldSender: OldSender,
  ) {}

  async orderPaid(tx: EntityManager, accountId: string, data: { orderId: string; shop: string }) {
    const [account] = await tx.query('SELECT webhooks_moved FROM accounts WHERE id = $1', [accountId]);
    if (account.webhooks_moved) await this.webhooks.publish(tx, { tenant: accountId, type: 'order.paid', data });
    else await this.oldSender.enqueue(tx, accountId, 'order.paid', data);
  }
}
