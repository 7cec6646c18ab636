import { emailKind, field } from 'nest-deliveries/email';

/** The email that verifies a new address. */
export const verificationLink = emailKind('verification-link', { handle: field.text, link: field.link });

/** The email to the primary address that recovers an account. */
export const recoveryLink = emailKind('recovery-link', { handle: field.text, link: field.link });

/** A notification from the inbox. */
export const notification = emailKind('notification', {
  handle: field.text,
  subject: field.text,
  text: field.prose,
  /** The notification's page. */
  link: field.link,
  /** A link to undo a recovery, if that is possible. */
  undo: field.optional(field.link),
  /** A link to the alerts on the dashboard, for alerts. */
  alerts: field.optional(field.link),
});

/** An announcement by operators. */
export const announcement = emailKind('announcement', {
  handle: field.text,
  subject: field.text,
  text: field.prose,
  inbox: field.link,
  /** The link to unsubscribe. Essential announcements have none. */
  unsubscribe: field.optional(field.link),
});

/** The daily email to the owner of the shop, with the numbers of orders and refunds. */
export const dailyReport = emailKind('daily-report', { until: field.text, orders: field.text, refunded: field.text });

/** The security notice to the owner of a store whose endpoint has a new URL. */
export const endpointRedirected = emailKind('endpoint-redirected', {
  actor: field.text,
  via: field.text,
  host: field.text,
  previousHost: field.text,
});

/** The email to the owner of a store about failed webhooks, with their number and the type of the latest. */
export const messagesLost = emailKind('messages-lost', { count: field.text, type: field.text });

/** All message kinds of this application. */
export const messageKinds = [
  verificationLink,
  recoveryLink,
  notification,
  announcement,
  dailyReport,
  endpointRedirected,
  messagesLost,
];
