import { html, type HtmlValue } from '../../../../pages/src';
import {
  type CappedCount,
  type DeliveryConditions,
  selectsHandlers,
  type StateCounts,
} from '../../../../operations/src';
import { conditionsToQuery } from '../view/links';
import { form, menu, type View } from '../view/view';
import { deliveriesText, numberText } from '../view/text';
import { tabStates, tabName } from './list-tabs';
import { spreadChoices } from './situation-view';

/** The filter of a list of deliveries, with its total and its counts by state. */
interface ListSummary {
  readonly conditions: DeliveryConditions;
  readonly count: CappedCount | undefined;
  readonly counts: StateCounts | undefined;
}

/** Whether a list with these conditions can only contain deliveries of handlers. */
export const listsOnlyHandlers = (view: View, conditions: DeliveryConditions): boolean =>
  view.hasOnlyHandlers === true || selectsHandlers(conditions);

/** Renders the bulk buttons of a list. They act on everything that matched at `asOf`, not only on the visible rows. */
export function listActions(view: View, listed: ListSummary, asOf: Date): HtmlValue[] {
  const { conditions, count } = listed;
  const tab = tabName(conditions);
  if (['all', 'succeeded', 'cancelled'].includes(tab)) return [];
  const fields = { ...conditionsToQuery(conditions), asOf };
  const warning = scheduledCancelWarning(listed);
  const cancel =
    warning === undefined
      ? form(view, 'begin', { ...fields, kind: 'cancel' }, html`<button class="danger">Cancel all</button>`)
      : menu(view, {
          label: 'Cancel all',
          action: 'begin',
          fields,
          explanation: warning,
          name: 'kind',
          choices: [
            { value: 'cancel', label: `Cancel ${count ? deliveriesText(count.count, count.capped) : 'all of them'}` },
          ],
        });
  const ofHandlers = listsOnlyHandlers(view, conditions);
  // Sending due deliveries only ends the holds of their receivers.
  const canStart = ['failed', 'retrying', 'waiting', 'pending'].includes(tab) || (tab === 'due' && !ofHandlers);
  const sendLabel = ofHandlers ? 'Run all now' : 'Send all';
  const order = ofHandlers
    ? 'One runs first; the others follow when it has succeeded.'
    : 'One goes first to each receiver; the others follow when it has arrived.';
  const start = menu(view, {
    label: tab === 'failed' ? 'Retry all' : sendLabel,
    isKey: true,
    action: 'begin',
    fields: { ...fields, kind: tab === 'failed' ? 'retry' : 'send' },
    explanation: warning === undefined ? order : `${order} Scheduled ones keep their time.`,
    name: 'over',
    choices: spreadChoices,
  });
  return [canStart && start, cancel];
}

/** The warning that "Cancel all" also cancels scheduled deliveries. Undefined if the list has none. */
function scheduledCancelWarning({ conditions, counts }: ListSummary): string | undefined {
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
