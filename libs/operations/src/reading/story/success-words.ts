import { durationText } from '../../../../queue/src';
import type { MessageDelivery } from '../../core/messages';
import { promptWithinMs } from '../describe/late-successes';
import type { StoryEntry } from './story';

/** Returns a text such as `after 5 attempts that failed with 503`, or undefined if no attempt preceded the success. */
export function failedAttemptsText({ failedAttempts }: MessageDelivery): string | undefined {
  if (!failedAttempts) return undefined;
  const { count, lastError, sameError } = failedAttempts;
  const number = count.toLocaleString('en-GB');
  const noun = count === 1 ? 'attempt' : 'attempts';
  if (sameError) return `after ${number} ${noun} that failed with ${lastError}`;
  return `after ${number} failed ${noun}${lastError === null ? '' : `, the last with ${lastError}`}`;
}

/**
 * Returns the words that follow "Succeeded" in a story (timeline): when, after which failures, and how late. Undefined
 * unless the delivery has succeeded after a retry, or well after its event.
 */
export function successDetails(
  delivery: MessageDelivery,
  entry: StoryEntry,
): readonly [before: string, at: Date, after: string] | undefined {
  const { status, lastError, settledAt, deliveryMs } = delivery;
  if (status !== 'succeeded' || lastError !== null || settledAt === null) return undefined;
  if (deliveryMs === undefined && settledAt.getTime() - entry.at.getTime() < promptWithinMs) return undefined;
  const failures = failedAttemptsText(delivery);
  const lateness = deliveryMs === undefined ? '' : `. Delivery time: ${durationText(deliveryMs)}`;
  return ['at ', settledAt, `${failures ? `, ${failures}` : ''}${lateness}`];
}
