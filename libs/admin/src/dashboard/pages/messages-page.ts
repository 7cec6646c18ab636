import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import {
  type CappedCount,
  type DeliveryConditions,
  type DeliveryPage,
  listStart,
  selectsHandlers,
  type StateCounts,
} from '../../../../operations/src';
import { hasHandlers } from '../../../../queue/src';
import { askingAction, conditionsToQuery, messagesHref, receiverPart, withQuery } from '../view/links';
import { emptyState, hiddenInputs, link, type PageContent, type View } from '../view/view';
import { capitalized, numberText } from '../view/text';
import { filterForm, filterValues, conditionLabel, conditionValue } from './filter-form';
import { listsOnlyHandlers, listActions } from './list-actions';
import { listTabs, tabName } from './list-tabs';
import { isSelectable, type MessageRow, messageTable, deliveryRow, subjectHint } from './message-table';
import type { Hindrances } from './message-words';
import { operationsView, refreshIntervalMs, type ShownOperation } from './operation-view';
import { unnamedReceiversNote } from './receivers-page';

/** The data of the page that lists deliveries. */
export interface MessagesFacts {
  readonly conditions: DeliveryConditions;
  /** The conditions as the operator has entered them, perhaps with a name for the lane. */
  readonly entered: DeliveryConditions;
  /** The name of the receiver that the conditions select. */
  readonly receiverName: string | undefined;
  readonly page: DeliveryPage;
  readonly hindrances: Hindrances;
  /** The number of matching deliveries on all pages. Undefined if counting could take long. */
  readonly count: CappedCount | undefined;
  /** The counts that the tabs show. Undefined if counting timed out. */
  readonly counts: StateCounts | undefined;
  /** When the selected handler last succeeded, if the list's search stopped before reaching that time. */
  readonly lastSuccessAt: Date | undefined;
  /** Whether this is a page of the list after the first. */
  readonly isLaterPage: boolean;
  readonly channels: readonly string[];
  readonly operations: readonly ShownOperation[];
}

/** Renders the list of deliveries with its tabs, filter and bulk actions. */
export function messagesPage(view: View, facts: MessagesFacts): PageContent {
  const { conditions, page, count, counts, operations, isLaterPage, channels } = facts;
  const title = listTitle(count, tabName(conditions));
  const isEmpty = !isLaterPage && page.deliveries.length === 0 && page.next === undefined;
  const rows = page.deliveries.map((each) => deliveryRow(each, facts.hindrances));
  const actions = isEmpty ? [] : listActions(view, facts, page.asOf);
  return {
    title,
    nav: 'messages',
    refresh: isLaterPage ? undefined : refreshIntervalMs(operations),
    main: html`${heading({ title, details: filterLimits(view, conditions), actions, isLive: true })} ${operationsView(view, operations)}
    ${card(
      { isFlush: true },
      html`<div class="toolbar">
          ${listTabs(view, conditions, counts, count)} ${filterForm(view, { values: filterValues(view, facts.entered), channels })} ${filterChips(view, facts)}
        </div>
        <a class="new" href="" data-new hidden></a>`,
      page.deliveries.length > 0 ? selectableTable(view, facts, rows) : emptyListView(view, facts),
      subjectHint(rows),
      paginationFooter(view, facts),
    )}`,
  };
}

/** Says what the filters `subject` and `tenant` leave out, so that their lists aren't taken for complete. */
function filterLimits(view: View, { subject, tenant }: DeliveryConditions): HtmlValue[] {
  if (view.hasOnlyHandlers) return [];
  return [
    subject !== undefined &&
      html`This filter leaves out published webhooks. ${link(view, withQuery('search', { q: subject }), 'See the whole story')}`,
    tenant !== undefined &&
      html`This filter finds only the tenants of handlers and queued emails. ${link(view, withQuery('search', { q: tenant }), 'Search all channels')}`,
  ];
}

/** Returns the names of the conditions that are set, except the status and state that the tab selects. */
const activeFilterNames = (conditions: DeliveryConditions): (keyof DeliveryConditions)[] =>
  (Object.keys(conditions) as (keyof DeliveryConditions)[]).filter((name) => name !== 'status' && name !== 'state');

/** Explains why a page of the list has no deliveries. */
function emptyListView({ isCommand }: View, { conditions, page }: MessagesFacts): Html {
  if (page.next !== undefined) return emptyState('No match so far', 'Older deliveries have not been searched yet.');
  if (isCommand && conditions.lane && !selectsHandlers(conditions)) {
    return emptyState('Nothing matches', unnamedReceiversNote);
  }
  if (activeFilterNames(conditions).length > 0) return emptyState('Nothing matches', 'Remove a filter to see more.');
  return emptyState('Nothing here', 'Deliveries are listed until clean-up deletes them.');
}

/**
 * Renders the link that jumps to a handler's last success. It allows two more seconds, because workers report a success
 * a moment before or after they store it.
 */
function lastSuccessLink(view: View, conditions: DeliveryConditions, at: Date): Html {
  const href = messagesHref({ ...conditions, status: 'succeeded', until: new Date(at.getTime() + 2_000) });
  return html`<a class="button slim" href="${view.root}${href}">Skip to its last success</a>`;
}

const paginationFooter = (
  view: View,
  { conditions, page: { next, searchedTo }, isLaterPage, lastSuccessAt }: MessagesFacts,
): Html | false =>
  (isLaterPage || next !== undefined) &&
  html`<footer>
    <span>${searchedTo && html`Searched back to ${view.clock.time(searchedTo)}.`}</span>
    <div class="buttons">
      ${lastSuccessAt && lastSuccessLink(view, conditions, lastSuccessAt)}
      ${isLaterPage && html`<a class="button slim" href="${view.root}${messagesHref(conditions)}">${conditions.state === 'scheduled' ? 'Soonest' : 'Newest'}</a>`}
      ${
        next !== undefined &&
        html`<a class="button slim" rel="next" href="${view.root}${messagesHref(conditions, { after: next })}"
          >${nextPageLabel(next, conditions)}</a
        >`
      }
    </div>
  </footer>`;

function nextPageLabel(cursor: string, { state }: DeliveryConditions): string {
  if (cursor === listStart) return 'Successful ones, too';
  return state === 'scheduled' ? 'Later' : 'Older';
}

/** The heading of a list, such as `3 failed deliveries`. */
function listTitle(count: CappedCount | undefined, tab: string): string {
  const adjective = tab === 'all' ? '' : `${tab.replace('succeeded', 'successful')} `;
  if (!count) return capitalized(`${adjective}deliveries`);
  if (count.count === 0) return `No ${adjective}deliveries`;
  if (count.capped) return `More than ${numberText(count.count)} ${adjective}deliveries`;
  return `${numberText(count.count)} ${adjective}${count.count === 1 ? 'delivery' : 'deliveries'}`;
}

/** Renders the active filters as chips, each with a link that removes it. */
function filterChips(view: View, { conditions, receiverName }: MessagesFacts): Html | false {
  // The channel of a handler only tells it from an email handler of the same name, so the two share a chip.
  const isPair = conditions.handler !== undefined && hasHandlers(conditions.channel ?? '');
  const filterNames = activeFilterNames(conditions).filter((name) => !isPair || name !== 'channel');
  return (
    filterNames.length > 0 &&
    html`<ul class="chips">
      ${filterNames.map((name) => {
        const { [name]: value, ...others } = conditions;
        const text = conditionValue(view, name, value, receiverName);
        const label = conditionLabel(view, name, conditions);
        return html`<li>
          <span class="dim">${label}</span> ${text}
          <a href="${view.root}${messagesHref(isPair && name === 'handler' ? { ...others, channel: undefined } : others)}" aria-label="Remove the filter ${label}"
            >×</a
          >
        </li>`;
      })}
    </ul>`
  );
}

/** Renders the table of deliveries, and the form that sends or cancels the selected rows. */
const selectableTable = (view: View, { conditions }: MessagesFacts, rows: readonly MessageRow[]): Html =>
  html`<div class="scrolls">${messageTable(view, rows, { canSelect: view.canAct })}</div>
  ${
    view.canAct &&
    rows.some(isSelectable) &&
    html`<form class="chosen" id="chosen" method="post" action="${view.root}${askingAction('selected')}" data-chosen>
      ${hiddenInputs({ token: view.token, once: view.once, back: view.here, ...conditionsToQuery(receiverPart(conditions)) })}
      <output>Selected deliveries:</output>
      ${conditions.state !== 'scheduled' && html`<button class="slim key" name="act" value="send">${listsOnlyHandlers(view, conditions) ? 'Run now' : 'Send now'}</button>`}
      <button class="slim danger" name="act" value="cancel">Cancel</button>
    </form>`
  }`;
