import { card, heading, html, type Html, type HtmlValue } from '../../../pages/src';
import type { WebhookEndpoint, Recovery, TenantWebhooks } from '../../../webhooks/src';
import { enableNotice } from './condition';
import { selectField } from './field';
import { type FilterErrors, spanFields, type SpanInput } from './message-filter';
import { messageTable, pageLinks } from './messages-page';
import { endpointLink, messageLink } from './names';
import { missedText, recoveryNotice } from './recovery';
import {
  emptyState,
  form,
  hiddenField,
  joined,
  live,
  liveStatus,
  notice,
  type Page,
  paragraph,
  querySuffix,
  type View,
} from './view';

/** The values of the fields that select among an endpoint's missed messages. Empty ones don't filter. */
export interface MissedInput extends SpanInput {
  readonly state: string;
}

/** The number of missed messages that match the fields, and a page of them. */
type MissedList = Awaited<ReturnType<TenantWebhooks['forPortal']['missed']>>;

/** The data that the page with an endpoint's missed messages shows. */
export interface MissedView {
  readonly endpoint: WebhookEndpoint;
  readonly input: MissedInput;
  readonly errors: FilterErrors;
  /** Undefined if a field is invalid. */
  readonly missed: MissedList | undefined;
  /** Whether the list is a later page, so that newer messages exist. */
  readonly isOlder: boolean;
  /** The recovery that is sending now, if any. */
  readonly running: Recovery | undefined;
  /** Whether the visitor has changed a field, and then pressed the button that sends. */
  readonly hasChanged: boolean;
}

/** Builds the page that lists an endpoint's missed messages, with the button that sends exactly those. */
export function missedPage(view: View, data: MissedView): Page {
  const { t } = view;
  const { endpoint, missed, running, hasChanged } = data;
  const notices = liveStatus(
    'notices',
    endpoint.status === 'disabled' && enableNotice(view, endpoint),
    hasChanged && notice({ tone: 'warn', title: t('selectionChanged') }),
    recoveryNotice(view, endpoint, running),
  );
  const body = html`${heading({ above: endpointLink(view, endpoint), title: t('missedTitle') })}${notices}
  ${card({}, selectionForm(view, data))}${live('messages', missed && missedList(view, data, missed))}`;
  const isWaiting = running !== undefined;
  return { title: t('missedTitle'), nav: 'endpoints', body, isWaiting, status: missed ? 200 : 400 };
}

/** Renders the fields and both buttons as one form, so that the button that sends gets what was just typed. */
function selectionForm(view: View, data: MissedView): Html {
  const { t, root, canManage } = view;
  const { endpoint, input, errors } = data;
  const states = [
    ['', t('any')],
    ['waiting', t('waitingState')],
    ['failed', t('failedState')],
  ] as const;
  const fields = html`<div class="filter">
      ${spanFields(view, input, errors)}
      ${selectField({ name: 'state', label: t('state'), error: errors.state }, [...states], input.state)}
      <div class="buttons"><button name="show" value="1">${t('showSelection')}</button></div>
    </div>
    <p class="hint">${t('createdSpanHint')}</p>
    ${live('selection', sendSection(view, data))}`;
  const path = `endpoints/${endpoint.id}`;
  return canManage
    ? form(view, `${path}/recover`, fields)
    : html`<form action="${root}${path}/missed">${fields}</form>`;
}

/** Renders the size of the list, and the buttons that send and export it. Hidden fields say which list that is. */
function sendSection(view: View, { endpoint, input, missed, running }: MissedView): HtmlValue {
  const { t, root, canManage } = view;
  if (!missed || missed.waiting + missed.failed === 0) return false;
  const { waiting, failed, capped, asOf } = missed;
  const label = capped ? t('sendAllMissed') : t(failed > 0 ? 'sendMissed' : 'sendWaiting', { count: waiting + failed });
  const listed = querySuffix(input);
  const send = html`${hiddenField('listed', listed)}${hiddenField('asOf', asOf.toISOString())}
    <button class="key">${label}</button>`;
  const canSend = canManage && endpoint.status === 'enabled' && !running;
  const notes = [capped && t('listedPartly'), listed !== '' && t('othersStillWait')];
  return html`<p><b>${missedText(view, missed)}</b> ${joined(notes, ' ')}</p>
    ${blockersNotice(view, missed)}
    <div class="buttons">
      ${canSend && send}
      <a class="button" href="${root}endpoints/${endpoint.id}/missed.csv${listed}">${t('exportCsv')}</a>
    </div>`;
}

/** Names the earlier messages that are not in the list, and for which some of its messages wait. */
function blockersNotice(view: View, { blocked, blockers }: MissedList): HtmlValue {
  if (blocked === 0) return false;
  const messages = joined(blockers.map((id) => messageLink(view, id)));
  const title = view.t('blockedByUnlisted', { count: blocked, messages });
  return notice({ tone: 'warn', title }, view.canManage && paragraph(view.t('blockedByUnlistedAdvice')));
}

function missedList(view: View, { endpoint, input, isOlder }: MissedView, missed: MissedList): Html {
  const links = pageLinks(view, `endpoints/${endpoint.id}/missed`, input, missed, isOlder);
  if (missed.items.length > 0) return messageTable(view, missed.items, new Map(), links);
  const isFiltered = isOlder || Object.values(input).some(Boolean);
  return emptyState(paragraph(view.t(isFiltered ? 'noneFound' : 'nothingMissed')), links.map(paragraph));
}
