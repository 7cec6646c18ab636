import { DeliveryChannel, type Delivery, type DeliveryEvent, type Drafts } from 'nest-deliveries';
import { EmailChannel, emailChannel, EmailSender, type Email } from 'nest-deliveries/email';
import type { EntityManager } from 'typeorm';
import { PublicPages } from '../links/public-pages';
import {
  type AccountRecipient,
  notificationDrafts,
  notificationEmail,
  type NotificationMessage,
} from './notification-email';

export const orderEmailChannel = 'order_email';

export const isAboutOrder = ({ type }: DeliveryEvent): boolean => type === 'order_placed' || type === 'invoice_delayed';

/** Emails the notifications about orders. They have their own channel, so that a rush never delays a recovery link. */
@DeliveryChannel({ ...emailChannel, name: orderEmailChannel })
export class OrderEmailChannel extends EmailChannel<NotificationMessage, AccountRecipient> {
  constructor(
    sender: EmailSender,
    private readonly pages: PublicPages,
  ) {
    super(sender);
  }

  async deliveries(event: DeliveryEvent, tx: EntityManager): Promise<Drafts<NotificationMessage, AccountRecipient>> {
    return isAboutOrder(event) ? await notificationDrafts(event, tx) : [];
  }

  message({ payload }: Delivery<NotificationMessage, AccountRecipient>): Email {
    return notificationEmail(payload, this.pages);
  }
}
