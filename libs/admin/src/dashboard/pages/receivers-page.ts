import { card, heading, html, tabs } from '../../../../pages/src';
import type { ReceiverHealth, Situation } from '../../../../operations/src';
import { hasHandlers } from '../../../../queue/src';
import { handlersPath, withQuery } from '../view/links';
import { emptyState, link, livePart, type PageContent, type View } from '../view/view';
import { numberText } from '../view/text';
import { receiverTable } from './receiver-table';

/** The data of the page "Receivers". */
export interface ReceiversFacts {
  readonly channel: string | undefined;
  /** Whether the list is limited to failing receivers. */
  readonly isFailing: boolean;
  readonly limit: number;
  readonly receivers: readonly ReceiverHealth[];
  readonly situation: Situation;
}

/** The largest `limit` that `DeliveryOperations.receivers` accepts. */
export const maxListedReceivers = 1_000;

/** Explains why the dashboard of the command shows and finds some receivers only by their ids. */
export const unnamedReceiversNote =
  'This dashboard doesn’t have the application’s code, so it shows and finds the receivers of its own channels only by id.';

/** Renders the page that lists all receivers, or those that fail. */
export function receiversPage(
  view: View,
  { channel, isFailing, limit, receivers: all, situation }: ReceiversFacts,
): PageContent {
  const isCut = all.length >= limit;
  const receivers = all.filter((each) => !hasHandlers(each.channel));
  const adjective = receivers.some(({ cause }) => cause === 'disabled') ? 'failing or disabled ' : 'failing ';
  const noun = `${isFailing ? adjective : ''}${receivers.length === 1 ? 'receiver' : 'receivers'}`;
  const count = receivers.length === 0 ? 'No' : `${isCut ? 'At least ' : ''}${numberText(receivers.length)}`;
  const title = `${isCut && !isFailing ? 'Receivers' : `${count} ${noun}`}${channel === undefined ? '' : ` of ${channel}`}`;
  const href = (failing: boolean, more: Readonly<Record<string, string>> = {}): string =>
    view.root +
    withQuery('receivers', { ...(channel !== undefined && { channel }), ...(failing && { failing: 'true' }), ...more });
  const emptyList = isFailing
    ? emptyState(
        'No receiver is failing',
        'A receiver is listed here from its first failure until a delivery succeeds again.',
      )
    : emptyState('No receivers yet', 'A receiver is listed within a minute of its first attempt.');
  const list = [
    receivers.length > 0 ? receiverTable(view, receivers, situation) : emptyList,
    isCut &&
      html`<footer>
        <span>These are the first ${numberText(limit)}. Search for a customer to find its receivers.</span>
        ${limit < maxListedReceivers && html`<a class="button slim" href="${href(isFailing, { limit: String(maxListedReceivers) })}">Show up to ${numberText(maxListedReceivers)}</a>`}
      </footer>`,
  ];
  const choices = [false, true].map((failing) => ({
    label: failing ? 'Failing' : 'All',
    href: href(failing),
    isCurrent: failing === isFailing,
  }));
  return {
    title,
    nav: 'receivers',
    refresh: limit < maxListedReceivers ? 5_000 : undefined,
    main: html`${heading({
      title,
      details: [
        isFailing
          ? 'Those with a warning come first, then the newest outages.'
          : 'Those with a warning come first, then the newest outages, then the latest attempts.',
        view.isCommand && receivers.some(({ name, lane }) => name === lane) && unnamedReceiversNote,
        receivers.length < all.length && html`Handlers have ${link(view, handlersPath, 'their own page')}.`,
      ],
      isLive: true,
    })}
    ${livePart('receivers', card({ isFlush: true }, html`<div class="toolbar">${tabs('State', choices)}</div>`, list))}`,
  };
}
