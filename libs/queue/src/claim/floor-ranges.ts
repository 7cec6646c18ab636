import { handlersFirst, type ScanLayout } from './scan-layout.sql';
import { byBytes } from './round-robin-positions';

/** A lane in an index on `(channel, tenant, lane, …)`, by its stored columns. */
export interface Place {
  readonly tenant: string;
  readonly lane: string;
}

/** A part of such an index. Its ends are exclusive, and missing if it is open. */
interface Range extends Place {
  readonly tenant_end?: string;
  readonly lane_end?: string;
  /** The lowest value of the index's last column. */
  readonly floor?: number | string;
}

/** The first text that sorts after a name. PostgreSQL's text can't contain a zero byte. */
const after = (name: string): string => `${name}\u0001`;

export const inIndexOrder = (a: Place, b: Place): number => byBytes(a.tenant, b.tenant) || byBytes(a.lane, b.lane);

/**
 * Cuts an index into ranges: each busy lane from its floor, and the gaps around them. Within a tenant, the gaps are
 * separate ranges, because an index scan can stop at a lane only if the tenant is fixed. The tenant of a handler has
 * one lane, so it needs none.
 *
 * @param busy sorted with {@link inIndexOrder}
 * @param floorsOf the floors to try for a lane, one after the other
 */
export function rangesOf<Busy extends Place>(
  layout: ScanLayout,
  busy: readonly Busy[],
  floorsOf: (lane: Busy) => readonly Range['floor'][],
): Range[] {
  const hasLanes = layout !== handlersFirst;
  const ranges: Range[] = [];
  let [nextTenant, nextLane] = ['', ''];
  for (const [index, each] of busy.entries()) {
    const { tenant, lane } = each;
    const inTenant = { tenant, tenant_end: after(tenant) };
    if (busy[index - 1]?.tenant !== tenant) {
      ranges.push({ tenant: nextTenant, tenant_end: tenant, lane: '' });
      [nextTenant, nextLane] = [after(tenant), ''];
    }
    if (hasLanes) ranges.push({ ...inTenant, lane: nextLane, lane_end: lane });
    nextLane = after(lane);
    for (const floor of floorsOf(each)) ranges.push({ ...inTenant, lane, lane_end: nextLane, floor });
    if (hasLanes && busy[index + 1]?.tenant !== tenant) ranges.push({ ...inTenant, lane: nextLane });
  }
  return [...ranges, { tenant: nextTenant, lane: '' }];
}
