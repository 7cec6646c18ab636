import { card, heading, html, type Html, type HtmlValue, type Row, table } from '../../../pages/src';
import type { EndpointSummary, WebhookEndpoint } from '../../../webhooks/src';
import { causeLines, conditionBadge } from './condition';
import { breakableUrl, endpointLink, endpointNames } from './names';
import { emptyState, joined, type Page, paragraph, time, type View } from './view';

/** Builds the page that lists the tenant's endpoints. */
export function endpointsPage(
  view: View,
  { endpoints, limit, next }: { endpoints: readonly EndpointSummary[]; limit: number; next?: string | undefined },
): Page {
  const { t, root, canManage, canAdd, name } = view;
  const isFull = endpoints.length >= limit;
  const add = canAdd && !isFull && html`<a class="button key" href="${root}endpoints/new">${t('addEndpoint')}</a>`;
  const title = t('endpoints');
  if (endpoints.length === 0) {
    const first = emptyState(
      html`<h2>${t('noEndpointsTitle')}</h2>`,
      paragraph(t(canManage && !canAdd ? 'noEndpointsElsewhere' : 'noEndpoints', { name })),
      html`<div class="buttons">${add}<a class="button" href="${root}events">${t('seeEvents')}</a></div>`,
    );
    return { title, nav: 'endpoints', body: html`${heading({ title })}${first}` };
  }
  const names = endpointNames(endpoints);
  const list = table(
    t.plain('endpoints'),
    [
      { label: t.plain('endpoint'), kind: 'main' },
      { label: t.plain('state'), kind: 'status' },
      { label: t.plain('whichEvents') },
      { label: t.plain('successRate'), isLabelled: true },
      { label: t.plain('lastAttemptLabel'), kind: 'fit', isLabelled: true },
    ],
    endpoints.map((endpoint) => endpointRow(view, endpoint, names.get(endpoint.id))),
  );
  const details = [isFull ? t('limitReached', { count: limit }) : t('endpointsText', { name })];
  const more = next && html`<footer><a href="${root}endpoints?after=${next}">${t('nextPage')}</a></footer>`;
  const body = html`${heading({ title, details, actions: add })}
    <div class="endpoints">${card({ isFlush: true }, list, more)}</div>`;
  return { title, nav: 'endpoints', body };
}

function endpointRow(view: View, endpoint: EndpointSummary, name: string | undefined): Row {
  const { lastAttempt } = endpoint;
  return {
    cells: [
      html`${endpointLink(view, endpoint, name)}<small>${endpointUrl(view, endpoint)}</small>`,
      [conditionBadge(view, endpoint), causeLines(view, endpoint).map((line) => html`<small>${line}</small>`)],
      subscribedTypes(view, endpoint, 1),
      recentSuccessRate(view, endpoint),
      lastAttempt && time(view, lastAttempt.at),
    ],
  };
}

/** Renders an endpoint's success rate over its recent attempts, with their counts. */
function recentSuccessRate({ t, times }: View, { recent: { accepted, failed, capped } }: EndpointSummary): HtmlValue {
  if (accepted + failed === 0) return false;
  const attempts = joined([
    accepted > 0 && t('accepted', { count: accepted }),
    failed > 0 && t('failedCount', { count: failed }),
  ]);
  const counts = t(capped ? 'newestAttempts' : 'lastDay', { attempts });
  return html`${times.percent(accepted / (accepted + failed))}<small>${counts}</small>`;
}

/** Renders the URL of an endpoint, or a note that it can't be read. */
export const endpointUrl = ({ t }: View, { url }: WebhookEndpoint): Html =>
  url === undefined ? t('unreadableUrl') : html`<code>${breakableUrl(url)}</code>`;

/**
 * Lists the event types to which an endpoint subscribes.
 *
 * @param maxNamed how many types are named before "and N more". A single further type is named too
 */
export function subscribedTypes({ t }: View, { eventTypes }: EndpointSummary, maxNamed: number): Html {
  if (eventTypes === '*') return t('allEvents');
  const named = eventTypes.slice(0, eventTypes.length > maxNamed + 1 ? maxNamed : undefined);
  const others = eventTypes.length - named.length;
  return html`<bdi>${named.join(', ')}</bdi> ${others > 0 && t('moreTypes', { count: others })}`;
}
