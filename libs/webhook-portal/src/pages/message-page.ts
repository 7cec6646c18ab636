import { bodyView, card, facts, heading, html, type Html } from '../../../pages/src';
import type { WebhookEndpoint, MessageDetail, WebhookAttempt } from '../../../webhooks/src';
import { messageAttempts, stateBadge } from './attempts';
import { enableNotice } from './condition';
import { endpointUrl } from './endpoints-page';
import { endpointLink, messageLink, endpointNames } from './names';
import { messageActions, blockingText } from './order';
import {
  code,
  isolatedText,
  hiddenField,
  joined,
  live,
  liveStatus,
  notice,
  type Page,
  paragraph,
  time,
  type View,
} from './view';

/** The data that the page of one message shows. */
export interface MessageView {
  readonly message: MessageDetail;
  /** The tenant's endpoints. Removed ones are missing, although the message may name them. */
  readonly endpoints: readonly WebhookEndpoint[];
  /** The endpoint in whose format the message has its body. */
  readonly bodyEndpointId: string | undefined;
  /** Whether the message was just sent again, and that attempt has not ended. */
  readonly isPending: boolean;
  /** Whether the message was just sent again, and the endpoint's filter refused it. */
  readonly isResendFiltered: boolean;
}

/** When the newest manual attempt began, in ms since 1970; 0 without one. */
export const lastManualAttemptAt = (attempts: readonly WebhookAttempt[]): number =>
  attempts.find(({ manual }) => manual)?.at.getTime() ?? 0;

/** Builds the page that shows what happened to a message at each endpoint. */
export function messagePage(view: View, data: MessageView): Page {
  const { message, endpoints, isPending, isResendFiltered } = data;
  const { t, root } = view;
  const { id, type, subject, key, createdAt } = message;
  const names = endpointNames(endpoints);
  const cards = message.endpoints.flatMap((atEndpoint) => {
    const endpoint = endpoints.find((candidate) => candidate.id === atEndpoint.endpointId);
    return endpoint ? [endpointCard(view, message, atEndpoint, endpoint, names.get(endpoint.id))] : [];
  });
  const removedTexts = (['acceptedByRemoved', 'notSentToRemoved'] as const).flatMap((name) =>
    message[name] ? t(name, { count: message[name].length }) : [],
  );
  const removedText = removedTexts.length > 0 ? joined(removedTexts, ' ') : cards.length === 0 && t('endpointsRemoved');
  const about = facts([
    [t('messageId'), code(id)],
    [
      t('subject'),
      subject !== undefined &&
        html`<a href="${root}messages?search=${encodeURIComponent(subject)}">${isolatedText(subject)}</a>`,
    ],
    [t('key'), key !== undefined && code(key)],
    [t('created'), time(view, createdAt, 'exact')],
  ]);
  const body = html`${heading({
    above: html`<a href="${root}messages">${t('messages')}</a>`,
    title: [isolatedText(type), subject !== undefined && html` <span class="dim">${isolatedText(subject)}</span>`],
  })}
    ${liveStatus('notices', isPending && notice({ tone: 'info', title: t('resendPending') }), isResendFiltered && notice({ tone: 'warn', title: t('filteredAgain') }))}
    ${live('endpoints', cards, removedText && notice({ tone: 'plain', title: removedText }))}
    <div class="columns">
      ${card({ title: t('details') }, about)}
      ${contentCard(view, data, names)}
    </div>`;
  return { title: type, nav: 'messages', body, isWaiting: isPending };
}

/**
 * Renders the card with a message's body. If its endpoints may get different bodies, the card says whose it shows, and
 * links to the others.
 */
function contentCard(
  view: View,
  { message, endpoints, bodyEndpointId }: MessageView,
  names: ReadonlyMap<string, string>,
): Html {
  const { t } = view;
  const isFiltered = message.endpoints.some(({ endpointId, filtered }) => endpointId === bodyEndpointId && filtered);
  const raw = t(isFiltered ? 'rawUnsent' : 'raw');
  const texts = { label: t('content'), raw, copy: t('copy'), copied: t('copied'), download: t('download') };
  const nameOf = ({ id }: WebhookEndpoint): string => names.get(id) ?? id;
  const current = endpoints.find(({ id }) => id === bodyEndpointId);
  const others = endpoints.filter(
    (candidate) => candidate !== current && message.endpoints.some(({ endpointId }) => endpointId === candidate.id),
  );
  const mayDiffer = others.length > 0 && [current, ...others].some((candidate) => candidate?.format !== undefined);
  const links = joined(others.map((candidate) => messageLink(view, message.id, nameOf(candidate), candidate.id)));
  const choice =
    mayDiffer &&
    current &&
    html`<p class="dim">${t('contentFor', { endpoint: isolatedText(nameOf(current)) })} ${t('contentForOthers', { endpoints: links })}</p>`;
  const missing = current?.format === undefined ? 'unreadable' : 'contentUnavailable';
  const content = message.body === undefined ? paragraph(t(missing)) : bodyView(Buffer.from(message.body), texts);
  return card({ title: t('content') }, choice ? html`<div class="stack">${choice}${content}</div>` : content);
}

/** Renders the card with the state, the attempts and the actions of a message at one endpoint. */
function endpointCard(
  view: View,
  message: MessageDetail,
  atEndpoint: MessageDetail['endpoints'][number],
  endpoint: WebhookEndpoint,
  name: string | undefined,
): Html {
  const { t, canManage } = view;
  const { attempts, nextAttemptAt, blocks, filtered, unsubscribed } = atEndpoint;
  const actions = messageActions(
    view,
    message.id,
    atEndpoint,
    endpoint,
    hiddenField('after', lastManualAttemptAt(attempts)),
  );
  const next = nextAttemptAt && t('nextAttempt', { at: time(view, nextAttemptAt, 'exact') });
  const order = blockingText(view, message, atEndpoint);
  return html`<section class="card flush">
    <header>
      <div>
        <h2>${endpointLink(view, endpoint, name)} ${stateBadge(view, atEndpoint)}</h2>
        <span class="hint">${joined([endpointUrl(view, endpoint), next], ' · ')}</span>
      </div>
      <div class="buttons">${actions}</div>
    </header>
    ${order && html`<p>${order} ${canManage && blocks !== undefined && html`<span class="dim">${t('skipHint')}</span>`}</p>`}
    ${filtered && canManage && paragraph(t('filteredText'))}${unsubscribed && paragraph(t('unsubscribedText'))}
    ${endpoint.status === 'disabled' && enableNotice(view, endpoint, message.id)}
    ${attempts.length > 0 && messageAttempts(view, endpoint, attempts)}
  </section>`;
}
