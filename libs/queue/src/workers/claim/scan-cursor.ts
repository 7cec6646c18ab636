// A scan visits the groups that have due deliveries in the byte order of their names, and the members of each group in
// the same way. It visits each member at most once, and doesn't wrap around. A new process starts at the first group
// and at each group's first member. After a scan, the position among the groups moves to the first of these that
// exists:
//
// 1. The first group that the scan left waiting after the last group that got something.
// 2. The group after the last one that the scan visited, if it ran out of slots or lookups.
// 3. The first group, where a new round begins.
//
// The position among each group's members moves by the same rules, and the second one also applies if the group ran out
// of capacity. A group that had no capacity and got nothing keeps its position. A group or member whose first delivery
// becomes due during a round waits for the next round. Deliveries with and without an ordering key have separate scans
// and positions, but the same limits. From an ordering key, a scan takes only the head.
//
// Another scan follows at once if the round isn't over, or if the last scan claimed something and left deliveries in a
// member that still has capacity. Otherwise, the end of a send, a wake-up or a poll starts the next one.
//
// Slow members queue up. A member joins the slow lane queue if a scan gave it nothing and it still has no capacity,
// provided that it is slow, or unknown while no spare slot is left. From the time that two members are queued until the
// queue is empty, each scan is a detour if a queued member has capacity. A detour starts at the first such member,
// fills at most `min(spare, free − 1)` slots, and leaves the position among the groups as it is. There is no detour
// while that number is zero. Before the round serves a slow group again, the slow groups whose last turn was earlier
// join the queue too. If all groups that are left in a round are queued, the round begins again.
import { type Position, RoundRobinPositions, type ScannedPart } from './round-robin-positions';

/** What a scan did in one member of a group, usually a lane of a tenant; see `ScanLayout`. */
export interface Visit {
  readonly group: string;
  readonly member: string;
  /** How many index lookups the scan has made, up to and including this visit. */
  readonly lookups: number;
  /** Whether the scan began this group at the cursor's position instead of its first member. */
  readonly resumed: boolean;
  /** How many deliveries of the member the scan tried to lock. */
  readonly taken: number;
  /** Whether the scan left due deliveries in the member. */
  readonly hasMore: boolean;
  /** Whether the scan left deliveries because the group had no capacity, or skipped the rest of a handler. */
  readonly isFull: boolean;
  /** The next member of the round, if the scan left the group here. */
  readonly nextMember: string | null;
  /** Whether the lane is on hold. Scans of ordering keys don't report this. */
  readonly isHeld?: boolean;
  /** Whether the lane is on hold and its deliveries should be parked. Scans of ordering keys don't report this. */
  readonly toPark?: boolean;
  /** A destination in the member that this process can't run. */
  readonly unknown?: string | null;
  /** The ordering key to continue with, or `''` after the last one. Null if a scan of keys skipped the member. */
  readonly nextKey?: string | null;
  /**
   * Whether a scan of keys read only a few of them, because other processes run the handler and nothing had expired.
   * The further keys can wait for the next change.
   */
  readonly isGlance?: boolean | null;
  /** The ids of the heads of ordering keys behind which deliveries should be put to sleep. */
  readonly blocking?: readonly string[] | null;
}

/** Which members (usually lanes) a scan visited, and where it stopped. */
export interface ScanReport {
  /** The scan's visits to members, in the order in which it made them. */
  readonly visits: readonly Visit[];
  /** The next group of the round, if the scan stopped before it. */
  readonly nextGroup: string | null;
  /** The time of the scan, by the database's clock, in microseconds since 1970. */
  readonly now: number;
}

/**
 * Where a scan starts. Groups and members (usually tenants and their lanes) that are not listed start with their first
 * member or key.
 */
export interface ScanStart {
  /** The position among the groups, or undefined for the first group. */
  readonly group: Position | undefined;
  /** The position among the members of each group. */
  readonly members: ReadonlyMap<string, Position>;
  /** The position among the ordering keys of each member. */
  readonly keys: ReadonlyMap<string, Position>;
  /** How often {@link ScanCursor.changed} was called before this scan. */
  readonly change: number;
  /** The number of this scan among those of its cursor, from 1. */
  readonly scan: number;
}

/** Where an extra scan starts, which serves a slow member (usually a lane) outside the order of the round. */
export interface Detour {
  readonly group: string;
  /** The member to start at. Default: the cursor's position in the group */
  readonly member?: string | undefined;
}

/** The scan that claimed a delivery. The cursor goes back into that scan's round if the delivery is returned. */
export interface ClaimOrigin extends Pick<ScanReport, 'now'> {
  readonly start: ScanStart;
}

/** All visits of one scan to the members of one group (usually the lanes of a tenant). */
interface GroupVisits {
  readonly visits: Visit[];
  lastVisit: Visit;
}

/** What a scan did in one group (usually a tenant) as a whole. */
interface GroupResult extends Pick<Visit, 'group' | 'taken' | 'hasMore'> {
  /** Whether the group needs no further scan. */
  readonly isFinished: boolean;
}

/**
 * The name under which the cursor keeps its position in the list of groups (usually tenants), of which there is only
 * one.
 */
const groupList = '';

/**
 * The round-robin position of the scans of one claim path: among the groups (usually tenants), among each group's
 * members (usually lanes), and among each member's keys. A scan continues where the last one stopped, so that all get
 * their turn. Scans end when they have seen everything since the last change.
 *
 * One pass through one of these lists is a round. It only steps to names that had a due delivery when it began.
 * Otherwise, names that keep rising, such as order numbers, would keep it from ever returning to the first ones. For
 * the same reason, a position is a name that such a step has found.
 */
export class ScanCursor {
  /** The position among the groups (usually tenants). */
  private readonly groups = new RoundRobinPositions();
  /** The position among the members of each group (usually the lanes of a tenant). */
  private readonly members = new RoundRobinPositions();
  /** The position among the ordering keys of each member (usually a lane). */
  private readonly keys = new RoundRobinPositions();
  /** How often {@link changed} has been called to announce that deliveries may be due. */
  private changeCount = 0;
  /** How many scans have started from this cursor. */
  private scanCount = 0;
  /** The value of `changeCount` after which scans have seen all groups (usually tenants), if they have. */
  private completeForChange: number | undefined;
  /** Where the next scan starts instead of the round's position, if it is an extra scan. */
  private pendingDetour: Detour | undefined;

  /** Announces that deliveries may have become due anywhere, so that scans must see everything again. */
  changed(): void {
    this.changeCount += 1;
  }

  /** Whether another scan would find nothing new. */
  get isDone(): boolean {
    return this.completeForChange === this.changeCount;
  }

  /** Whether the round continues at the first group (usually a tenant). */
  get isAtStart(): boolean {
    return this.groups.positions().size === 0;
  }

  /** The group (usually a tenant) at which the round continues, or `''` at its start. */
  get nextGroup(): string {
    return this.groups.positions().get(groupList)?.next ?? '';
  }

  /** Makes the next scan start at the detour. That scan keeps the position among the groups (usually tenants). */
  detourTo(detour: Detour): void {
    this.pendingDetour = detour;
  }

  /** Makes the next scan begin at the first group (usually a tenant). */
  restart(): void {
    this.groups.restart(groupList);
  }

  /** Makes the next scan begin this group (usually a tenant) at its first member. */
  restartGroup(group: string): void {
    this.members.restart(group);
  }

  /** Makes the next scan begin this member (usually a lane) at its first ordering key. */
  restartMember(member: string): void {
    this.keys.restart(member);
  }

  /** Whether the next scan begins this member (usually a lane) after its first ordering key. */
  isAmongKeys(member: string): boolean {
    return this.keys.isMidway(member);
  }

  /** Returns where the next scan starts, and uses up a pending detour. Call it once for each scan. */
  start(): ScanStart {
    const detour = this.pendingDetour;
    this.pendingDetour = undefined;
    this.scanCount += 1;
    const members = this.members.positions();
    const keys = this.keys.positions();
    // A detour does move the position among the members, because a scan of a full group sees only the member there.
    if (detour?.member !== undefined) {
      members.set(detour.group, { next: detour.member, round: members.get(detour.group)?.round, isJump: true });
    }
    const group: Position | undefined = detour
      ? { next: detour.group, round: undefined, isJump: true }
      : this.groups.positions().get(groupList);
    return { group, members, keys, change: this.changeCount, scan: this.scanCount };
  }

  /** Gives a member (usually a lane) its turn again, because its delivery was returned without an attempt. */
  returnToMember({ start, now }: ClaimOrigin, group: string, member: string): void {
    const round = start.members.get(group)?.round ?? now;
    this.members.rewindTo(group, { next: member, round }, start.scan);
  }

  /** Gives an ordering key its turn again, because its delivery was returned without an attempt. */
  returnToKey({ start, now }: ClaimOrigin, member: string, key: string): void {
    const round = start.keys.get(member)?.round ?? now;
    this.keys.rewindTo(member, { next: key, round }, start.scan);
  }

  /**
   * Moves the positions among keys, members (usually lanes) and groups (usually tenants) to where a scan stopped.
   *
   * @param claimedCount how many deliveries the scan could lock
   */
  advance(start: ScanStart, report: ScanReport, claimedCount: number): void {
    const takenCount = report.visits.reduce((sum, { taken }) => sum + taken, 0);
    const lockedAll = claimedCount === takenCount;
    const origin = { start, now: report.now };
    const results = groupVisits(report.visits).map((group): GroupResult => ({
      group: group.lastVisit.group,
      taken: Math.max(...group.visits.map(({ taken }) => taken)),
      hasMore: group.visits.some(({ hasMore }) => hasMore),
      isFinished: this.advanceMembers(group, origin, lockedAll),
    }));
    this.completeForChange = undefined;
    const isDetour = start.group?.isJump === true;
    if (isDetour) return;
    this.advanceGroups(results, report.nextGroup, origin);
    if (hasVisitedEverything(start, report)) {
      // The other groups and members have nothing due, so they need no positions.
      this.members.keepOnly(new Set(results.map(({ group }) => group)));
      this.keys.keepOnly(new Set(report.visits.map(({ member }) => member)));
    }
  }

  /**
   * Moves the position among the groups (usually tenants) after a scan, and records whether all groups have now been
   * seen.
   */
  private advanceGroups(results: readonly GroupResult[], nextGroup: string | null, { start, now }: ClaimOrigin): void {
    const part: ScannedPart = {
      requestedStart: start.group,
      stoppedEarly: nextGroup !== null,
      next: firstPassedOver(results)?.group ?? nextGroup ?? '',
      hasGaps: results.some(({ isFinished }) => !isFinished),
    };
    const sawAllGroups = this.groups.advance(groupList, part, start.change, now);
    if (sawAllGroups) this.completeForChange = start.change;
  }

  /**
   * Moves the position among the members of one group (usually the lanes of a tenant) after a scan.
   *
   * @returns whether the group needs no further scan. A group without capacity gets one when a send ends
   */
  private advanceMembers({ visits, lastVisit }: GroupVisits, origin: ClaimOrigin, lockedAll: boolean): boolean {
    let hasGaps = false;
    for (const visit of visits) {
      const isFinished = this.advanceKeys(visit, origin, lockedAll);
      if (!isFinished) hasGaps = true;
    }
    const { group, resumed, isFull, nextMember } = lastVisit;
    // A full group that got nothing has had no turn, so it keeps its position.
    if (isFull && visits.every(({ taken }) => taken === 0)) return true;
    const part: ScannedPart = {
      requestedStart: origin.start.members.get(group),
      hasWrapped: !resumed,
      stoppedEarly: nextMember !== null,
      next: firstPassedOver(visits)?.member ?? nextMember ?? '',
      hasGaps,
    };
    const sawAllMembers = this.members.advance(group, part, origin.start.change, origin.now);
    return sawAllMembers || isFull;
  }

  /**
   * Moves the position among the ordering keys of one member (usually a lane) after a scan.
   *
   * @returns whether the member needs no further scan. A member without capacity gets one when a send ends
   */
  private advanceKeys(visit: Visit, { start, now }: ClaimOrigin, lockedAll: boolean): boolean {
    const { member, nextKey, taken, hasMore, isGlance } = visit;
    if (typeof nextKey !== 'string') return true;
    const part: ScannedPart = {
      requestedStart: start.keys.get(member),
      stoppedEarly: nextKey !== '',
      next: nextKey,
      hasGaps: false,
      hadNoCapacity: hasMore && taken === 0,
    };
    const sawAllKeys = this.keys.advance(member, part, start.change, now);
    const waitsForCapacity = hasMore && lockedAll;
    return sawAllKeys || waitsForCapacity || isGlance === true;
  }
}

/** Collects a scan's visits by group (usually a tenant), in the order in which the scan entered the groups. */
function groupVisits(visits: readonly Visit[]): GroupVisits[] {
  const byGroup = new Map<string, GroupVisits>();
  for (const visit of visits) {
    const group = byGroup.get(visit.group);
    if (group) {
      group.visits.push(visit);
      group.lastVisit = visit;
    } else {
      byGroup.set(visit.group, { visits: [visit], lastVisit: visit });
    }
  }
  return [...byGroup.values()];
}

/** Whether a single scan has visited all members of all groups (usually lanes and tenants), from first to last. */
function hasVisitedEverything(start: ScanStart, { visits, nextGroup }: ScanReport): boolean {
  const visitedAllGroups = !start.group && nextGroup === null;
  return visitedAllGroups && visits.every(({ resumed, nextMember }) => !resumed && nextMember === null);
}

/**
 * Returns the first group or member (usually tenant or lane) that was left waiting after the last one that got slots.
 * It must be next, or those before it would take each slot that frees up.
 */
function firstPassedOver<Result extends Pick<Visit, 'taken' | 'hasMore'>>(
  results: readonly Result[],
): Result | undefined {
  const lastServedIndex = results.findLastIndex(({ taken }) => taken > 0);
  if (lastServedIndex < 0) return undefined;
  return results.slice(lastServedIndex + 1).find(({ hasMore }) => hasMore);
}
