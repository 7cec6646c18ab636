import { badge, type Column, html, type Html, type HtmlValue, table } from '../../../../pages/src';
import {
  type DeliveryRow,
  handlerOf,
  type MessageDelivery,
  type MessageView,
  type Receiver,
} from '../../../../operations/src';
import { handlerHref, messageHref, receiverHref } from '../view/links';
import { link, type View } from '../view/view';
import { durationText, isolated, spanText } from '../view/words';
import { type Hindrances, type State, stateOf } from './message-words';
import { isTick, withTickNamed } from './ticks';

/** A delivery in a table, from a list or from a search. */
export interface MessageRow {
  readonly id: string;
  /** False if clean-up has deleted the delivery. */
  readonly hasPage: boolean;
  /** The event type, if it is known. Otherwise the destination or the id. */
  readonly title: string;
  readonly subject: string | null;
  readonly customer: string | null;
  readonly receiver: Receiver;
  readonly destination: string | null;
  readonly state: State;
  readonly at: Date;
  /** Only in lists. */
  readonly progress?: Pick<
    DeliveryRow,
    'status' | 'state' | 'attempts' | 'dueAt' | 'startedAt' | 'durationMs' | 'process' | 'preview' | 'priority'
  >;
}

export function rowOf(delivery: DeliveryRow, hindrances: Hindrances): MessageRow {
  const { id, title, subject = null, customer = null, receiverName, destination, channel, lane } = delivery;
  return {
    id,
    hasPage: true,
    title: title ?? destination,
    subject,
    customer,
    receiver: { channel, lane, name: receiverName ?? lane ?? channel },
    destination,
    state: stateOf({ ...delivery, nextAttemptAt: null }, hindrances),
    at: delivery.settledAt ?? delivery.createdAt,
    progress: delivery,
  };
}

/** A row for each receiver of a message. Only the last delivery to a receiver says whether it has the message. */
export const rowsOf = (
  { id, title, subject, customer, createdAt, deliveries }: MessageView,
  hindrances: Hindrances,
): MessageRow[] =>
  deliveries
    .filter(({ isLatest }) => isLatest)
    .map((delivery: MessageDelivery) => ({
      id: delivery.id,
      hasPage: !delivery.isDeleted,
      title: title ?? id,
      subject,
      customer,
      receiver: delivery.receiver,
      destination: delivery.destination,
      state: stateOf(delivery, hindrances),
      at: delivery.settledAt ?? createdAt,
    }));

export const stateView = (view: View, { tone, label, detail, newer }: State): Html =>
  html`${badge(tone, label)} ${detail.length > 0 && html`<span class="detail">${view.clock.sentence(detail)}${newer !== undefined && link(view, messageHref(newer), 'a newer delivery')}</span>`}`;

interface TableOptions {
  /** Adds checkboxes for the form with the id `chosen`. */
  readonly canSelect?: boolean;
  /** Leaves out what is the same in all rows of a receiver. */
  readonly isOfOneReceiver?: boolean;
  readonly showsProcess?: boolean;
}

export function messageTable(view: View, given: readonly MessageRow[], options: TableOptions = {}): Html {
  const { canSelect = false, isOfOneReceiver = false, showsProcess = false } = options;
  const rows = given.map(withTickNamed);
  const nameless = new Set(given.filter(lacksSubject).map(({ id }) => id));
  const has = (name: 'subject' | 'customer'): boolean => rows.some((row) => row[name] !== null);
  const all: readonly [boolean, Column, (row: MessageRow) => HtmlValue][] = [
    [canSelect, { label: 'Select', kind: 'control' }, checkbox],
    [true, { label: 'Delivery', kind: 'main' }, (row) => [titleOf(view, row), nameless.has(row.id) && marksOf(row)]],
    [has('subject'), { label: 'Subject' }, ({ subject }) => clipped(subject)],
    [has('customer') && !isOfOneReceiver, { label: 'Customer' }, ({ customer }) => clipped(customer)],
    [
      !isOfOneReceiver || rows.some(needsDestination),
      { label: rows.every(handlerIn) ? 'Handler' : 'Receiver' },
      (row) => receiverOf(view, row),
    ],
    [
      true,
      { label: 'Status', kind: 'status' },
      ({ id, state }) => html`<span data-live="state-${id}">${stateView(view, state)}</span>`,
    ],
    [rows.some(priorityOf), { label: 'Priority', kind: 'number' }, priorityOf],
    [rows.some(hasStruggled), { label: 'Attempts', kind: 'number' }, ({ progress }) => progress?.attempts || false],
    [showsProcess && rows.some(processOf), { label: 'Process' }, processOf],
    [rows.some(tookOf), { label: 'Took', kind: 'number' }, tookOf],
    [
      true,
      { label: 'Time', kind: 'fit' },
      (row) => html`<span class="dim" data-live="time-${row.id}">${timeOf(view, row)}</span>`,
    ],
  ];
  const shown = all.filter(([isShown]) => isShown);
  return table(
    'Deliveries',
    shown.map(([, column]) => column),
    rows.map((row) => ({
      cells: shown.map(([, , cell]) => cell(row)),
      ...(row.hasPage && { attributes: html`data-row="${row.id}"` }),
    })),
  );
}

const lacksSubject = (row: MessageRow): boolean => row.subject === null && row.progress !== undefined && !isTick(row);

/** Ids begin with their time, so their end tells them apart. */
const shortId = (id: string): string => `…${id.slice(-8)}`;

const marksOf = ({ id, progress }: MessageRow): Html =>
  html` <small class="marks"><code title="${id}">${shortId(id)}</code> ${progress?.preview && html`<bdi>${progress.preview}</bdi>`}</small>`;

const hasStruggled = ({ progress }: MessageRow): boolean =>
  progress !== undefined && (progress.attempts > 1 || progress.status === 'failed');

/** For a table with several failed jobs that only their ids and payloads tell apart. */
export const subjectHint = (rows: readonly MessageRow[]): HtmlValue =>
  rows.filter((row) => lacksSubject(row) && hasStruggled(row) && handlerIn(row) !== undefined).length > 1 &&
  html`<footer><span>To see and search what these jobs are about, give their event a <code>subject</code>.</span></footer>`;

const handlerIn = ({ receiver: { channel }, destination }: MessageRow): string | undefined =>
  handlerOf({ channel, destination });

const processOf = ({ progress }: MessageRow): HtmlValue =>
  progress?.process && html`<span class="own-line">${progress.process}</span>`;

/** It only matters until the delivery has ended. */
const priorityOf = ({ progress }: MessageRow): number | false =>
  progress?.status === 'pending' && (progress.priority ?? false);

const tookOf = ({ progress }: MessageRow): string | false =>
  typeof progress?.durationMs === 'number' && durationText(progress.durationMs);

/** The time that matters in the row's state. */
function timeOf({ clock }: View, { at, progress, state: { newer } }: MessageRow): HtmlValue {
  if (!progress?.state) return clock.time(at);
  if (newer !== undefined) return 'will not run';
  const { state, dueAt, startedAt } = progress;
  // Processes of 1.1.0 and older don't store when an attempt begins.
  if (state === 'running') return startedAt && clock.described(startedAt, `for ${spanText(startedAt, clock.now)}`);
  const [ahead, past] = state === 'retrying' ? ['again in', 'due for'] : ['in', 'for'];
  return clock.described(
    dueAt,
    dueAt > clock.now ? `${ahead} ${spanText(clock.now, dueAt)}` : `${past} ${spanText(dueAt, clock.now)}`,
  );
}

const titleOf = (view: View, { id, title, hasPage }: MessageRow): HtmlValue =>
  hasPage ? html`<a class="to" href="${view.root}${messageHref(id)}">${title}</a>` : title;

/** Long ids would take the room of the other columns. */
const clipped = (text: string | null): HtmlValue =>
  text !== null && html`<bdi class="clipped" ${text.length > 24 && html`title="${text}"`}>${text}</bdi>`;

/** Without a lane, only the destination says where a message goes. */
const needsDestination = ({ receiver, destination, title, customer }: MessageRow): boolean =>
  receiver.lane === null && destination !== null && destination !== title && destination !== customer;

function receiverOf(view: View, row: MessageRow): Html {
  const handler = handlerIn(row);
  if (handler !== undefined) return link(view, handlerHref({ ...row.receiver, name: handler }), handler);
  const own = link(view, receiverHref(row.receiver), isolated(row.receiver.name));
  return needsDestination(row) ? html`${clipped(row.destination)} <span class="detail">${own}</span>` : own;
}

/** Operations don't change what was delivered. */
function checkbox({ id, title, subject, receiver, destination, state }: MessageRow): Html | false {
  if (state.tone === 'good') return false;
  const name = [title, subject, 'to', receiver.lane === null ? destination : receiver.name].filter(Boolean).join(' ');
  return html`<input type="checkbox" name="id" value="${id}" form="chosen" aria-label="Select ${name}${subject === null && `, ${shortId(id)}`}" />`;
}
