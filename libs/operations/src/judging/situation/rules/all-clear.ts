import { deliveryTimeBounds, percentileBoundMs } from '../../../../../monitoring/src';
import { preparedOf } from '../../../../../queue/src';
import type { Facts, MinuteFacts, RetryFacts } from '../facts/facts';
import { sumBy } from '../lists';
import type { Retries } from '../situation';
import { cancelledEmailsFields } from '../../../built-in-channels/judging/emails';
import { type Finding, receiverFields } from './finding';

/** Returns the finding for a queue without problems, which sums up the last hour. */
export function allClearFinding(facts: Facts): Finding {
  const { channels, retries } = facts;
  const minutes = channels.flatMap((channel) => channel.minutes);
  const delivered = sumBy(minutes, (minute) => minute.succeeded);
  const waiting = sumBy(channels, (channel) => channel.waiting);
  const failed = sumBy(channels, (channel) => channel.failed);
  const isUnused = delivered + waiting + failed === 0 && channels.every(({ isEmpty }) => isEmpty);
  return {
    kind: isUnused ? 'nothing_yet' : 'fine',
    severity: 'ok',
    waiting,
    failed,
    lastHour: {
      delivered,
      medianDeliveryMs: medianDeliveryMs(minutes, delivered),
    },
    ...(retries.length > 0 && { retries: retries.map(describeRetries) }),
    ...cancelledEmailsFields(facts),
    actions: [],
  };
}

/** Returns the upper bound of the bucket that holds the median delivery time of the `delivered` messages. */
function medianDeliveryMs(minutes: readonly MinuteFacts[], delivered: number): number | null {
  if (delivered === 0) return null;
  const histogram = deliveryTimeBounds.map((_, bucket) =>
    sumBy(minutes, (minute) => minute.deliveryTimes?.[bucket] ?? 0),
  );
  return percentileBoundMs(histogram, deliveryTimeBounds, 50, delivered);
}

/** Describes the retries of a channel. `Situations` adds the receiver's real name later. */
function describeRetries({ channel: stored, lane, ...retries }: RetryFacts): Retries {
  const channel = preparedOf(stored);
  const receiver = lane === null ? null : receiverFields({ channel, lane: lane || null }).receiver;
  return { channel, receiver, ...retries };
}
