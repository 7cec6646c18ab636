import { deliveryTimeBounds, percentileBoundMs } from '../../../../../monitoring/src';
import { preparedOf } from '../../../../../queue/src';
import type { Facts, MinuteFacts, RetryFacts } from '../facts/facts';
import { sumBy } from '../lists';
import type { Retries } from '../situation';
import { countText } from '../text/line-parts';
import { type Finding, receiverFields } from './finding';

/** Returns the finding for a queue without problems, which sums up the last hour. */
export function allClearFinding({ channels, cancelledEmails, retries }: Facts): Finding {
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
    ...(cancelledEmails.length > 0 && { advice: cancelledEmails.map(cancelledEmailsAdvice).join('; ') }),
    actions: [],
  };
}

const lackedByError = { no_mailer: 'mailer or sender', no_relay: 'relay' };

/** Names the emails that nothing could send. They are no problem, because an operator may have turned email off. */
const cancelledEmailsAdvice = ({ error, count }: Facts['cancelledEmails'][number]): string =>
  `${countText(count, 'email was', 'emails were')} cancelled in the last 24 hours, because the application had no ${lackedByError[error]}. ` +
  `If email is meant to be on, set it up, and run: nest-deliveries retry --status cancelled --error ${error}`;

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
