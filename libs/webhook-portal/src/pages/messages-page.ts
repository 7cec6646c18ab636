import { badge, card, heading, html, type Html, type HtmlValue, type Row, table, type Tone } from '../../../pages/src';
import type { MessageSummary, WebhookPage } from '../../../webhooks/src';
import { stateBadge } from './attempts';
import { filterForm, type FilterForm } from './message-filter';
import { endpointName, messageLink } from './names';
import { blockingText } from './order';
import { code, emptyState, isolatedText, notice, type Page, paragraph, querySuffix, time, type View } from './view';

/** The data that the page with the list of messages shows. */
export interface MessagesView extends FilterForm {
  /** The matching messages. Undefined if the filter is invalid. */
  readonly messages: WebhookPage<MessageSummary> | undefined;
  /** Whether the list is a later page, so that newer messages exist. */
  readonly isOlder: boolean;
  /** Warnings of unknown query parameters, which have no effect. */
  readonly warnings: readonly HtmlValue[];
  /** An event type, a subject or a key that is similar to what was asked for. */
  readonly similar: string | undefined;
}

export function messagesPage(view: View, data: MessagesView): Page {
  const { t } = view;
  const { messages, input, warnings } = data;
  const isFiltered = Object.values(input).some(Boolean);
  const hasMessages = messages !== undefined && (messages.items.length > 0 || messages.next !== undefined);
  const list = messages && messageList(view, data, messages, isFiltered);
  const body = html`${heading({ title: t('messages') })}${warnings.map((title) => notice({ tone: 'warn', title }))}
  ${(isFiltered || hasMessages) && filterForm(view, data)}${list}`;
  return { title: t('messages'), nav: 'messages', hasSearch: true, body, status: messages ? 200 : 400 };
}

/** Renders the table of messages with its paging links, or says that no message was found. */
function messageList(view: View, data: MessagesView, page: WebhookPage<MessageSummary>, isFiltered: boolean): Html {
  const { t, root } = view;
  const { input, names, isOlder, similar } = data;
  const links = pageLinks(view, 'messages', input, page, isOlder);
  if (page.items.length > 0) return messageTable(view, page.items, names, links);
  if (!isFiltered && !isOlder) return emptyState(paragraph(t('noMessages')));
  const name = similar && html`<a href="${root}messages${querySuffix({ search: similar })}">${code(similar)}</a>`;
  return emptyState(
    html`<h2>${t(page.next || isOlder ? 'noneSoFar' : 'noneFound')}</h2>`,
    paragraph(name && t('didYouMean', { name })),
    paragraph(input.search !== '' && t('searchAdvice')),
    links.map(paragraph),
  );
}

/**
 * Returns the links to the newest and to the next page of a list of messages, where those exist.
 *
 * @param input the values of the list's filter
 */
export function pageLinks(
  { t, root }: View,
  path: string,
  input: object,
  { items, next }: WebhookPage<MessageSummary>,
  isOlder: boolean,
): HtmlValue[] {
  const older = t(items.length > 0 ? 'older' : 'lookFurther');
  return [
    isOlder && html`<a href="${root}${path}${querySuffix(input)}">${t('newest')}</a>`,
    next && html`<a href="${root}${path}${querySuffix({ ...input, before: next })}">${older}</a>`,
  ];
}

/**
 * Renders a table of messages with the links to its other pages.
 *
 * @param names the display names of the endpoints, by id
 */
export function messageTable(
  view: View,
  messages: readonly MessageSummary[],
  names: ReadonlyMap<string, string>,
  links: readonly HtmlValue[],
): Html {
  const { t } = view;
  const rows = table(
    t.plain('messages'),
    [
      { label: t.plain('type'), kind: 'main' },
      { label: t.plain('subject'), kind: 'status' },
      { label: t.plain('state') },
      { label: t.plain('created'), kind: 'fit' },
    ],
    messages.map((message) => messageRow(view, message, names)),
  );
  const footer = links.some(Boolean) && html`<footer>${links}</footer>`;
  return html`<div class="messages">${card({ isFlush: true }, rows, footer)}</div>`;
}

function messageRow(view: View, message: MessageSummary, names: ReadonlyMap<string, string>): Row {
  const { id, type, subject, createdAt, endpoints, acceptedByRemoved, notSentToRemoved } = message;
  const results = endpoints.map((atEndpoint) => {
    // With a single endpoint, its name would be the same in each row.
    const name = names.size > 1 && names.get(atEndpoint.endpointId);
    const order =
      (atEndpoint.blocks ?? atEndpoint.waitsFor) !== undefined &&
      html`<small>${blockingText(view, message, atEndpoint)}</small>`;
    return html`<li>${stateBadge(view, atEndpoint)} ${name && endpointName(name)} ${order}</li>`;
  });
  const removedResult = (tone: Tone, state: Html): Html =>
    html`<li>${badge(tone, state)} ${view.t('endpointRemoved')}</li>`;
  if (acceptedByRemoved) results.push(removedResult('good', view.t('acceptedState')));
  if (notSentToRemoved) results.push(removedResult('plain', view.t('notSentState')));
  return {
    cells: [
      html`${messageLink(view, id, type)}<small>${code(id)}</small>`,
      subject !== undefined && isolatedText(subject),
      results.length > 0 ? html`<ul class="results">${results}</ul>` : badge('plain', view.t('endpointRemoved')),
      time(view, createdAt, 'exact'),
    ],
  };
}
