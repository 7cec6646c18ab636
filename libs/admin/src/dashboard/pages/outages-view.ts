import {
  maxListedOutages,
  type Outage,
  outageFailureConditions,
  type RecentOutage,
  type Situation,
} from '../../../../operations/src';
import { html, type Html } from '../../../../pages/src';
import { messagesHref, receiverHref } from '../view/links';
import { deliveriesText, durationText } from '../view/text';
import { foldedRows, link, type View } from '../view/view';

/** An outage, with the outcome of its deliveries if that is known. */
export type ListedOutage = Outage & Partial<Pick<RecentOutage, 'failures' | 'outcome'>>;

/** The number of outages that are visible at first. The others open with a click. */
const maxVisibleOutages = 3;

/**
 * Chooses the outages for the overview: those of the last hour, and older ones that explain failed deliveries or a
 * backlog. Those with the most failures come first, and then the longest.
 */
export function chooseOutages(
  lastHour: readonly RecentOutage[],
  charted: readonly Outage[],
  situation: Situation,
): ListedOutage[] {
  const isBehind = ({ channel, lane }: Outage): boolean =>
    [situation, ...situation.further].some(
      ({ receiver, waiting }) => waiting > 0 && receiver?.channel === channel && receiver.lane === lane,
    );
  const isListed = ({ channel, lane, from }: Outage): boolean =>
    lastHour.some((each) => each.channel === channel && each.lane === lane && each.from.getTime() === from.getTime());
  const others = charted.filter((each) => each.until && !isListed(each) && (each.failed > 0 || isBehind(each)));
  const lengthMs = ({ from, until }: Outage): number => until!.getTime() - from.getTime();
  return [...lastHour, ...others].toSorted((a, b) => b.failed - a.failed || lengthMs(b) - lengthMs(a));
}

/** Renders the card with the outages of receivers. */
export const outagesView = (view: View, outages: readonly ListedOutage[]): Html | false =>
  outages.length > 0 &&
  html`<section class="card flush">
    <header><h2>Outages</h2></header>
    <ul class="rows">
      ${foldedRows(
        outages.map((outage) => outageLine(view, outage)),
        maxVisibleOutages,
      )}
    </ul>
    ${outages.length >= maxListedOutages && html`<footer>There may be more. The page of each receiver lists its own.</footer>`}
  </section>`;

function outageLine(view: View, outage: ListedOutage): Html {
  const { name, from, until, error } = outage;
  const period = until ? [`${name} was down from `, from, ' to ', until] : [`${name} has been down since `, from];
  const lastError = error === null ? '' : `, the last with ${error}`;
  const failures = until && `Attempts failed for ${durationText(until.getTime() - from.getTime())}${lastError}.`;
  return html`<li>
    <span>${link(view, outageHref(outage), view.clock.sentence(period))}. ${outcomeText(outage)} <span class="dim">${failures}</span></span>
  </li>`;
}

/** The URL of the deliveries that failed in an outage, or else of its receiver. */
const outageHref = (outage: ListedOutage): string =>
  outage.failed === 0 ? receiverHref(outage) : messagesHref(outage.failures ?? outageFailureConditions(outage));

/** Says what is known about the deliveries of an outage. Those that were retried since leave no trace of it. */
function outcomeText({ failed, outcome }: ListedOutage): string {
  const cancelled = outcome?.cancelled ?? 0;
  const sentences = [
    failed > 0 && `${deliveriesText(failed)} failed.`,
    cancelled > 0 && `${deliveriesText(cancelled)} ${cancelled === 1 ? 'was' : 'were'} cancelled.`,
    outcome?.isWaiting && 'Some of its deliveries still wait.',
  ].filter(Boolean);
  if (sentences.length > 0) return sentences.join(' ');
  return outcome ? 'Everything has been delivered.' : '';
}
