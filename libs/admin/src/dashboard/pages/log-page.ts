import { card, heading, html, type Html, type Row, table } from '../../../../pages/src';
import {
  type AuditEvent,
  type AuditFilter,
  type AuditPage,
  type DeliverySummary,
  eventsText,
  isInstant,
  noPlace,
  type Receiver,
} from '../../../../operations/src';
import { messageHref, receiverHref, replayHref, withQuery } from '../view/links';
import { everyChannel, hasHandlers } from '../../../../queue/src';
import { emptyState, link, type PageContent, type View } from '../view/view';
import { bidiIsolated, deliveriesText } from '../view/text';
import { isActive, operationsView, operationProgressSentence, type ShownOperation } from './operation-view';
import { withEmailNamed } from './queued-emails';
import { withTickNamed } from './ticks';

/** The text of a log entry, by the type of its audit event. */
const auditEventTexts: Readonly<Record<string, string>> = {
  delivery_retried: 'Retried a delivery',
  delivery_cancelled: 'Cancelled a delivery',
  delivery_sent_now: 'Tried a delivery',
  deliveries_abandoned: 'Deleted old deliveries of a key',
  channel_paused: 'Paused',
  channel_resumed: 'Resumed',
  channel_deleted: 'Deleted the deliveries of',
};

/** The data of the page with the audit log. */
export interface LogFacts {
  readonly filter: AuditFilter;
  readonly page: AuditPage;
  /** The latest bulk operations. */
  readonly operations: readonly ShownOperation[];
  /** The deliveries that the page's entries are about. Those that clean-up has deleted are missing. */
  readonly deliveries: readonly DeliverySummary[];
  /** Returns the display name of a receiver. */
  readonly nameOf: (receiver: ReceiverKey) => string;
}

type ReceiverKey = Pick<Receiver, 'channel' | 'lane'>;

/** Returns the channel or receiver that an audit event is about, if any. */
export function auditedReceiver({ payload }: AuditEvent): ReceiverKey | undefined {
  const details = Object(payload) as Record<string, unknown>;
  const { channel, lane } = Object(details.conditions ?? details) as Record<string, unknown>;
  return typeof channel === 'string'
    ? { channel, lane: typeof lane === 'string' && lane !== '' ? lane : null }
    : undefined;
}

/** Renders the audit log, which shows who changed what. */
export function logPage(view: View, facts: LogFacts): PageContent {
  const { filter, page, operations } = facts;
  const { after, limit: _, ...conditions } = filter;
  const query = conditions as Record<string, string>;
  const columns = [{ label: 'Action', kind: 'main' }, { label: 'By' }, { label: 'Time', kind: 'fit' }] as const;
  return {
    title: 'Log',
    nav: 'log',
    refresh: operations.some(isActive) ? 1_000 : undefined,
    main: html`${heading({
      above: Object.keys(conditions).length > 0 && link(view, 'log', 'The whole log'),
      title: conditions.actor === undefined ? 'Log' : bidiIsolated(`What ${conditions.actor} changed`),
      details: ['Retries, replays, cancellations and pauses, newest first.'],
    })}
    ${operationsView(view, after === undefined ? operations.filter((each) => isActive(each) || each.canRestore) : [])}
    ${card(
      { isFlush: true },
      page.events.length === 0
        ? emptyState('No entries', 'When an operator retries, cancels or pauses, it is recorded here.')
        : table(
            'Log',
            columns,
            page.events.map((event) => logRow(view, event, facts)),
          ),
      (after !== undefined || page.next !== undefined) &&
        html`<footer>
          <div class="buttons">
            ${after !== undefined && html`<a class="button slim" href="${view.root}${withQuery('log', query)}">Newest</a>`}
            ${
              page.next !== undefined &&
              html`<a class="button slim" rel="next" href="${view.root}${withQuery('log', { ...query, after: page.next })}">Older</a>`
            }
          </div>
        </footer>`,
    )}`,
  };
}

/**
 * The text of a log entry, by the kind of its bulk operation. The entry is written when the operation begins. If that
 * was stopped, the row also shows its progress.
 */
const bulkOperationTexts: Readonly<Record<string, string>> = {
  retry: 'Began to retry',
  send: 'Began to send',
  cancel: 'Began to cancel',
  restore: 'Began to bring back',
};

/** Builds the table row for one entry of the audit log. */
function logRow(view: View, event: AuditEvent, { operations, deliveries, nameOf }: LogFacts): Row {
  const { id, actor, occurredAt, payload } = event;
  const stopped = operations.find((each) => each.id === id && each.status === 'stopped');
  const details = Object(payload) as Record<string, unknown>;
  const delivery = deliveries.find((each) => each.id === event.deliveryId);
  const place = auditedReceiver(event);
  const receiver = place && { ...place, name: nameOf(place) };
  return {
    cells: [
      html`${typeof details.operation === 'string' ? describeBulkEntry(view, details, receiver) : describeSingleEntry(view, event, receiver, delivery)}
      ${stopped && html`<small>${view.clock.sentence(operationProgressSentence(view, stopped))}</small>`}`,
      actor === null ? 'Clean-up' : link(view, withQuery('log', { actor }), actor),
      html`<span class="dim">${view.clock.age(occurredAt)}</span>`,
    ],
  };
}

/** Describes a bulk operation in the log, with a link to its conditions. By now, those may select other deliveries. */
function describeBulkEntry(
  view: View,
  { operation, deliveries, conditions }: Record<string, unknown>,
  receiver?: Receiver,
): Html {
  const query = Object.fromEntries(
    Object.entries(Object(conditions) as object).map(([name, value]) => [name, String(value)]),
  );
  const { status: _, state, ids, ...others } = query;
  const conditionTexts = Object.entries(others).map(([name, value]) => {
    if (isInstant(name)) return `${name} ${view.clock.text(new Date(value))}`;
    if (name === 'place' && value === noPlace) return 'error not thrown';
    return name === 'lane' ? (receiver?.name ?? value) : value;
  });
  const text = `${bulkOperationTexts[String(operation)]} ${deliveriesText(Number(deliveries))}`;
  return html`${text} <span class="dim">${bidiIsolated([state?.replaceAll(',', ' or '), ...conditionTexts].filter(Boolean).join(', '))}</span>
    <small>${link(view, withQuery('messages', ids === undefined ? others : { ids }), 'See what matches now')}</small>`;
}

/** Describes a log entry about a handler: a replay, its stop, or the end of a subscription. */
function describeHandlerEntry(view: View, type: string, details: Record<string, unknown>): Html {
  const name = String(details.handler);
  const events = eventsText(Number(details.events));
  if (type === 'handler_unsubscribed') {
    return link(view, 'processes', `Unsubscribed ${name}, and cancelled ${deliveriesText(Number(details.cancelled))}`);
  }
  const text =
    type === 'replay_stopped'
      ? `Stopped the replay for ${name} after ${events}`
      : `Began to replay ${events} for ${name}`;
  return html`${link(view, replayHref({ name, channel: String(details.channel) }), text)}
    ${details.again === true && html`<span class="dim">also those that it already got</span>`}`;
}

/** Names the handler or receiver of a delivery, and its subject or else its event. */
function describeDelivery(delivery: DeliverySummary): Html {
  const { handler, lane, receiverName, destination, subject, title } = withTickNamed(withEmailNamed(delivery));
  const owner = handler ? `of ${handler}` : `to ${lane === null ? destination : receiverName}`;
  const about = subject ?? title;
  return html`${bidiIsolated(owner)} ${about && html`<small><bdi>${about}</bdi></small>`}`;
}

/** Describes a log entry about a single delivery, handler, receiver or channel. */
function describeSingleEntry(
  view: View,
  { type, actor, deliveryId, payload }: AuditEvent,
  receiver?: Receiver,
  delivery?: DeliverySummary,
): Html {
  if (['events_replayed', 'replay_stopped', 'handler_unsubscribed'].includes(type)) {
    return describeHandlerEntry(view, type, Object(payload));
  }
  if (type === 'environment_set') return html`Set the tables to ${Object(payload).environment}`;
  if (type === 'schedule_run_now' || type === 'schedule_removed') {
    const { event, key } = payload as { event: string; key: string };
    return html`${type === 'schedule_removed' ? 'Removed' : 'Ran'} the schedule ${bidiIsolated(`${event} ${key}`)}`;
  }
  if (type === 'handler_run_now') return link(view, messageHref(deliveryId!), `Ran ${Object(payload).handler} now`);
  // A customer can cancel a message only by skipping it.
  const actionText =
    type === 'delivery_cancelled' && actor === 'tenant' ? 'Skipped a delivery' : (auditEventTexts[type] ?? type);
  if (deliveryId) {
    const owner = receiver && `of ${hasHandlers(receiver.channel) ? 'a handler' : receiver.channel}`;
    const what = delivery ? describeDelivery(delivery) : html`<span class="dim">${owner}</span>`;
    return html`${link(view, messageHref(deliveryId), actionText)} ${what}`;
  }
  if (!receiver) return html`${actionText}`;
  if (receiver.channel === everyChannel) return html`${actionText} everything`;
  return link(view, receiverHref(receiver), bidiIsolated(`${actionText} ${receiver.name}`));
}
