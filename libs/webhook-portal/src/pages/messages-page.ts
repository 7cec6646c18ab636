import { badge, card, heading, html, type Html, type HtmlValue, type Row, table } from '../../../pages/src';
import type { MessageSummary, WebhookPage } from '../../../webhooks/src';
import { stateBadge } from './attempts';
import { filterForm, type FilterForm } from './message-filter';
import { endpointName, messageLink } from './names';
import { blockingText } from './order';
import { code, emptyState, isolatedText, notice, type Page, paragraph, time, type View } from './view';

/** The data that the page with the list of messages shows. */
export interface MessagesView extends FilterForm {
  /** The matching messages. Undefined if the filter is invalid. */
  readonly messages: WebhookPage<MessageSummary> | undefined;
  /** Whether the list is a later page, so that newer messages exist. */
  readonly isOlder: boolean;
  /** Warnings of unknown query parameters, which have no effect. */
  readonly warnings: readonly HtmlValue[];
  /** A known event type that is similar to what was asked for. */
  readonly similar: string | undefined;
}

export function messagesPage(view: View, data: MessagesView): Page {
  const { t, root } = view;
  const { messages, input, warnings } = data;
  const query = new URLSearchParams(Object.entries(input).filter(([, value]) => value));
  const hasMessages = messages !== undefined && (messages.items.length > 0 || messages.next !== undefined);
  const csv = html`<a class="button" href="${root}messages.csv${querySuffix(query)}" download>${t('exportCsv')}</a>`;
  const body = html`${heading({ title: t('messages'), actions: hasMessages && csv })}
  ${warnings.map((title) => notice({ tone: 'warn', title }))}
  ${(query.size > 0 || hasMessages) && filterForm(view, data)}${messages && messageList(view, data, messages, query)}`;
  return { title: t('messages'), nav: 'messages', hasSearch: true, body, status: messages ? 200 : 400 };
}

/** Writes a query with its leading question mark, or an empty text if it has no parameters. */
const querySuffix = (query: URLSearchParams): string => (query.size > 0 ? `?${query.toString()}` : '');

/** Renders the table of messages with its paging links, or says that no message was found. */
function messageList(
  view: View,
  data: MessagesView,
  { items, next }: WebhookPage<MessageSummary>,
  query: URLSearchParams,
): Html {
  const { t, root } = view;
  const { input, names, isOlder, similar } = data;
  const olderUrl = next && `${root}messages${querySuffix(new URLSearchParams([...query, ['before', next]]))}`;
  const links = [
    isOlder && html`<a href="${root}messages${querySuffix(query)}">${t('newest')}</a>`,
    olderUrl && html`<a href="${olderUrl}">${items.length > 0 ? t('older') : t('lookFurther')}</a>`,
  ];
  if (items.length === 0) {
    if (query.size === 0 && !isOlder) return emptyState(paragraph(t('noMessages')));
    const suggestion = similar && html`<a href="${root}messages?type=${similar}">${code(similar)}</a>`;
    return emptyState(
      html`<h2>${t(next || isOlder ? 'noneSoFar' : 'noneFound')}</h2>`,
      paragraph(suggestion ? t('didYouMean', { name: suggestion }) : input.search !== '' && t('searchAdvice')),
      links.map(paragraph),
    );
  }
  const rows = table(
    t.plain('messages'),
    [
      { label: t.plain('type'), kind: 'main' },
      { label: t.plain('subject'), kind: 'status' },
      { label: t.plain('state') },
      { label: t.plain('created'), kind: 'fit' },
    ],
    items.map((message) => messageRow(view, message, names)),
  );
  const footer = links.some(Boolean) && html`<footer>${links}</footer>`;
  return html`<div class="messages">${card({ isFlush: true }, rows, footer)}</div>`;
}

function messageRow(view: View, message: MessageSummary, names: ReadonlyMap<string, string>): Row {
  const { id, type, subject, createdAt, endpoints } = message;
  const results = endpoints.map((atEndpoint) => {
    // With a single endpoint, its name would be the same in each row.
    const name = names.size > 1 && names.get(atEndpoint.endpointId);
    const order =
      (atEndpoint.blocks ?? atEndpoint.waitsFor) !== undefined &&
      html`<small>${blockingText(view, message, atEndpoint)}</small>`;
    return html`<li>${stateBadge(view, atEndpoint)} ${name && endpointName(name)} ${order}</li>`;
  });
  return {
    cells: [
      html`${messageLink(view, id, type)}<small>${code(id)}</small>`,
      subject !== undefined && isolatedText(subject),
      results.length > 0 ? html`<ul class="results">${results}</ul>` : badge('plain', view.t('endpointRemoved')),
      time(view, createdAt, 'exact'),
    ],
  };
}
