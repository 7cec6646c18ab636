import {
  type DeliveryConditions,
  eventText,
  type HandlerView,
  lastHourText,
  otherTriggerTexts,
  problemsOfHandler,
  type Situation,
  timingTexts,
} from '../../../../operations/src';
import { badge, type Column, html, type Html, type HtmlValue, type Stat, table } from '../../../../pages/src';
import { emailHandlersChannel, pendingStates } from '../../../../queue/src';
import { handlerHref, handlersPath, messagesHref, withQuery } from '../view/links';
import { link, type View } from '../view/view';
import { bidiIsolated, breakableName, durationText, numberText, spanText } from '../view/text';
import { severityLabel, situationTone } from './situation-view';

/** The delivery states for which the table of handlers shows counts. */
const countedStates = [...pendingStates, 'failed'] as const;
type CountedState = (typeof countedStates)[number];

const stateLabels = { running: 'Running', due: 'Due', retrying: 'Retrying', scheduled: 'Scheduled', failed: 'Failed' };

/** Selects the deliveries of a handler. An email handler may have the name of another handler. */
export const handlerConditions = ({ channel, name }: HandlerView): DeliveryConditions => ({ channel, handler: name });

/** The URL of the list of the matching deliveries in one state. */
const listHref = (conditions: DeliveryConditions, state: CountedState): string =>
  messagesHref({ ...conditions, ...(state === 'failed' ? { status: state } : { state }) });

/** Adds up the deliveries of these handlers in one state. */
const sumDeliveries = (handlers: readonly HandlerView[], state: CountedState | 'blocked'): number =>
  handlers.reduce((sum, each) => sum + each[state], 0);

/** Adds up the deliveries of these handlers that the charts count as waiting. */
export const countWaiting = (handlers: readonly HandlerView[]): number =>
  sumDeliveries(handlers, 'running') + sumDeliveries(handlers, 'due') + sumDeliveries(handlers, 'retrying');

/** Formats the number of these handlers' deliveries in one state, with `about` before an estimate. */
const stateCountText = (handlers: readonly HandlerView[], state: CountedState | 'blocked'): string =>
  `${handlers.some((each) => each.capped && each[state] > 0) ? 'about ' : ''}${numberText(sumDeliveries(handlers, state))}`;

/** The time left until `at`, such as `in 9 h`, or `now` for a time that has come. */
export function timeLeftText({ clock }: View, at: Date): string {
  const left = at.getTime() - clock.now.getTime();
  return left < 1_000 ? 'now' : `in ${spanText(clock.now, at)}`;
}

/** Says how many of the handlers' due deliveries wait behind a failed one, such as `all blocked`. */
function blockedText(handlers: readonly HandlerView[]): string | undefined {
  const blocked = sumDeliveries(handlers, 'blocked');
  if (blocked === 0) return undefined;
  if (blocked < sumDeliveries(handlers, 'due')) return `${stateCountText(handlers, 'blocked')} of them blocked`;
  return blocked === 1 ? 'blocked' : 'all blocked';
}

/** The remark below a count of deliveries: how long they have run, when the next is due, or why they wait. */
function stateRemark(view: View, handlers: readonly HandlerView[], state: CountedState): string | undefined {
  const first = (field: 'runningSince' | 'nextRetryAt' | 'nextScheduledAt'): Date | undefined =>
    handlers.flatMap((each) => each[field] ?? []).toSorted((a, b) => a.getTime() - b.getTime())[0];
  if (state === 'failed') return undefined;
  if (state === 'due') return blockedText(handlers);
  if (state === 'running') {
    const since = first('runningSince');
    return since && `for ${spanText(since, view.clock.now)}`;
  }
  const next = first(state === 'retrying' ? 'nextRetryAt' : 'nextScheduledAt');
  return next && (timeLeftText(view, next) === 'now' ? 'next due now' : `next ${timeLeftText(view, next)}`);
}

/**
 * Renders the next run of the handlers' schedules. A schedule has no delivery until its time has come, so no count
 * includes that run.
 */
function nextScheduledRun(view: View, handlers: readonly HandlerView[]): Html | undefined {
  const [next] = handlers
    .flatMap(({ name, schedule }) =>
      schedule && !schedule.paused && !schedule.off ? { name, at: schedule.nextAt } : [],
    )
    .toSorted((a, b) => a.at.getTime() - b.at.getTime());
  return next && html`<span class="own-line">${bidiIsolated(next.name)} ${timeLeftText(view, next.at)}</span>`;
}

/** The remark below the key figure of one delivery state. */
function statNote(view: View, handlers: readonly HandlerView[], state: CountedState): HtmlValue {
  if (state === 'failed') return sumDeliveries(handlers, state) > 0 && 'and given up';
  const note = stateRemark(view, handlers, state);
  const nextRun = state === 'scheduled' && nextScheduledRun(view, handlers);
  return nextRun ? html`${note} ${nextRun}` : note;
}

/**
 * Returns a key figure for each delivery state, summed over the handlers.
 *
 * @param conditions selects the deliveries of exactly these handlers
 */
export const stateStats = (view: View, handlers: readonly HandlerView[], conditions: DeliveryConditions): Stat[] =>
  countedStates.map((state) => ({
    label: stateLabels[state],
    value: stateCountText(handlers, state),
    href: view.root + listHref(conditions, state),
    note: statNote(view, handlers, state),
  }));

/** Renders a handler's status. If the first line reports a problem of the handler, the badge has that colour. */
export function handlerBadge(handler: HandlerView, situation: Situation): Html {
  const { label } = handler;
  const [worst] = problemsOfHandler(handler, situation);
  if (worst && worst.severity !== 'note') {
    return badge(situationTone(worst), label === 'Warning' ? severityLabel(worst) : label);
  }
  if (label === 'Retrying') return badge('warn', label);
  if (label === 'Healthy') return badge('good', label);
  return badge(label === 'Running' ? 'info' : 'plain', label);
}

/** Renders what triggers a handler. Each event type links to all handlers that run on it. */
export function sourcesView(view: View, handler: HandlerView): HtmlValue {
  const events = handler.events.map((event) =>
    link(view, withQuery(handlersPath, { event }), breakableName(eventText(event))),
  );
  const all = [...events, ...otherTriggerTexts(handler)];
  return all.length === 0 ? 'unknown' : all.map((source, nth) => html`${nth > 0 && ', '}${source}`);
}

const handlerColumns: readonly Column[] = [
  { label: 'Handler', kind: 'main' },
  { label: 'Status', kind: 'status' },
  { label: 'Runs on' },
  ...countedStates.map((state): Column => ({ label: stateLabels[state], kind: 'number' })),
  { label: 'Last hour', kind: 'fit', isLabelled: true },
  { label: 'Average run', kind: 'number' },
];

export function handlerTable(view: View, handlers: readonly HandlerView[], situation: Situation): Html {
  const hasSeveral = new Set(handlers.flatMap(({ application }) => application ?? [])).size > 1;
  const rows = handlers.map((handler) => {
    const { name, channel, application } = handler;
    const about = [channel === emailHandlersChannel && 'email', hasSeveral && application].filter(Boolean).join(', ');
    return {
      cells: [
        html`${link(view, handlerHref(handler), breakableName(name))}${cellRemark(about)}`,
        handlerBadge(handler, situation),
        html`${sourcesView(view, handler)}${cellRemark(timingText(view, handler))}`,
        ...countedStates.map((state) => countCell(view, handler, state)),
        lastHourCell(view, handler),
        averageDurationText(handler),
      ],
    };
  });
  return html`<div class="handler-table">${table('Handlers', handlerColumns, rows)}</div>`;
}

/** Formats the average duration of a handler's runs, if it is known. */
export function averageDurationText({ averageMs }: HandlerView): string | undefined {
  if (averageMs === null) return undefined;
  return averageMs < 1 ? '< 1 ms' : durationText(averageMs);
}

/** Renders a small remark below the content of a table cell. */
const cellRemark = (text: string | undefined): HtmlValue => text && html` <small>${bidiIsolated(text)}</small>`;

/** Says when a handler runs: the state of its schedule, or else its timing options. */
function timingText(view: View, handler: HandlerView): string {
  const { schedule } = handler;
  if (!schedule) return timingTexts(handler).join(', ');
  if (schedule.off) return 'off';
  if (schedule.paused) return 'paused';
  if (schedule.nextAt < view.clock.now) return `due since ${view.clock.text(schedule.nextAt)}`;
  return `next ${timeLeftText(view, schedule.nextAt)}`;
}

/** Renders how many of a handler's deliveries are in one state, as a link to their list. */
function countCell(view: View, handler: HandlerView, state: CountedState): HtmlValue {
  if (handler[state] === 0) return false;
  const text = stateCountText([handler], state);
  const href = listHref(handlerConditions(handler), state);
  return html`<a href="${view.root}${href}" aria-label="${text} ${state} of ${handler.name}">${text}</a>${cellRemark(stateRemark(view, [handler], state))}`;
}

/** Renders a handler's runs in the last hour, or when it last ran if there were none. */
function lastHourCell({ clock }: View, handler: HandlerView): Html {
  const text = lastHourText(handler);
  if (text !== undefined) return html`${sparkline(handler)} ${text}`;
  const { lastRunAt, running } = handler;
  return html`<span class="dim">${running > 0 ? 'none finished' : 'no runs'}</span>${lastRunAt && html` <small>last at ${clock.timeAndAge(lastRunAt)}</small>`}`;
}

/** Renders a handler's successes and failures of the last hour as a tiny bar chart. */
function sparkline({ lastHour }: HandlerView): Html {
  const top = Math.max(...lastHour.map(({ succeeded, failed }) => succeeded + failed));
  const height = (count: number): number => count && Math.max(2, Math.round((count / top) * 14));
  const bars = (tone: string, heightOf: (step: (typeof lastHour)[number]) => number): Html =>
    html`<path class="${tone}" d="${lastHour.map((step, nth) => `M${nth * 6} 16v-${heightOf(step)}h4V16z`)}" />`;
  return html`<svg class="spark" viewBox="0 0 34 16" aria-hidden="true">${[
    bars('plain', () => 1),
    // Red would say that the deliveries were given up, as it does in the chart of attempts.
    bars('warn', ({ succeeded, failed }) => height(succeeded) + height(failed)),
    bars('good', ({ succeeded }) => height(succeeded)),
  ]}</svg>`;
}
