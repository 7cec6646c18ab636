import type { DeliveryDraft, DeliveryEvent } from 'nest-deliveries';
import { email, emailAddress, type Email } from 'nest-deliveries/email';
import type { EntityManager } from 'typeorm';
import type { PublicPages } from '../links/public-pages';
import { addresseesOf, notificationText, type Notification, type VerifiedAddress } from '../notifications/notification';
import { notificationsOf } from '../notifications/notifier';
import { notificationsSql } from './account-email.sql';
import { notification as notificationKind } from './message-kinds';

/** The stored payload of a notification's email. It has a copy of the address, so that removing that can't suppress it. */
export interface NotificationMessage {
  readonly is: 'notification';
  readonly to: string;
  readonly handle: string;
  readonly notification: Notification & { readonly id: string };
}

export interface AccountRecipient {
  readonly accountId: string;
}

/** A new notification, with the handle and the verified addresses of its account. */
interface NotificationRow {
  readonly id: string;
  readonly accountId: string;
  readonly handle: string;
  readonly kind: string;
  readonly data: object;
  readonly verified: readonly VerifiedAddress[];
}

/**
 * Builds the delivery of one email. Its destination shows operators the ids of the account and the address, but never
 * the address itself.
 */
export const accountDraft = <Payload>(
  accountId: string,
  addressId: string,
  payload: Payload,
): DeliveryDraft<Payload, AccountRecipient> => ({
  destination: `account ${accountId}, address ${addressId}`,
  recipient: { accountId },
  payload,
});

/** Creates a delivery for each address of each notification of an event. */
export async function notificationDrafts(
  event: DeliveryEvent,
  tx: EntityManager,
): Promise<DeliveryDraft<NotificationMessage, AccountRecipient>[]> {
  const written = notificationsOf(event);
  if (written.length === 0) return [];
  const rows = await tx.query<NotificationRow[]>(notificationsSql, [written.map(({ id }) => id)]);
  return rows.flatMap(({ id, accountId, handle, kind, data, verified }) => {
    const notification = { id, kind, data } as Notification & { id: string };
    return addresseesOf(notification, verified).map((address) =>
      accountDraft<NotificationMessage>(accountId, address.id, {
        is: 'notification',
        to: emailAddress(address.email),
        handle,
        notification,
      }),
    );
  });
}

export function notificationEmail({ to, handle, notification }: NotificationMessage, pages: PublicPages): Email {
  const content = { handle, ...notificationText(notification), link: pages.notification(notification.id) };
  return email(notificationKind, emailAddress(to), { ...content, ...optionalLinks(notification, pages) });
}

/** Returns the links that only some kinds of notification have. */
function optionalLinks(notification: Notification, pages: PublicPages): { undo?: string; alerts?: string | undefined } {
  switch (notification.kind) {
    case 'recovered':
      return notification.data.undoable ? { undo: pages.undo(notification.data.recoveryId) } : {};
    case 'alert':
      return { alerts: pages.alerts() };
    default:
      return {};
  }
}
