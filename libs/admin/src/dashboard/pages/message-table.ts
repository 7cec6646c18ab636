import { badge, type Column, html, type Html, type HtmlValue, table } from '../../../../pages/src';
import {
  type DeliveryRow,
  explainEmailError,
  failedAttemptsText,
  handlerOf,
  type MessageDelivery,
  type MessageView,
  type Receiver,
} from '../../../../operations/src';
import { handlerHref, messageHref, receiverHref, withQuery } from '../view/links';
import { link, type View } from '../view/view';
import { breakableName, durationText, isLongName, spanText } from '../view/text';
import { type Hindrances, type BadgeState, deliveryBadgeState } from './message-words';
import { isAboutQueuedEmail, isQueuedEmail, withEmailNamed } from './queued-emails';
import { isTick, withTickNamed } from './ticks';

/** A delivery in a table, from a list or from a search. */
export interface MessageRow {
  readonly id: string;
  /** Whether the delivery has a page to link to. False if clean-up has deleted it. */
  readonly hasPage: boolean;
  /** The event type, if it is known. Otherwise the destination or the id. */
  readonly title: string;
  readonly label?: string | undefined;
  readonly subject: string | null;
  readonly customer: string | null;
  readonly receiver: Receiver;
  readonly destination: string | null;
  readonly state: BadgeState;
  /** When the delivery ended, or else when it was created. */
  readonly at: Date;
  /** The delivery's attempts and timing. Rows of lists have them, and rows of search results don't. */
  readonly progress?: Pick<
    DeliveryRow,
    'status' | 'state' | 'attempts' | 'dueAt' | 'startedAt' | 'durationMs' | 'process' | 'preview' | 'priority'
  >;
}

export function deliveryRow(delivery: DeliveryRow, hindrances: Hindrances): MessageRow {
  const { id, title, label, subject = null, customer = null, receiverName, destination, channel, lane } = delivery;
  return {
    id,
    hasPage: true,
    title: title ?? destination,
    label,
    subject,
    customer,
    receiver: { channel, lane, name: receiverName ?? lane ?? channel },
    destination,
    state: deliveryBadgeState({ ...delivery, nextAttemptAt: null }, hindrances),
    at: delivery.settledAt ?? delivery.createdAt,
    progress: delivery,
  };
}

/** Returns a row for each receiver of a message. Only the last delivery to it says whether it has the message. */
export const messageRows = (
  { id, title, label, subject, customer, createdAt, deliveries }: MessageView,
  hindrances: Hindrances,
): MessageRow[] =>
  deliveries
    .filter(({ isLatest }) => isLatest)
    .map((delivery: MessageDelivery) => ({
      id: delivery.id,
      hasPage: !delivery.isDeleted,
      title: title ?? id,
      label,
      subject,
      customer,
      receiver: delivery.receiver,
      destination: delivery.destination,
      state: withEmailMeaning(withFailedAttempts(deliveryBadgeState(delivery, hindrances), delivery), delivery),
      at: delivery.settledAt ?? createdAt,
    }));

/** Adds to the state of a success the attempts that failed before it. */
function withFailedAttempts(state: BadgeState, delivery: MessageDelivery): BadgeState {
  const failures = failedAttemptsText(delivery);
  return failures === undefined ? state : { ...state, detail: [failures] };
}

/** Adds to the state of a queued email what its error means, so that a search for an address answers by itself. */
function withEmailMeaning(state: BadgeState, delivery: MessageDelivery): BadgeState {
  const meaning = isQueuedEmail(delivery) && explainEmailError(delivery.receiver.channel, delivery.lastError);
  if (!meaning) return state;
  return { ...state, detail: state.detail.length > 0 ? [...state.detail, `. ${meaning}`] : [meaning] };
}

/** Renders a state as a badge, followed by its reason. */
export const stateView = (view: View, { tone, label, detail, newer }: BadgeState): Html =>
  html`${badge(tone, label)} ${detail.length > 0 && html`<span class="detail">${view.clock.sentence(detail)}${newer !== undefined && link(view, messageHref(newer), 'a newer delivery')}</span>`}`;

interface TableOptions {
  /** Whether rows have checkboxes, which belong to the form with the id `chosen`. */
  readonly canSelect?: boolean;
  /** Whether to leave out the columns that are the same in all rows of one receiver. */
  readonly isOfOneReceiver?: boolean;
  readonly showsProcess?: boolean;
}

/** A column of the table of deliveries, which appears only if `isShown` is true. */
interface OptionalColumn {
  readonly isShown: boolean;
  readonly column: Column;
  readonly cell: (row: MessageRow) => HtmlValue;
  /** Set if the column can begin the rows. It returns the text by which a reader tells them apart. */
  readonly name?: (row: MessageRow) => string | null;
}

/** Renders a table of deliveries, without the columns for which no row has a value. */
export function messageTable(view: View, sourceRows: readonly MessageRow[], options: TableOptions = {}): Html {
  const { canSelect = false, isOfOneReceiver = false, showsProcess = false } = options;
  const namedRows = sourceRows.map(withoutEmailPreview).map(withEmailNamed);
  const rows = namedRows.map(withTickNamed);
  const idsWithoutSubject = new Set(namedRows.filter(lacksSubject).map(({ id }) => id));
  const has = (name: 'subject' | 'customer'): boolean => rows.some((row) => row[name] !== null);
  const columns: readonly OptionalColumn[] = [
    { isShown: canSelect, column: { label: 'Select', kind: 'control' }, cell: checkboxCell },
    {
      isShown: true,
      column: { label: 'Delivery' },
      name: ({ title }) => title,
      cell: (row) => [titleCell(view, row), idsWithoutSubject.has(row.id) && idAndPreview(row)],
    },
    {
      isShown: has('subject'),
      column: { label: 'Subject' },
      name: ({ subject }) => subject,
      cell: (row) => subjectCell(view, row),
    },
    {
      isShown: has('customer') && !isOfOneReceiver,
      column: { label: 'Customer' },
      cell: ({ customer }) => clippedText(customer),
    },
    {
      isShown: !isOfOneReceiver || rows.some(needsDestination),
      column: { label: rows.every(rowHandlerName) ? 'Handler' : 'Receiver' },
      name: (row) => rowHandlerName(row) ?? (needsDestination(row) ? row.destination : row.receiver.name),
      cell: (row) => receiverCell(view, row),
    },
    {
      isShown: true,
      column: { label: 'Status', kind: 'status' },
      cell: ({ id, state }) => html`<span data-live="state-${id}">${stateView(view, state)}</span>`,
    },
    { isShown: rows.some(priorityCell), column: { label: 'Priority', kind: 'number' }, cell: priorityCell },
    {
      isShown: rows.some(wasRetriedOrFailed),
      column: { label: 'Attempts', kind: 'number' },
      cell: ({ id, progress }) => liveCell(`attempts-${id}`, progress?.attempts || false),
    },
    { isShown: showsProcess && rows.some(processCell), column: { label: 'Process' }, cell: processCell },
    {
      isShown: rows.some(durationCell),
      column: { label: 'Took', kind: 'number' },
      cell: (row) => liveCell(`took-${row.id}`, durationCell(row)),
    },
    {
      isShown: true,
      column: { label: 'Time', kind: 'fit' },
      cell: (row) => html`<span class="dim" data-live="time-${row.id}">${timeCell(view, row)}</span>`,
    },
  ];
  const visibleColumns = withLeadingColumn(
    columns.filter(({ isShown }) => isShown),
    rows,
  );
  return table(
    'Deliveries',
    visibleColumns.map(({ column }) => column),
    rows.map((row) => ({
      cells: visibleColumns.map(({ cell }) => cell(row)),
      ...(row.hasPage && { attributes: html`data-row="${row.id}"` }),
    })),
  );
}

/**
 * Moves the column to the front in which neighbouring rows differ most often. The deliveries of one event then begin
 * with their handlers, and those of one handler with their subjects.
 */
function withLeadingColumn(columns: readonly OptionalColumn[], rows: readonly MessageRow[]): OptionalColumn[] {
  const countChanges = ({ name }: OptionalColumn): number =>
    rows.filter((row, index) => index > 0 && name!(row) !== name!(rows[index - 1]!)).length;
  const candidates = columns.filter(({ name }) => name && rows.every((row) => name(row) !== null));
  const leading = candidates.toSorted((a, b) => countChanges(b) - countChanges(a))[0]!;
  const others = columns.filter((column) => column !== leading);
  return others.toSpliced(columns.indexOf(candidates[0]!), 0, {
    ...leading,
    column: { ...leading.column, kind: 'main' },
  });
}

/** Wraps the content of a cell that an open list keeps up to date. */
const liveCell = (name: string, content: HtmlValue): Html => html`<span data-live="${name}">${content}</span>`;

const subjectCell = (view: View, { subject }: MessageRow): HtmlValue =>
  subject !== null && link(view, withQuery('search', { q: subject }), clippedText(subject));

/** Leaves out the preview of a queued email's payload, which would show the hash of its address. */
const withoutEmailPreview = (row: MessageRow): MessageRow =>
  row.progress && isAboutQueuedEmail(row) ? { ...row, progress: { ...row.progress, preview: undefined } } : row;

/** Whether a row of a list has no subject that tells it from others. Scheduled runs need none. */
const lacksSubject = (row: MessageRow): boolean => row.subject === null && row.progress !== undefined && !isTick(row);

/** Shortens an id to its end, which tells ids apart because they begin with their time. */
const shortId = (id: string): string => `…${id.slice(-8)}`;

/** Renders the short id and the payload preview that identify a delivery without a subject. */
const idAndPreview = ({ id, progress }: MessageRow): Html =>
  html` <small class="marks"><code title="${id}">${shortId(id)}</code> ${progress?.preview && html`<bdi>${progress.preview}</bdi>`}</small>`;

const wasRetriedOrFailed = ({ progress }: MessageRow): boolean =>
  progress !== undefined && (progress.attempts > 1 || progress.status === 'failed');

/**
 * Renders the advice to give events a subject, if the table has several failed or retried jobs that only their ids and
 * payloads tell apart.
 */
export const subjectHint = (rows: readonly MessageRow[]): HtmlValue =>
  rows.filter((row) => lacksSubject(row) && wasRetriedOrFailed(row) && rowHandlerName(row) !== undefined).length > 1 &&
  html`<footer><span>To see and search what these jobs are about, give their event a <code>subject</code>.</span></footer>`;

const rowHandlerName = ({ receiver: { channel }, destination }: MessageRow): string | undefined =>
  handlerOf({ channel, destination });

/** Renders the host and process id of the worker that ran a delivery. */
const processCell = ({ progress }: MessageRow): HtmlValue =>
  progress?.process && html`<span class="own-line">${progress.process}</span>`;

/** The priority of a pending delivery. It is not shown afterwards, because it no longer matters. */
const priorityCell = ({ progress }: MessageRow): number | false =>
  progress?.status === 'pending' && (progress.priority ?? false);

const durationCell = ({ progress }: MessageRow): string | false =>
  typeof progress?.durationMs === 'number' && durationText(progress.durationMs);

/** Renders the time that matters in the row's state: when it ended, how long it has run, or when it is due. */
function timeCell({ clock }: View, { at, progress, state: { newer } }: MessageRow): HtmlValue {
  if (!progress?.state) return clock.age(at);
  if (newer !== undefined) return 'will not run';
  const { state, dueAt, startedAt } = progress;
  // The start is unknown if the claim's token has no time.
  if (state === 'running') return startedAt && clock.relativeTime(startedAt, `for ${spanText(startedAt, clock.now)}`);
  const ahead = state === 'retrying' ? 'again in' : 'in';
  const past = state === 'retrying' ? 'due for' : 'for';
  return clock.relativeTime(
    dueAt,
    dueAt > clock.now ? `${ahead} ${spanText(clock.now, dueAt)}` : `${past} ${spanText(dueAt, clock.now)}`,
  );
}

const titleCell = (view: View, { id, title, hasPage }: MessageRow): HtmlValue =>
  hasPage ? html`<a class="to" href="${view.root}${messageHref(id)}">${breakableName(title)}</a>` : title;

/** Renders text that is cut with an ellipsis, because long ids would take the width of the other columns. */
const clippedText = (text: string | null): HtmlValue =>
  text !== null && html`<bdi class="clipped" ${isLongName(text) && html`title="${text}"`}>${text}</bdi>`;

/** Whether a row must show its destination. Without a lane, nothing else says where a message goes. */
const needsDestination = ({ receiver, destination, title, customer }: MessageRow): boolean =>
  receiver.lane === null && destination !== null && destination !== title && destination !== customer;

/** Returns the name of a row's receiver. If it begins with a long customer, that is left to the column "Customer". */
function shortReceiverName({ receiver: { channel, name }, customer }: MessageRow): string {
  if (customer === null || !isLongName(customer) || !name.startsWith(customer)) return name;
  const rest = name.slice(customer.length);
  if (rest.startsWith(': ')) return rest.slice(': '.length);
  return rest === '' || rest.startsWith(' ') ? `${channel}${rest}` : name;
}

function receiverCell(view: View, row: MessageRow): Html {
  const handler = rowHandlerName(row);
  if (handler !== undefined) return link(view, handlerHref({ ...row.receiver, name: handler }), breakableName(handler));
  const receiverLink = link(view, receiverHref(row.receiver), breakableName(shortReceiverName(row)));
  return needsDestination(row)
    ? html`${clippedText(row.destination)} <span class="detail">${receiverLink}</span>`
    : receiverLink;
}

/** Whether a row has a checkbox. Successful deliveries have none, because operations don't change them. */
export const isSelectable = ({ state }: MessageRow): boolean => state.tone !== 'good';

function checkboxCell(row: MessageRow): Html | false {
  if (!isSelectable(row)) return false;
  const { id, title, subject, receiver, destination } = row;
  const name = [title, subject, 'to', receiver.lane === null ? destination : receiver.name].filter(Boolean).join(' ');
  return html`<input type="checkbox" name="id" value="${id}" form="chosen" aria-label="Select ${name}${subject === null && `, ${shortId(id)}`}" />`;
}
