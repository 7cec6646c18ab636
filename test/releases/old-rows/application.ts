// The handlers whose deliveries the small fixtures hold. They run on the releases that wrote them, and on today's code.
import type { Type } from '@nestjs/common';
import { DeliveryHandler, deliveryEvent, failed, type Handling, postponed } from 'nest-deliveries';
import { email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { eventType } from 'nest-deliveries/webhooks';
import { type Reminder, reminderMoved, reminderOptions, reminderSet } from '../../handlers/subscriptions/reminders';
import { keyringOf, note } from '../support/shop';
import { apiOf } from '../support/release-api';

export const newsletterIssued = deliveryEvent<string>('newsletter_issued');
export const statusChanged = deliveryEvent<string>('status_changed');
export const orderPaid = deliveryEvent<number>('order_paid');

/** The features of a shop whose catalogue has these types. */
export const featuresOf = (smtpUrl: string, ...types: string[]) => ({
  smtpUrl,
  keyring: keyringOf('older', 'newer'),
  ...apiOf('1.9.0').options(),
  endpoints: {
    eventTypes: Object.fromEntries(types.map((type) => [type, eventType({ description: type, example: {} })])),
  },
});

/** Two email handlers, of which one is ordered. They fail the email with the text `refused`. */
export function letters(refused?: string): Type {
  const letterOf = (text: string) =>
    text === refused ? failed('refused') : email(note, emailAddress('ada@example.com'), { text });
  class Letters {
    @EmailHandler(newsletterIssued, { name: 'news' })
    news(text: string) {
      return letterOf(text);
    }

    @EmailHandler(statusChanged, { name: 'status', orderingKey: () => 'all' })
    status(text: string) {
      return letterOf(text);
    }
  }
  return Letters;
}

/** A handler of orders. */
export function ordersHandler(options: object, run: (order: number, handling: Handling) => unknown): Type {
  class Orders {
    @DeliveryHandler(orderPaid, { name: 'ledger', ...options })
    handle(order: number, handling: Handling): any {
      return run(order, handling);
    }
  }
  return Orders;
}

/** A handler with three tenants, which the order -1 holds for an hour. */
export const heldHandler = (ran: number[]): Type =>
  ordersHandler({ tenant: (order: number) => `shop ${order % 3}` }, (order) =>
    order < 0 ? postponed('1h') : void ran.push(order),
  );

export const dedupedHandler = (ran: number[]): Type =>
  ordersHandler({ dedupeKey: String }, (order) => void ran.push(order));

export function reminders(sent: string[], events = [reminderSet, reminderMoved]): Type {
  class Reminders {
    @DeliveryHandler(events, reminderOptions)
    remind({ id, at }: Reminder): void {
      if (at !== null) sent.push(id);
    }
  }
  return Reminders;
}
