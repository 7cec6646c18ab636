import { maxRecentOutages, type Outage, type RecentOutage, type Situation } from '../../../../operations/src';
import { html, type Html } from '../../../../pages/src';
import { messagesHref, receiverHref } from '../view/links';
import { deliveriesText, durationText } from '../view/text';
import { link, type View } from '../view/view';

/** An outage, with the outcome of its deliveries if that is known. */
export type ListedOutage = Outage & Pick<RecentOutage, 'outcome'>;

/**
 * Chooses the outages for the overview: those of the last hour, and older ones that explain failed deliveries or a
 * backlog. Those with the most failures come first.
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
  return [...lastHour, ...others.slice(0, maxRecentOutages)].toSorted((a, b) => b.failed - a.failed);
}

/** Renders the card with the outages of receivers. */
export const outagesView = (view: View, outages: readonly ListedOutage[]): Html | false =>
  outages.length > 0 &&
  html`<section class="card flush">
    <header><h2>Outages</h2></header>
    <ul class="rows">
      ${outages.map((outage) => outageLine(view, outage))}
    </ul>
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
function outageHref({ channel, lane, from, until, failed, outcome }: ListedOutage): string {
  if (failed === 0) return receiverHref({ channel, lane });
  // An outcome also counts the deliveries that were given up after the outage.
  const end = until && !outcome && { until };
  return messagesHref({ status: 'failed', channel, ...(lane !== null && { lane }), from, ...end });
}

/** Says whether the deliveries of an outage have arrived. */
function outcomeText({ failed, outcome }: ListedOutage): string {
  const cancelled = outcome?.cancelled ?? 0;
  const sentences = [
    failed > 0 && `${deliveriesText(failed)} failed.`,
    cancelled > 0 && `${deliveriesText(cancelled)} ${cancelled === 1 ? 'was' : 'were'} cancelled.`,
    outcome?.isWaiting && 'Some of its deliveries still wait.',
  ].filter(Boolean);
  if (sentences.length > 0) return sentences.join(' ');
  return outcome ? 'Everything has been delivered.' : 'No delivery was given up.';
}
