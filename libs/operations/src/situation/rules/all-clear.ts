import { delayBounds } from '../../../../monitoring/src';
import type { Facts, MinuteFacts } from '../facts/facts';
import { sumBy } from '../lists';
import type { Finding } from './finding';

/** Returns the finding for a queue without problems, which sums up the last hour. */
export function allClearFinding({ channels }: Facts): Finding {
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
    actions: [],
  };
}

/** Returns the upper bound of the histogram bucket that holds the median delay of the `delivered` messages, if any. */
function medianDelayMs(minutes: readonly MinuteFacts[], delivered: number): number | null {
  if (delivered === 0) return null;
  let cumulativeCount = 0;
  for (const [bucket, boundMs] of delayBounds.entries()) {
    cumulativeCount += sumBy(minutes, ({ delays }) => delays?.[bucket] ?? 0);
    if (cumulativeCount * 2 >= delivered) return boundMs;
  }
  return null;
}
