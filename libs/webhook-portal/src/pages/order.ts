import { card, html, type Html, type HtmlValue, table } from '../../../pages/src';
import type { WebhookEndpoint, MessageAtEndpoint, MessageSummary, WebhookPage } from '../../../webhooks/src';
import { stateBadge } from './attempts';
import { messageLink } from './names';
import { form, isolatedText, hiddenField, type View } from './view';

/** The maximum number of blocking messages that the page of an endpoint lists. */
const maxBlockingRows = 5;

/** Renders the card with the messages for which others wait at an ordered endpoint. */
export function blockingCard(view: View, endpoint: WebhookEndpoint, page: WebhookPage<MessageSummary>): HtmlValue {
  const { t, root, canManage } = view;
  if (page.items.length === 0) return false;
  const rows = page.items.slice(0, maxBlockingRows).map((message) => {
    const atEndpoint = message.endpoints.find(({ endpointId }) => endpointId === endpoint.id)!;
    const actions = html`<div class="buttons">${messageActions(view, message.id, atEndpoint, endpoint)}</div>`;
    return {
      cells: [
        messageLink(view, message.id, message.type),
        stateBadge(view, atEndpoint),
        blockingText(view, message, atEndpoint),
        actions,
      ],
    };
  });
  const all = html`<a href="${root}messages?endpoint=${endpoint.id}&state=blocking">${t('showAll')}</a>`;
  return card(
    { title: t('blockingTitle'), beside: (page.items.length > maxBlockingRows || page.next) && all, isFlush: true },
    table(
      t.plain('blockingTitle'),
      [
        { label: t.plain('type'), kind: 'main' },
        { label: t.plain('state'), kind: 'status' },
        { label: t.plain('details') },
        { label: t.plain('actions'), kind: 'control' },
      ],
      rows,
    ),
    canManage && html`<p class="hint">${t('skipHint')}</p>`,
  );
}

/** Says how many messages wait for this one at an ordered endpoint, or for which message this one waits. */
export function blockingText(
  view: View,
  { subject = '' }: MessageSummary,
  { blocks, waitsFor }: MessageAtEndpoint,
): HtmlValue {
  if (waitsFor !== undefined) return view.t('waitsFor', { message: messageLink(view, waitsFor) });
  return blocks !== undefined && view.t('blocks', { count: blocks, subject: isolatedText(subject) });
}

/**
 * Renders the buttons of a message at an endpoint: Resend, and Skip if the message blocks others.
 *
 * @param fields further fields for the form of Resend
 */
export function messageActions(
  view: View,
  id: string,
  { endpointId, state, blocks, waitsFor }: MessageAtEndpoint,
  { status }: WebhookEndpoint,
  fields?: Html,
): HtmlValue {
  const { t, canManage } = view;
  if (!canManage || waitsFor !== undefined) return false;
  const action = (name: string, label: Html, more?: Html): Html =>
    form(
      view,
      `messages/${id}/${name}`,
      html`${hiddenField('endpoint', endpointId)}${hiddenField('state', state)}${more}<button class="slim">${label}</button>`,
    );
  const label = state === 'waiting' && blocks === undefined ? t('sendNow') : t('resend');
  return [
    status === 'enabled' && action('resend', label, fields),
    blocks !== undefined && action('skip', t('skipMessage')),
  ];
}
