import { type DeliveryStatus, type PendingState, stateSql, type WorkerStatement } from '../../../queue/src';
import type { DeliveryConditions } from './conditions';
import type { Selection } from './selection';
import type { CappedCount } from './views';

/** Every delivery is counted under exactly one of these. */
export type CountedState = PendingState | Exclude<DeliveryStatus, 'pending'>;

/** A capped count is a lower limit, because not all candidates were checked. */
export type StateCounts = Readonly<Record<CountedState, CappedCount>>;

type Part = Pick<DeliveryConditions, 'status' | 'state'>;

/** Running and due deliveries are in the same ranges of the indexes, so one statement counts both. */
const parts: readonly Part[] = [
  { state: ['running', 'due'] },
  { state: 'retrying' },
  { state: 'scheduled' },
  { status: 'failed' },
  { status: 'succeeded' },
  { status: 'cancelled' },
];

/** Rows that a statement checks. Open pages repeat the counts every few seconds, also during an outage. */
const mostChecked = 5_000;

/** Rows that don't match are counted under null. */
function countsSql(selection: Selection): string {
  const name = selection.states ? stateSql : 'd.status';
  return `WITH RECURSIVE ${selection.chosen}
SELECT name, count(*)::integer AS count
  FROM (SELECT m.* FROM chosen CROSS JOIN LATERAL (${selection.candidates(name, mostChecked)}) m (name) LIMIT ${mostChecked}) seen
 GROUP BY name`;
}

export async function countStates(run: WorkerStatement, select: (part: Part) => Selection): Promise<StateCounts> {
  const counts: Record<string, CappedCount> = {};
  for (const selection of parts.map((part) => select(part))) {
    const rows = await run<{ name: string | null; count: number }>(countsSql(selection), selection.values);
    const capped = rows.reduce((sum, { count }) => sum + count, 0) === mostChecked;
    for (const name of selection.states ?? selection.statuses) {
      counts[name] = { count: rows.find((row) => row.name === name)?.count ?? 0, capped };
    }
  }
  return counts as StateCounts;
}
