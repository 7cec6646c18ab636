/**
 * The name prefix of webhook outbox channels. They are opened at run time, so they may look like removed channels, but
 * `deleteChannel` must not delete their deliveries.
 */
export const outboxPrefix = 'webhooks.';
