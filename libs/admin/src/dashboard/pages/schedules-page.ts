import type { EventSchedulePage, EventScheduleView } from '../../../../operations/src';
import { badge, card, heading, html, type Html, type HtmlValue, type Row, table } from '../../../../pages/src';
import { handlersPath, schedulesPath, withQuery } from '../view/links';
import { bidiIsolated } from '../view/text';
import { emptyState, form, link, livePart, type PageContent, type View } from '../view/view';

/** The filter and the position of the page "Schedules". */
export type SchedulesQuery = Readonly<Partial<Record<'event' | 'key' | 'after', string>>>;

const scheduleColumns = [
  { label: 'Schedule', kind: 'main' },
  { label: 'Times', isLabelled: true },
  { label: 'Last', kind: 'fit', isLabelled: true },
  { label: 'Next', kind: 'fit', isLabelled: true },
] as const;

/** Renders the page that lists the schedules of `recorder.schedule`. */
export function schedulesPage(view: View, page: EventSchedulePage, query: SchedulesQuery): PageContent {
  const columns = view.canAct ? [...scheduleColumns, { label: 'Actions', kind: 'control' } as const] : scheduleColumns;
  const rows = page.schedules.map((schedule) => scheduleRow(view, schedule));
  const list = rows.length > 0 ? table('Schedules', columns, rows) : noSchedules(view, query);
  return {
    title: 'Schedules',
    nav: handlersPath,
    refresh: 10_000,
    main: html`${heading({
      title: 'Schedules',
      details: ['The application has made these at run time. Each tick records an event.'],
      actions: filterForm(view, query),
    })}
    ${livePart('schedules', card({ isFlush: true }, list, pageLinks(view, page, query)))}`,
  };
}

const noSchedules = (view: View, query: SchedulesQuery): Html =>
  Object.keys(query).length > 0
    ? emptyState('No schedule matches', link(view, schedulesPath, 'Show all schedules'))
    : emptyState('No schedules', html`An application makes them with <code>recorder.schedule</code>.`);

const filterForm = (view: View, { event, key }: SchedulesQuery): Html =>
  html`<form class="by-event" action="${view.root}${schedulesPath}">
    <input type="search" name="event" value="${event}" placeholder="Event" aria-label="Type of the event" />
    <input type="search" name="key" value="${key}" placeholder="Key" aria-label="Key of the schedule" />
    <button>Filter</button>
  </form>`;

function pageLinks(view: View, { next }: EventSchedulePage, { after, ...filter }: SchedulesQuery): HtmlValue {
  if (after === undefined && next === undefined) return false;
  return html`<footer>
    <div class="buttons">
      ${after !== undefined && html`<a class="button slim" href="${view.root}${withQuery(schedulesPath, filter)}">First</a>`}
      ${next !== undefined && html`<a class="button slim" rel="next" href="${view.root}${withQuery(schedulesPath, { ...filter, after: next })}">Next</a>`}
    </div>
  </footer>`;
}

function scheduleRow(view: View, schedule: EventScheduleView): Row {
  const { event, key, cron, every, timeZone, lastAt, nextAt, skippedAt, error } = schedule;
  const { clock } = view;
  const cells = [
    html`${bidiIsolated(key)} <small>${link(view, withQuery(handlersPath, { event }), bidiIsolated(event))}</small>
      ${error !== undefined && html`${badge('warn', 'Not recorded')} <span class="detail">${error}</span>`}
      ${skippedAt && html`<span class="detail">Skipped its tick of ${clock.timeAndAge(skippedAt)}</span>`}`,
    cron === null ? `every ${every}` : html`<code>${cron}</code> <span class="detail">${timeZone}</span>`,
    lastAt ? clock.timeAndAge(lastAt) : '–',
    clock.timeAndAge(nextAt),
  ];
  return { cells: view.canAct ? [...cells, scheduleButtons(view, schedule)] : cells };
}

/** Renders the buttons of a schedule. Removing takes two clicks, because only the application can make it again. */
function scheduleButtons(view: View, { event, key }: EventScheduleView): Html {
  const fields = { event, key };
  return html`<div class="buttons">
    ${form(view, 'run-schedule', fields, html`<button class="slim" aria-label="Run now: ${event} ${key}">Run now</button>`)}
    <details class="menu" name="menu">
      <summary class="button slim" aria-label="Remove ${event} ${key}">Remove</summary>
      <div class="choices">
        <p>Only the application can make it again.</p>
        ${form(view, 'unschedule', fields, html`<button class="danger">Remove this schedule</button>`)}
      </div>
    </details>
  </div>`;
}
