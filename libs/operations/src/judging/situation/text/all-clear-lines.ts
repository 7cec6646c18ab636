import { durationText, hasHandlers } from '../../../../../queue/src';
import { hourMs } from '../../../../../utils/src';
import { sumBy } from '../lists';
import type { Retries, Situation } from '../situation';
import {
  countText,
  deliveriesText,
  formatDuration,
  formatNumber,
  joinSentences,
  type Phrasing,
  waitingText,
} from './line-parts';

/** Words a queue without problems: what is on the way or being retried, and how the last hour went. */
export const phraseAllClear: Phrasing = (situation) => {
  const { lastHour, waiting, failed, advice, retries = [] } = situation;
  const { delivered } = lastHour!;
  const period = `in the last hour${speedText(situation)}.`;
  const older = failed > 0 && `${deliveriesText(failed)} failed more than a day ago.`;
  // Workers report their counts a few seconds late, so a zero may be out of date.
  const successes = delivered > 0 && `${formatNumber(delivered)} succeeded ${period}`;
  if (retries.length > 0) {
    const shares = retries.length > 1 && `${retries.map(shareText).join('; ')}.`;
    // The two counts are from different statements, so a small difference says nothing.
    const total = waiting > 2 * sumBy(retries, ({ count }) => count) && `In all, ${waitingText(waiting)}.`;
    return [[retriesHeadline(retries)], [joinSentences(shares, total, successes, older)]];
  }
  if (waiting > 0) {
    return [[`${countText(waiting, 'delivery is', 'deliveries are')} on the way`], [joinSentences(successes, older)]];
  }
  // The only advice without a problem is about cancelled emails.
  const done = advice ? 'Everything except some emails is delivered' : 'Everything is delivered';
  if (delivered === 0) return [[done], [joinSentences(older)]];
  return [[done], [joinSentences(`${deliveriesText(delivered)} ${period}`, older)], ':'];
};

/** Returns a text such as `, half of them within 5 min`. */
function speedText({ lastHour }: Situation): string {
  const { delivered, medianDeliveryMs } = lastHour!;
  if (medianDeliveryMs === null) return '';
  const time = medianDeliveryMs > hourMs ? durationText(medianDeliveryMs) : formatDuration(medianDeliveryMs);
  return `, ${delivered > 1 ? 'half of them ' : ''}within ${time}`;
}

/** Returns a headline such as `46 deliveries of crm are being retried after ECONNREFUSED`. */
function retriesHeadline(retries: readonly Retries[]): string {
  const count = sumBy(retries, (each) => each.count);
  const amount = amountText({ count, capped: retries.some(({ capped }) => capped) });
  const [noun, verb] = count === 1 ? ['delivery', 'is'] : ['deliveries', 'are'];
  if (retries.length > 1) return `${amount} ${noun} ${verb} being retried`;
  return `${amount} ${noun} ${ownerText(retries[0]!)} ${verb} being retried ${causeText(retries[0]!)}`;
}

/** Returns one channel's part of all retries, such as `3 to Acme after 503`. */
const shareText = (retries: Retries): string => `${amountText(retries)} ${ownerText(retries)} ${causeText(retries)}`;

const amountText = ({ count, capped }: Pick<Retries, 'count' | 'capped'>): string =>
  `${formatNumber(count)}${capped ? ' or more' : ''}`;

function ownerText({ channel, receiver }: Retries): string {
  if (hasHandlers(channel)) return `of ${receiver?.name ?? 'several handlers'}`;
  return receiver?.lane ? `to ${receiver.name}` : `of ${channel}`;
}

const causeText = ({ error, sameError }: Retries): string => `after ${sameError ? '' : 'errors such as '}${error}`;
