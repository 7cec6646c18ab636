// A failed test is a cancelled delivery, so that operators and `countFailed` don't count it. Customers see it as
// failed.
import { type Outcome, retry } from '../../../../deliveries/src';
import type { OutboundResult } from '../../../../outbound-http/src';
import { retryAfterHeaderMs } from '../../../../queue/src';
import { hourMs } from '../../../../utils/src';
import { webhookOutcome } from '../../core/send/post-webhook';

/** The longest `Retry-After` of an endpoint that is respected. A longer one is capped to this. */
const maxRetryAfterMs = hourMs;

/**
 * Maps the result of a request to a tenant's endpoint to an outcome. It retries everything that a repaired receiver
 * would accept, because a broken deployment may answer 401 or 404 for an hour. The only status that ends a message is
 * 410, which disables the endpoint. A refused address is retried like an unknown name. Otherwise, tenants could tell
 * which names exist in the internal network.
 *
 * @param now in ms since 1970, for a `Retry-After` that is a date
 */
export function endpointOutcome(result: OutboundResult, now: number): Outcome {
  const outcome = webhookOutcome(result);
  const isFinal = result.type === 'invalid' || (result.type === 'responded' && result.status === 410);
  if (outcome.type === 'failed') return isFinal ? outcome : retry(outcome.kind);
  if (outcome.type !== 'retry' || result.type !== 'responded') return outcome;
  const requestedDelayMs = retryAfterHeaderMs(result.headers['retry-after'], now);
  return retry(
    outcome.kind,
    requestedDelayMs === undefined ? {} : { retryAfter: Math.min(requestedDelayMs, maxRetryAfterMs) },
  );
}
