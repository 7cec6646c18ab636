import { delayBounds } from '../../../../../monitoring/src';
import type { Facts, MinuteFacts } from '../facts/facts';
import { sumBy } from '../lists';
import { countText } from '../text/line-parts';
import type { Finding } from './finding';

/** Returns the finding for a queue without problems, which sums up the last hour. */
export function allClearFinding({ channels, emailsWithoutMailer }: Facts): Finding {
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
    lastHour: { delivered, halfWithinMs: medianDelayMs(minutes, delivered) },
    ...(emailsWithoutMailer > 0 && { advice: noMailerAdvice(emailsWithoutMailer) }),
    actions: [],
  };
}

/** Names the emails that nothing could send. They are no problem, because an operator may have turned email off. */
const noMailerAdvice = (count: number): string =>
  `${countText(count, 'email was', 'emails were')} cancelled in the last 24 hours, because the application had no mailer or sender. ` +
  'If email is meant to be on, set it up, and run: nest-deliveries retry --status cancelled --error no_mailer';

/** Returns the upper bound of the histogram bucket that holds the median delay of the `delivered` messages, if any. */
function medianDelayMs(minutes: readonly MinuteFacts[], delivered: number): number | null {
  if (delivered === 0) return null;
  const histogram = delayBounds.map((_, bucket) => sumBy(minutes, ({ delays }) => delays?.[bucket] ?? 0));
  return waitWithinMs(histogram, 50, delivered);
}

/** Returns the first of `delayBounds` within which this share of a histogram's deliveries lies, if there is one. */
export function waitWithinMs(
  histogram: readonly number[],
  percent: number,
  total = sumBy(histogram, (count) => count),
): number | null {
  let cumulativeCount = 0;
  for (const [bucket, boundMs] of delayBounds.entries()) {
    cumulativeCount += histogram[bucket]!;
    if (cumulativeCount * 100 >= total * percent) return boundMs;
  }
  return null;
}
