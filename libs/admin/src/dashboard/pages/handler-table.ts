import {
  type DeliveryConditions,
  eventText,
  type HandlerView,
  lastHourText,
  otherSourcesOf,
  timingWords,
} from '../../../../operations/src';
import { badge, type Column, html, type Html, type HtmlValue, type Stat, table } from '../../../../pages/src';
import { emailHandlersChannel, pendingStates } from '../../../../queue/src';
import { handlerHref, handlersPath, messagesHref, withQuery } from '../view/links';
import { link, type View } from '../view/view';
import { durationText, isolated, numberText, spanText } from '../view/words';

/** The delivery states for which the table of handlers shows counts. */
const counted = [...pendingStates, 'failed'] as const;
type Counted = (typeof counted)[number];

const labels = { running: 'Running', due: 'Due', retrying: 'Retrying', scheduled: 'Scheduled', failed: 'Failed' };

/** Selects the deliveries of a handler. An email handler may have the name of another handler. */
export const deliveriesOf = ({ channel, name }: HandlerView): DeliveryConditions => ({ channel, handler: name });

/** The URL of the list of the matching deliveries in one state. */
const listHref = (of: DeliveryConditions, state: Counted): string =>
  messagesHref({ ...of, ...(state === 'failed' ? { status: state } : { state }) });

/** Adds up the deliveries of these handlers in one state. */
const sumOf = (handlers: readonly HandlerView[], of: Counted | 'blocked'): number =>
  handlers.reduce((sum, each) => sum + each[of], 0);

/** Formats the number of these handlers' deliveries in one state, with `about` before an estimate. */
const countText = (handlers: readonly HandlerView[], of: Counted | 'blocked'): string =>
  `${handlers.some((each) => each.capped && each[of] > 0) ? 'about ' : ''}${numberText(sumOf(handlers, of))}`;

/** The time left until `at`, such as `in 9 h`, or `now` for a time that has come. */
export function soonText({ clock }: View, at: Date): string {
  const left = at.getTime() - clock.now.getTime();
  return left < 1_000 ? 'now' : `in ${spanText(clock.now, at)}`;
}

/** Says how many of the handlers' due deliveries wait behind a failed one, such as `all blocked`. */
function blockedText(handlers: readonly HandlerView[]): string | undefined {
  const blocked = sumOf(handlers, 'blocked');
  if (blocked === 0) return undefined;
  if (blocked < sumOf(handlers, 'due')) return `${countText(handlers, 'blocked')} of them blocked`;
  return blocked === 1 ? 'blocked' : 'all blocked';
}

/** The remark below a count of deliveries: how long they have run, when the next is due, or why they wait. */
function noteOf(view: View, handlers: readonly HandlerView[], state: Counted): string | undefined {
  const first = (of: 'runningSince' | 'nextRetryAt' | 'nextScheduledAt'): Date | undefined =>
    handlers.flatMap((each) => each[of] ?? []).toSorted((a, b) => a.getTime() - b.getTime())[0];
  if (state === 'failed') return undefined;
  if (state === 'due') return blockedText(handlers);
  if (state === 'running') {
    const since = first('runningSince');
    return since && `for ${spanText(since, view.clock.now)}`;
  }
  const next = first(state === 'retrying' ? 'nextRetryAt' : 'nextScheduledAt');
  return next && (soonText(view, next) === 'now' ? 'due now' : `next ${soonText(view, next)}`);
}

/**
 * Renders the next run of the handlers' schedules. A schedule has no delivery until its time has come, so no count
 * includes that run.
 */
function nextTick(view: View, handlers: readonly HandlerView[]): Html | undefined {
  const [next] = handlers
    .flatMap(({ name, schedule }) =>
      schedule && !schedule.paused && !schedule.off ? { name, at: schedule.nextAt } : [],
    )
    .toSorted((a, b) => a.at.getTime() - b.at.getTime());
  return next && html`<span class="own-line">${isolated(next.name)} ${soonText(view, next.at)}</span>`;
}

/** The remark below the key figure of one delivery state. */
function statNote(view: View, handlers: readonly HandlerView[], state: Counted): HtmlValue {
  if (state === 'failed') return sumOf(handlers, state) > 0 && 'and given up';
  const note = noteOf(view, handlers, state);
  const nextRun = state === 'scheduled' && nextTick(view, handlers);
  return nextRun ? html`${note} ${nextRun}` : note;
}

/**
 * Returns a key figure for each delivery state, summed over the handlers.
 *
 * @param conditions selects the deliveries of exactly these handlers
 */
export const stateStats = (view: View, handlers: readonly HandlerView[], of: DeliveryConditions): Stat[] =>
  counted.map((state) => ({
    label: labels[state],
    value: countText(handlers, state),
    href: view.root + listHref(of, state),
    note: statNote(view, handlers, state),
  }));

export function handlerBadge({ severity, label }: HandlerView): Html {
  if (severity === 'critical') return badge('bad', label);
  if (severity === 'warning' || label === 'Retrying') return badge('warn', label);
  if (label === 'Healthy') return badge('good', label);
  return badge(label === 'Running' ? 'info' : 'plain', label);
}

/** Renders what triggers a handler. Each event type links to all handlers that run on it. */
export function sourcesView(view: View, handler: HandlerView): HtmlValue {
  const events = handler.events.map((event) =>
    link(view, withQuery(handlersPath, { event }), isolated(eventText(event))),
  );
  const all = [...events, ...otherSourcesOf(handler)];
  return all.length === 0 ? 'unknown' : all.map((source, nth) => html`${nth > 0 && ', '}${source}`);
}

const columns: readonly Column[] = [
  { label: 'Handler', kind: 'main' },
  { label: 'Status', kind: 'status' },
  { label: 'Runs on' },
  ...counted.map((state): Column => ({ label: labels[state], kind: 'number' })),
  { label: 'Last hour', kind: 'fit', isLabelled: true },
  { label: 'Average', kind: 'number' },
];

export function handlerTable(view: View, handlers: readonly HandlerView[]): Html {
  const hasSeveral = new Set(handlers.flatMap(({ application }) => application ?? [])).size > 1;
  const rows = handlers.map((handler) => {
    const { name, channel, application } = handler;
    const about = [channel === emailHandlersChannel && 'email', hasSeveral && application].filter(Boolean).join(', ');
    return {
      cells: [
        html`${link(view, handlerHref(handler), name)}${below(about)}`,
        handlerBadge(handler),
        html`${sourcesView(view, handler)}${below(whenText(view, handler))}`,
        ...counted.map((state) => countCell(view, handler, state)),
        lastHourCell(view, handler),
        takesText(handler),
      ],
    };
  });
  return html`<div class="handler-table">${table('Handlers', columns, rows)}</div>`;
}

/** Formats the average duration of a handler's runs, if it is known. */
export function takesText({ averageMs }: HandlerView): string | undefined {
  if (averageMs === null) return undefined;
  return averageMs < 1 ? '< 1 ms' : durationText(averageMs);
}

/** Renders a small remark below the content of a table cell. */
const below = (text: string | undefined): HtmlValue => text && html` <small>${isolated(text)}</small>`;

/** Says when a handler runs: the state of its schedule, or else its timing options. */
function whenText(view: View, handler: HandlerView): string {
  const { schedule } = handler;
  if (!schedule) return timingWords(handler).join(', ');
  if (schedule.off) return 'off';
  if (schedule.paused) return 'paused';
  if (schedule.nextAt < view.clock.now) return `due since ${view.clock.text(schedule.nextAt)}`;
  return `next ${soonText(view, schedule.nextAt)}`;
}

function countCell(view: View, handler: HandlerView, state: Counted): HtmlValue {
  if (handler[state] === 0) return false;
  const text = countText([handler], state);
  const href = listHref(deliveriesOf(handler), state);
  return html`<a href="${view.root}${href}" aria-label="${text} ${state} of ${handler.name}">${text}</a>${below(noteOf(view, [handler], state))}`;
}

function lastHourCell({ clock }: View, handler: HandlerView): Html {
  const text = lastHourText(handler);
  if (text !== undefined) return html`${sparkline(handler)} ${text}`;
  const { lastRunAt, running } = handler;
  return html`<span class="dim">${running > 0 ? 'none finished' : 'no runs'}</span>${lastRunAt && html` <small>last at ${clock.time(lastRunAt)}</small>`}`;
}

/** Renders a handler's successes and failures of the last hour as a tiny bar chart. */
function sparkline({ lastHour }: HandlerView): Html {
  const top = Math.max(...lastHour.map(({ succeeded, failed }) => succeeded + failed));
  const height = (count: number): number => count && Math.max(2, Math.round((count / top) * 14));
  const bars = (tone: string, heightOf: (step: (typeof lastHour)[number]) => number): Html =>
    html`<path class="${tone}" d="${lastHour.map((step, nth) => `M${nth * 6} 16v-${heightOf(step)}h4V16z`)}" />`;
  return html`<svg class="spark" viewBox="0 0 34 16" aria-hidden="true">${[
    bars('plain', () => 1),
    bars('bad', ({ succeeded, failed }) => height(succeeded) + height(failed)),
    bars('good', ({ succeeded }) => height(succeeded)),
  ]}</svg>`;
}
