import type { ScanLayout } from './scan-layout.sql';
import { byBytes } from './round-robin-positions';

/** A lane in an index on `(channel, tenant, lane, …)`, by its stored columns. */
export interface StoredLane {
  readonly tenant: string;
  readonly lane: string;
}

/** A part of an index that a scan reads, from a tenant and lane on. Its ends are exclusive, and missing if open. */
interface IndexRange extends StoredLane {
  readonly tenant_end?: string;
  readonly lane_end?: string;
  /** The lowest value of the index's last column that is read: a due time or an ordering key. */
  readonly floor?: number | string;
}

/** Returns the first text that sorts after a name. PostgreSQL's text can't contain a zero byte. */
const successor = (name: string): string => `${name}\u0001`;

/** Compares two lanes as the index sorts them: by tenant, and then by lane. */
export const inIndexOrder = (a: StoredLane, b: StoredLane): number =>
  byBytes(a.tenant, b.tenant) || byBytes(a.lane, b.lane);

/**
 * Cuts an index into ranges: each busy lane from its floor, and the gaps around them. Within a tenant, the gaps are
 * separate ranges, because an index scan can stop at a lane only if the tenant is fixed. The tenant of a handler has
 * one lane, so it needs none.
 *
 * @param busyLanes sorted with {@link inIndexOrder}
 * @param floorsToTry returns the floors to try for a lane, one after the other
 */
export function splitIntoRanges<Lane extends StoredLane>(
  layout: ScanLayout,
  busyLanes: readonly Lane[],
  floorsToTry: (lane: Lane) => readonly IndexRange['floor'][],
): IndexRange[] {
  const tenantsHaveLanes = !layout.groupsAreHandlers;
  const ranges: IndexRange[] = [];
  let nextTenant = '';
  let nextLane = '';
  for (const [index, busyLane] of busyLanes.entries()) {
    const { tenant, lane } = busyLane;
    const inTenant = { tenant, tenant_end: successor(tenant) };
    const isFirstInTenant = busyLanes[index - 1]?.tenant !== tenant;
    const isLastInTenant = busyLanes[index + 1]?.tenant !== tenant;
    if (isFirstInTenant) {
      ranges.push({ tenant: nextTenant, tenant_end: tenant, lane: '' });
      nextTenant = successor(tenant);
      nextLane = '';
    }
    if (tenantsHaveLanes) ranges.push({ ...inTenant, lane: nextLane, lane_end: lane });
    nextLane = successor(lane);
    for (const floor of floorsToTry(busyLane)) ranges.push({ ...inTenant, lane, lane_end: nextLane, floor });
    if (tenantsHaveLanes && isLastInTenant) ranges.push({ ...inTenant, lane: nextLane });
  }
  return [...ranges, { tenant: nextTenant, lane: '' }];
}
