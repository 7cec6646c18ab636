import { webhookErrors, webhooksChannel } from '../../../../queue/src';

/** A delivery as lists and messages show it. The deliveries of a message have their channel in `receiver`. */
export type WithOutcome = { readonly status: string; readonly lastError: string | null } & (
  | { readonly channel: string }
  | { readonly receiver: { readonly channel: string } }
);

/** Whether this error of a delivery or of an attempt says that the format of a customer's endpoint has filtered it. */
export const isFilteredError = (channel: string, error: string | null): boolean =>
  channel === webhooksChannel && error === webhookErrors.filtered;

/** Whether the format of a customer's endpoint has filtered the delivery. Its status alone says `cancelled`. */
export function wasFiltered(delivery: WithOutcome): boolean {
  const { channel } = 'channel' in delivery ? delivery : delivery.receiver;
  return delivery.status === 'cancelled' && isFilteredError(channel, delivery.lastError);
}
