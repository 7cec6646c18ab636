/*
 * The words that `libs/webhooks` stores in its deliveries. They are here because operations and monitoring read them,
 * and may not import that library. Stored rows have them, so they never change.
 */

/** The channel of customers' endpoints. Its lanes are endpoint ids. */
export const webhooksChannel = 'webhooks';

/** The channel of a webhook outbox is this prefix, followed by its namespace. */
export const outboxPrefix = 'webhooks.';

/** The values of `last_error` that say why a webhook's attempt made no request. */
export const webhookErrors = {
  endpointDeleted: 'endpoint_deleted',
  endpointDisabled: 'endpoint_disabled',
  /** The endpoint's format has filtered the message. */
  filtered: 'filtered',
  /** The application's format or `legacyHeaders` has failed. */
  formatFailed: 'format_failed',
  messageDeleted: 'message_deleted',
  sealBroken: 'seal_broken',
  storageKeyMissing: 'storage_key_missing',
  /** The message was due while the endpoint didn't subscribe to its type. It is cancelled. */
  unsubscribed: 'unsubscribed',
  /** The endpoint has subscribed to that type again, so the message counts as failed. */
  wasUnsubscribed: 'was_unsubscribed',
} as const;
