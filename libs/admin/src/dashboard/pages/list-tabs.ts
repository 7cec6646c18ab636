import { html, type Html, tabs } from '../../../../pages/src';
import {
  type CappedCount,
  type CountedState,
  type DeliveryConditions,
  type StateCounts,
  statesOf,
} from '../../../../operations/src';
import { pendingStates } from '../../../../queue/src';
import { messagesHref, waitingOnes } from '../view/links';
import { live, type View } from '../view/view';
import { capitalized, numberText } from '../view/words';

type Tab = Pick<DeliveryConditions, 'status' | 'state'>;

const endings = ['failed', 'succeeded', 'cancelled'] as const;
const singles: readonly Tab[] = [
  ...pendingStates.map((state) => ({ state })),
  ...endings.map((status) => ({ status })),
];

/** A tab says `1,000+` instead of a count that was cut short. */
const many = 1_000;

/** The states of the deliveries that a list can have. */
export function statesIn({ status, state }: Tab): readonly CountedState[] {
  const states = statesOf({ status, state });
  if (states) return states;
  if (status === undefined) return [...pendingStates, ...endings];
  return status === 'pending' ? pendingStates : [status];
}

/** Such as `failed`, `waiting` or `running or due`. */
export function tabName(tab: Tab): string {
  if (!statesOf(tab)) return tab.status ?? 'all';
  return statesIn(tab).join() === waitingOnes.state.join() ? 'waiting' : statesIn(tab).join(' or ');
}

export function tabCount(tab: Tab, counts: StateCounts): CappedCount {
  const parts = statesIn(tab).map((state) => counts[state]);
  return { count: parts.reduce((sum, { count }) => sum + count, 0), capped: parts.some(({ capped }) => capped) };
}

/** A small lower limit would look like the count, so it is left out. */
const countText = ({ count, capped }: CappedCount): string | false =>
  capped ? count >= many && `${numberText(many)}+` : numberText(count);

/** A list of several pending states, which links can ask for, gets a further tab. */
export function listTabs(view: View, conditions: DeliveryConditions, counts: StateCounts | undefined): Html {
  const { status, state, ...others } = conditions;
  const isCurrent = (tab: Tab): boolean => tabName(tab) === tabName(conditions);
  const further = [{}, ...singles].some(isCurrent) ? [] : [{ status, state }];
  const choices = [{}, ...further, ...singles].map((tab) => ({
    label: html`${capitalized(tabName(tab))} <span class="count">${counts && countText(tabCount(tab, counts))}</span>`,
    href: view.root + messagesHref({ ...others, ...tab }),
    isCurrent: isCurrent(tab),
  }));
  return live('tabs', tabs('State', choices));
}
