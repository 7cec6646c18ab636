import type { DeliveryDetail } from './views';

/**
 * Removes payload, output, content, body, recipient, event payload, and the messages and stacks of errors, for users
 * who may not see them.
 */
export const withoutPayload = (delivery: DeliveryDetail): DeliveryDetail => ({
  ...delivery,
  payload: null,
  output: null,
  content: null,
  ...(delivery.body && { body: null }),
  recipient: null,
  attemptRows: delivery.attemptRows.map(({ message: _message, stack: _stack, ...attempt }) => attempt),
  event: delivery.event && { ...delivery.event, payload: null },
});
