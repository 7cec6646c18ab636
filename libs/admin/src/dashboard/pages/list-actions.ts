import { html, type HtmlValue } from '../../../../pages/src';
import { type DeliveryConditions, selectsHandlers, type StateCounts } from '../../../../operations/src';
import { askingAction, conditionsToQuery, confirmHref } from '../view/links';
import { link, menu, type View } from '../view/view';
import { numberText } from '../view/text';
import { tabStates, tabName } from './list-tabs';
import { probeExplanation, spreadChoices } from './situation-view';

/** The filter of a list of deliveries, with its counts by state. */
interface ListSummary {
  readonly conditions: DeliveryConditions;
  readonly counts: StateCounts | undefined;
}

/** Whether a list with these conditions can only contain deliveries of handlers. */
export const listsOnlyHandlers = (view: View, conditions: DeliveryConditions): boolean =>
  view.hasOnlyHandlers === true || selectsHandlers(conditions);

/**
 * Renders the bulk buttons of a list. They act on all its pages: the menu on what matched at `asOf`, and a cancel on
 * what its confirmation counts.
 */
export function listActions(view: View, listed: ListSummary, asOf: Date): HtmlValue[] {
  const { conditions } = listed;
  const tab = tabName(conditions);
  if (['all', 'succeeded', 'cancelled'].includes(tab)) return [];
  const fields = { ...conditionsToQuery(conditions), asOf };
  const warning = scheduledCancelWarning(listed);
  const cancel =
    view.canAct &&
    html`<a class="button danger" href="${view.root}${confirmHref('cancel', conditions)}">Cancel all</a>`;
  const ofHandlers = listsOnlyHandlers(view, conditions);
  // Sending due deliveries only ends the holds of their receivers.
  const canStart = ['failed', 'retrying', 'waiting', 'pending'].includes(tab) || (tab === 'due' && !ofHandlers);
  const sendLabel = ofHandlers ? 'Run all now' : 'Send all';
  const kind = tab === 'failed' ? 'retry' : 'send';
  const details = link(view, confirmHref(kind, conditions), 'See what this includes');
  const start = menu(view, {
    label: tab === 'failed' ? 'Retry all' : sendLabel,
    isKey: true,
    action: askingAction('begin'),
    fields: { ...fields, kind },
    explanation: html`${probeExplanation} ${warning !== undefined && 'Scheduled ones keep their time.'} ${details}`,
    name: 'over',
    choices: spreadChoices,
  });
  return [canStart && start, cancel];
}

/** The warning that "Cancel all" also cancels scheduled deliveries. Undefined if the list has none. */
export function scheduledCancelWarning({ conditions, counts }: ListSummary): string | undefined {
  const states = tabStates(conditions);
  if (!states.includes('scheduled')) return undefined;
  if (states.length === 1) return 'All of them are scheduled for later.';
  if (counts?.scheduled.capped !== false) return 'Those that are scheduled for later are cancelled too.';
  const { count } = counts.scheduled;
  const verb = count === 1 ? 'is' : 'are';
  return count === 0
    ? undefined
    : `${numberText(count)} of them ${verb} scheduled for later, and ${verb} cancelled too.`;
}
