import type { ReceiverState } from '../../../../queue/src';

/** Explains why every attempt at a customer's endpoint would fail. Undefined if it is enabled, or is no endpoint. */
export function whyEndpointRefuses(state: ReceiverState | undefined): string | undefined {
  if (state === 'removed') return 'The endpoint was removed, so nothing can be sent to it.';
  return state === 'disabled'
    ? 'The endpoint is disabled, so nothing is sent to it. Its customer can enable it, and then resend what it has missed.'
    : undefined;
}
