import { type Position, RoundRobinPositions } from './round-robin-positions';

/** What a scan did in one member of a group; see `ScanLayout`. */
export interface Visit {
  readonly group: string;
  readonly member: string;
  /** Index lookups of the scan so far. */
  readonly lookups: number;
  /** The scan began this group at its position. */
  readonly resumed: boolean;
  /** Number of deliveries that it tried to lock. */
  readonly taken: number;
  /** The scan left due deliveries in the member. */
  readonly hasMore: boolean;
  /** The scan left them because the group had no room. Also set if it skipped a whole handler. */
  readonly isFull: boolean;
  /** The next member of the round, if the scan left the group here. */
  readonly nextMember: string | null;
  /** Unordered deliveries only: the lane is held. */
  readonly isHeld?: boolean;
  /** Unordered deliveries only: the lane is held, and its deliveries should be parked. */
  readonly toPark?: boolean;
  /** A destination in the member that this process can't run. */
  readonly unknown?: string | null;
  /** Ordered deliveries only: the key to continue with, or empty after the last one. Null if the member was skipped. */
  readonly nextKey?: string | null;
  /**
   * Ordered deliveries only: other processes run the handler and nothing had expired, so its further keys can wait for
   * the next change.
   */
  readonly isGlance?: boolean | null;
  /** Ordered deliveries only: heads behind which deliveries should be put to sleep. */
  readonly blocking?: readonly string[] | null;
}

/** What a scan did. */
export interface ScanReport {
  /** In the order of the scan. */
  readonly visits: readonly Visit[];
  /** The next group of the round, if the scan stopped before it. */
  readonly nextGroup: string | null;
  /** By the database's clock, in microseconds since 1970. */
  readonly now: number;
}

/** Where a scan starts. Groups and members that are not listed start with their first member or key. */
export interface ScanStart {
  readonly group: Position | undefined;
  readonly members: ReadonlyMap<string, Position>;
  readonly keys: ReadonlyMap<string, Position>;
  /** Number of changes so far. */
  readonly change: number;
  /** Number of scans so far. */
  readonly scan: number;
}

/** Where an extra scan starts. */
export interface Detour {
  readonly group: string;
  /** Default: the group's position */
  readonly member?: string | undefined;
}

/** A scan in which a delivery had its turn. */
export interface Turn extends Pick<ScanReport, 'now'> {
  readonly start: ScanStart;
}

/**
 * The position of the scans of one claim path: among the groups, among each group's members, and among each member's
 * keys. A scan continues where the last one stopped, so that all get their turn. Scans end when they have seen
 * everything since the last change.
 *
 * A walk through one of these lists is a round. It only steps to names that had a due delivery when it began.
 * Otherwise, names that keep rising, such as order numbers, would keep it from ever returning to the first ones. For
 * the same reason, a position is a name that such a step has found.
 */
export class ScanCursor {
  private readonly groups = new RoundRobinPositions();
  private readonly members = new RoundRobinPositions();
  private readonly keys = new RoundRobinPositions();
  private change = 0;
  private scans = 0;
  /** The change after which all groups were seen. */
  private seen: number | undefined;
  private detour: Detour | undefined;

  /** Deliveries may have become due anywhere. */
  changed(): void {
    this.change += 1;
  }

  /** Whether another scan would find nothing new. */
  get isDone(): boolean {
    return this.seen === this.change;
  }

  get isAtStart(): boolean {
    return this.groups.positions().size === 0;
  }

  /** The group at which the round goes on; empty at its start. */
  get nextGroup(): string {
    return this.groups.positions().get('')?.next ?? '';
  }

  /** The next scan starts there, and leaves the position among the groups as it is. */
  detourTo(place: Detour): void {
    this.detour = place;
  }

  /** The next scan begins at the first group. */
  restart(): void {
    this.groups.restart('');
  }

  /** The next scan begins this group at its first member. */
  restartGroup(group: string): void {
    this.members.restart(group);
  }

  /** The next scan begins this member at its first key. */
  restartMember(member: string): void {
    this.keys.restart(member);
  }

  /** Whether the next scan begins this member after its first key. */
  isAmongKeys(member: string): boolean {
    return this.keys.isMidway(member);
  }

  /** Call once for each scan. */
  start(): ScanStart {
    const { detour, change } = this;
    const [members, keys] = [this.members.positions(), this.keys.positions()];
    this.detour = undefined;
    this.scans += 1;
    if (!detour) return { group: this.groups.positions().get(''), members, keys, change, scan: this.scans };
    // The position among the members does move on, because a scan of a full group sees only the member there.
    if (detour.member !== undefined) {
      members.set(detour.group, { next: detour.member, round: members.get(detour.group)?.round, isJump: true });
    }
    return { group: { next: detour.group, round: undefined, isJump: true }, members, keys, change, scan: this.scans };
  }

  /** A delivery was returned without an attempt, so its member has not had its turn. */
  returnToMember({ start, now }: Turn, group: string, member: string): void {
    this.members.returnTo(group, { next: member, round: start.members.get(group)?.round ?? now }, start.scan);
  }

  /** The same for its key. */
  returnToKey({ start, now }: Turn, member: string, key: string): void {
    this.keys.returnTo(member, { next: key, round: start.keys.get(member)?.round ?? now }, start.scan);
  }

  /** @param claimed number of deliveries that the scan could lock */
  advance(start: ScanStart, { visits, nextGroup, now }: ScanReport, claimed: number): void {
    const byGroup = new Map<string, Visit[]>();
    for (const visit of visits) {
      const earlier = byGroup.get(visit.group);
      if (earlier) earlier.push(visit);
      else byGroup.set(visit.group, [visit]);
    }
    const gotAll = claimed === visits.reduce((sum, { taken }) => sum + taken, 0);
    const groups = [...byGroup].map(([name, members]) => ({
      name,
      taken: Math.max(...members.map(({ taken }) => taken)),
      hasMore: members.some(({ hasMore }) => hasMore),
      isSeen: this.advanceMembers(members, { start, now }, gotAll),
    }));
    this.seen = undefined;
    if (start.group?.isJump) return;
    const isCut = nextGroup !== null;
    const next = passedOver(groups)?.name ?? nextGroup ?? '';
    const step = { asked: start.group, isCut, next, hasGaps: groups.some(({ isSeen }) => !isSeen) };
    if (this.groups.advance('', step, start.change, now)) this.seen = start.change;

    if (start.group || isCut || visits.some((visit) => visit.resumed || visit.nextMember !== null)) return;
    this.members.keepOnly(new Set(byGroup.keys()));
    this.keys.keepOnly(new Set(visits.map(({ member }) => member)));
  }

  /** @returns whether the group needs no further scan. One without room gets it when a send ends */
  private advanceMembers(members: readonly Visit[], turn: Turn, gotAll: boolean): boolean {
    const hasGaps = members.filter((visit) => !this.advanceKeys(visit, turn, gotAll)).length > 0;
    const { group, resumed, isFull, nextMember } = members.at(-1)!;
    // It has had no turn, so it keeps its position.
    if (isFull && members.every(({ taken }) => taken === 0)) return true;
    const step = {
      asked: turn.start.members.get(group),
      hasWrapped: !resumed,
      isCut: nextMember !== null,
      next: passedOver(members)?.member ?? nextMember ?? '',
      hasGaps,
    };
    return this.members.advance(group, step, turn.start.change, turn.now) || isFull;
  }

  /** @returns the same for a member */
  private advanceKeys(
    { member, nextKey, taken, hasMore, isGlance }: Visit,
    { start, now }: Turn,
    gotAll: boolean,
  ): boolean {
    if (typeof nextKey !== 'string') return true;
    const step = {
      asked: start.keys.get(member),
      isCut: nextKey !== '',
      next: nextKey,
      hasGaps: false,
      hadNoRoom: hasMore && taken === 0,
    };
    return this.keys.advance(member, step, start.change, now) || (hasMore && gotAll) || isGlance === true;
  }
}

/**
 * The first one that got nothing after others had taken slots. It is next, or those before it would take each slot that
 * frees up.
 */
function passedOver<T extends Pick<Visit, 'taken' | 'hasMore'>>(all: readonly T[]): T | undefined {
  const last = all.findLastIndex(({ taken }) => taken > 0);
  return last < 0 ? undefined : all.slice(last + 1).find(({ hasMore }) => hasMore);
}
