import { type ListedHandler, type ProcessView, whyNoReplay, processWorkload } from '../../../../operations/src';
import { badge, card, heading, html, type Html, type HtmlValue, type Row, table } from '../../../../pages/src';
import { replayHref } from '../view/links';
import { emptyState, livePart, type PageContent, type View } from '../view/view';
import { bidiIsolated, numberText } from '../view/text';

/** Maximum number of stopped or silent processes that the page lists. */
const maxEndedProcesses = 20;
/** Maximum number of names that a table cell shows before it is expanded. */
const maxVisibleNames = 6;

/** Renders the page that lists the processes that use this database. */
export function processesPage(view: View, processes: readonly ProcessView[]): PageContent {
  const running = processes.filter(({ status }) => status === 'live');
  const ended = processes.filter(({ status }) => status !== 'live');
  const title = `${running.length === 0 ? 'No' : numberText(running.length)} live ${running.length === 1 ? 'process' : 'processes'}`;
  const list = (label: string, rows: readonly ProcessView[]): Html =>
    table(
      label,
      processColumns,
      rows.map((each) => processRow(view, each)),
    );
  return {
    title,
    nav: 'processes',
    refresh: 10_000,
    main: html`${heading({ title, details: ['Each process reports what it runs and records, about once a minute.'], isLive: true })}
    ${livePart('processes', card({ isFlush: true }, running.length > 0 ? list('Live processes', running) : emptyState('No process reports', 'A process appears here when it has started.')))}
    ${livePart(
      'ended',
      ended.length > 0 &&
        card(
          { title: 'Earlier processes', isFlush: true },
          list('Earlier processes', ended.slice(0, maxEndedProcesses)),
          ended.length > maxEndedProcesses &&
            html`<footer>These are the latest ${maxEndedProcesses} of the last day.</footer>`,
        ),
    )}`,
  };
}

const processColumns = [
  { label: 'Application', kind: 'main' },
  { label: 'State', kind: 'status' },
  { label: 'Host', isLabelled: true },
  { label: 'Runs', isLabelled: true },
  { label: 'Records', isLabelled: true },
  { label: 'Started', kind: 'fit', isLabelled: true },
] as const;

const processStatusBadges = {
  live: badge('good', 'Live'),
  stopped: badge('plain', 'Stopped'),
  silent: badge('warn', 'Silent'),
};

function processRow({ clock }: View, process: ProcessView): Row {
  const { application, version, libraryVersion, applicationSchema, status, host, pid } = process;
  const about = [
    version && `version ${version}`,
    applicationSchema && `schema ${applicationSchema}`,
    libraryVersion && `nest-deliveries ${libraryVersion}`,
  ];
  return {
    cells: [
      html`${bidiIsolated(application)} <small>${about.filter(Boolean).join(', ')}</small>`,
      html`${processStatusBadges[status]} ${status !== 'live' && html`<span class="detail">since ${clock.timeAndAge(process.seenAt)}</span>`}`,
      html`${host} <span class="detail">pid ${pid}</span>`,
      collapsibleNames(processWorkload(process)),
      collapsibleNames(process.records),
      clock.age(process.startedAt),
    ],
  };
}

/** Renders names separated by commas, and collapses the rest of a long list. */
function collapsibleNames(all: readonly string[]): HtmlValue {
  if (all.length <= maxVisibleNames) return all.join(', ') || '–';
  const first = all.slice(0, maxVisibleNames);
  const rest = all.slice(maxVisibleNames);
  return html`${first.join(', ')} <details><summary>${rest.length} more</summary>${rest.join(', ')}</details>`;
}

/** Renders the button that leads to a handler's replay form, if the user may replay its events. */
export const replayLink = (view: View, handler: ListedHandler): HtmlValue =>
  view.canAct &&
  whyNoReplay(handler) === undefined &&
  html`<a class="button" href="${view.root}${replayHref(handler)}" aria-label="Replay events for ${handler.name}">Replay</a>`;
