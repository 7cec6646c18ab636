import { type Outcome, retry } from 'nest-deliveries';
import type { OutboundResult } from 'nest-deliveries/outbound-http';
import { retryAfterMs } from '../../../queue/src';
import { webhookOutcome } from './post-webhook';

/** A longer `Retry-After` counts as this, in ms. */
const longestAsked = 3_600_000;

/**
 * Retries everything that a repaired receiver would accept: a broken deployment may answer 401 or 404 for an hour. Only
 * a 410, which disables the endpoint, ends a message. A refused address is retried like an unknown name. Otherwise,
 * tenants could tell which names exist in the internal network.
 *
 * @param now in ms since 1970, for a `Retry-After` that is a date
 */
export function endpointOutcome(result: OutboundResult, now: number): Outcome {
  const outcome = webhookOutcome(result);
  const isFinal = result.type === 'invalid' || (result.type === 'responded' && result.status === 410);
  if (outcome.type === 'failed') return isFinal ? outcome : retry(outcome.kind);
  if (outcome.type !== 'retry' || result.type !== 'responded') return outcome;
  const asked = retryAfterMs(result.headers['retry-after'], now);
  return retry(outcome.kind, asked === undefined ? {} : { retryAfter: Math.min(asked, longestAsked) });
}
