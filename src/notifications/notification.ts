import type { Order } from '../orders/order-placed';

/** The data of each kind of notification, as stored. Contains addresses where the text mentions them. */
export interface NotificationData {
  readonly address_added: { readonly address: NamedAddress };
  readonly address_replaced: { readonly address: NamedAddress };
  readonly address_removed: { readonly address: NamedAddress };
  readonly primary_changed: { readonly address: NamedAddress };
  /** A recovery removed all passkeys. */
  readonly account_secured: { readonly recoveryId: string };
  /** A recovery added a passkey. `undoable` says whether another passkey can undo that. */
  readonly recovered: { readonly recoveryId: string; readonly passkey: string; readonly undoable: boolean };
  readonly recovery_undone: { readonly recoveryId: string };
  readonly alert: { readonly subject: string; readonly text: string };
  readonly order_placed: Order;
  readonly invoice_delayed: Order;
}

/** An email address, and the id of its row in `addresses`. */
export interface NamedAddress {
  readonly id: string;
  readonly email: string;
}

/** All kinds except `announcement`, whose text is stored with the announcement. */
export type NotificationKind = keyof NotificationData;

/** A notification with the data of its kind. */
export type Notification = {
  [Kind in NotificationKind]: { readonly kind: Kind; readonly data: NotificationData[Kind] };
}[NotificationKind];

/** The text of a notification, for the inbox and the email. */
export interface NotificationText {
  readonly subject: string;
  readonly text: string;
}

const securityAdvice = 'If that was not you, sign in and check your account.';

/** Returns the subject and the text of a notification. */
export function notificationText(notification: Notification): NotificationText {
  switch (notification.kind) {
    case 'address_added':
      return {
        subject: 'An address was added to your account',
        text: `${notification.data.address.email} was added. It must be verified with the link that was sent to it.\n\n${securityAdvice}`,
      };
    case 'address_replaced':
      return {
        subject: 'Your address was replaced',
        text: `${notification.data.address.email} no longer belongs to your account, because another address replaced it.\n\n${securityAdvice}`,
      };
    case 'address_removed':
      return {
        subject: 'Your address was removed',
        text: `${notification.data.address.email} no longer belongs to your account.\n\n${securityAdvice}`,
      };
    case 'primary_changed':
      return {
        subject: 'Your primary address changed',
        text: `Messages are now sent to ${notification.data.address.email}.\n\n${securityAdvice}`,
      };
    case 'account_secured':
      return {
        subject: 'Your account was secured',
        text: 'A recovery link was used to remove all passkeys and end all sessions.\n\nIf that was not you, start a recovery yourself.',
      };
    case 'recovered':
      return {
        subject: 'Your account was recovered',
        text: `A recovery link was used to add the passkey “${notification.data.passkey}” and end all sessions.\n\n${securityAdvice}`,
      };
    case 'recovery_undone':
      return {
        subject: 'A recovery was undone',
        text: 'The passkey that it had added was removed, and all other sessions have ended.',
      };
    case 'alert':
      return notification.data;
    case 'order_placed':
      return {
        subject: `Order ${notification.data.number}: ${notification.data.item}`,
        text: 'Thank you for your order. It is being packed.',
      };
    case 'invoice_delayed':
      return {
        subject: `The invoice for order ${notification.data.number} is delayed`,
        text: `We could not write the invoice for ${notification.data.item}. Your order is not affected, and we are looking into it.`,
      };
  }
}

/** A verified address of an account. */
export interface VerifiedAddress extends NamedAddress {
  readonly primary: boolean;
}

/**
 * Returns the addresses to send a notification to, without duplicates.
 *
 * - a recovery: every verified address, so that control of one address is not enough to hide it
 * - a replaced or removed address: that address, so that its owner is informed
 * - anything else: the primary address, if there is one
 */
export function addresseesOf(notification: Notification, verified: readonly VerifiedAddress[]): NamedAddress[] {
  switch (notification.kind) {
    case 'account_secured':
    case 'recovered':
      return verified.map(({ id, email }) => ({ id, email }));
    case 'address_replaced':
    case 'address_removed':
      return [notification.data.address];
    default:
      return verified.filter(({ primary }) => primary).map(({ id, email }) => ({ id, email }));
  }
}
