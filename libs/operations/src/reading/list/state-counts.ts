import { type DeliveryStatus, type PendingState, type SqlRunner, stateSql } from '../../../../queue/src';
import type { DeliveryConditions } from '../../core/conditions';
import { walkSubjectSql } from './list.sql';
import type { Selection } from './selection';
import type { CappedCount } from '../../core/views';

/** The state of a pending delivery, or the status of an ended one. Every delivery is counted under exactly one. */
export type CountedState = PendingState | Exclude<DeliveryStatus, 'pending'>;

/** The number of deliveries in each state. A capped count is a lower bound, because not all candidates were checked. */
export type StateCounts = Readonly<Record<CountedState, CappedCount>>;

/** The status or pending states that one statement counts. */
type StateGroup = Pick<DeliveryConditions, 'status' | 'state'>;

/**
 * The states that each statement of a count by state covers. Running and due deliveries are in the same index ranges,
 * so one statement counts both.
 */
const stateGroups: readonly StateGroup[] = [
  { state: ['running', 'due'] },
  { state: 'retrying' },
  { state: 'scheduled' },
  { status: 'failed' },
  { status: 'succeeded' },
  { status: 'cancelled' },
];

/**
 * The maximum number of rows that one statement of a count by state checks. Open pages repeat the counts every few
 * seconds, also during an outage.
 */
export const maxCheckedRows = 5_000;

/** Builds the statement that counts a selection's deliveries by state. Rows that don't match are counted under null. */
function countsSql(selection: Selection): string {
  const name = selection.states ? stateSql : 'd.status';
  return `WITH RECURSIVE ${selection.chosen}
SELECT name, count(*)::integer AS count
  FROM (SELECT m.* FROM chosen CROSS JOIN LATERAL (${selection.candidates(name, maxCheckedRows)}) m (name)
         LIMIT ${maxCheckedRows}) seen
 GROUP BY name`;
}

/** The states that a group counts. */
const statesOf = ({ state, status }: StateGroup): string[] => [state ?? status!].flat();

/**
 * Counts the deliveries of a subject in each state, with one statement that checks its newest ones. No index has both a
 * subject and a state.
 *
 * @param selection has the other conditions
 */
export async function countSubjectStates(run: SqlRunner, selection: Selection, subject: string): Promise<StateCounts> {
  const maxRows = maxCheckedRows * stateGroups.length;
  const text = `
SELECT CASE WHEN ${selection.allConditionsSql} THEN CASE d.status WHEN 'pending' THEN ${stateSql} ELSE d.status END END AS name,
       count(*)::integer AS count
  FROM (${walkSubjectSql(selection, subject)} LIMIT ${maxRows}) d GROUP BY 1`;
  const rows = await run<{ name: string | null; count: number }>(text, selection.values);
  const capped = rows.reduce((sum, { count }) => sum + count, 0) === maxRows;
  const countOf = (name: string): CappedCount => ({ count: rows.find((row) => row.name === name)?.count ?? 0, capped });
  return Object.fromEntries(stateGroups.flatMap(statesOf).map((name) => [name, countOf(name)])) as StateCounts;
}

/** Counts the deliveries in each state, checking a limited number of rows for each. */
export async function countStates(run: SqlRunner, select: (part: StateGroup) => Selection): Promise<StateCounts> {
  const counts: Record<string, CappedCount> = {};
  for (const selection of stateGroups.map((part) => select(part))) {
    const rows = await run<{ name: string | null; count: number }>(countsSql(selection), selection.values);
    const capped = rows.reduce((sum, { count }) => sum + count, 0) === maxCheckedRows;
    for (const name of selection.states ?? selection.statuses) {
      counts[name] = { count: rows.find((row) => row.name === name)?.count ?? 0, capped };
    }
  }
  return counts as StateCounts;
}
