/** What a scan did in one member of a group; see `ScanLayout`. */
export interface Visit {
  readonly group: string;
  readonly member: string;
  /** Index lookups of the scan so far. */
  readonly lookups: number;
  /** The scan skipped the first members of this group. */
  readonly resumed: boolean;
  /** Number of deliveries that it tried to lock. */
  readonly taken: number;
  /** The scan left due deliveries in the member. */
  readonly hasMore: boolean;
  /** The scan left them because the group had no room. Also set if it skipped a whole handler. */
  readonly isFull: boolean;
  /** The scan left the group here, although further members follow. */
  readonly isCut: boolean;
  /** Unordered deliveries only: the lane is held, and its deliveries should be parked. */
  readonly toPark?: boolean;
  /** A destination in the member that this process can't run. */
  readonly unknown?: string | null;
  /** Ordered deliveries only: the key to continue with, or empty after the last one. Null if the member was skipped. */
  readonly nextKey?: string | null;
  /** Ordered deliveries only: other processes run the handler and nothing had expired, so its further keys can wait for the next change. */
  readonly isGlance?: boolean | null;
  /** Ordered deliveries only: heads behind which deliveries should be put to sleep. */
  readonly blocking?: readonly string[] | null;
}

/** What a scan did. */
export interface ScanReport {
  /** In the order of the scan. */
  readonly visits: readonly Visit[];
  /** The scan stopped, although further groups follow. */
  readonly isCut: boolean;
}

/** Where a scan starts. Groups and members that are not listed start with their first member or key. */
export interface ScanStart {
  readonly group: string;
  readonly members: Readonly<Record<string, string>>;
  readonly keys: Readonly<Record<string, string>>;
  /** Number of changes so far. */
  readonly change: number;
}

/**
 * The position of the scans of one claim path: among the groups, among each group's members, and among each member's keys. A scan continues
 * where the last one stopped, so that all get their turn. Scans end when they have seen everything since the last change.
 */
export class ScanCursor {
  private readonly groups = new Walks();
  private readonly members = new Walks();
  private readonly keys = new Walks();
  private change = 0;
  /** The change after which all groups were seen. */
  private seen: number | undefined;

  /** Deliveries may have become due anywhere. */
  changed(): void {
    this.change += 1;
  }

  /** Whether another scan would find nothing new. */
  get isDone(): boolean {
    return this.seen === this.change;
  }

  get isAtStart(): boolean {
    return this.groups.positions()[''] === undefined;
  }

  start(): ScanStart {
    const group = this.groups.positions()[''] ?? '';
    return { group, members: this.members.positions(), keys: this.keys.positions(), change: this.change };
  }

  /** A delivery was returned without an attempt, so its member and key have not had their turn. */
  returnTo(group: string, member: string, key: string | null): void {
    this.members.returnTo(group, member);
    if (key !== null) this.keys.returnTo(member, key);
  }

  /** @param claimed number of deliveries that the scan could lock */
  advance(start: ScanStart, { visits, isCut }: ScanReport, claimed: number): void {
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
      isSeen: this.advanceMembers(members, start, gotAll),
    }));
    const resumed = start.group !== '';
    const next = passedOver(groups)?.name ?? (isCut ? after(groups.at(-1)!.name) : '');
    const step = { resumed, isCut, next, hasGaps: groups.some(({ isSeen }) => !isSeen) };
    this.seen = this.groups.advance('', step, start.change) ? start.change : undefined;

    if (resumed || isCut || visits.some((visit) => visit.resumed || visit.isCut)) return;
    this.members.keepOnly(new Set(byGroup.keys()));
    this.keys.keepOnly(new Set(visits.map(({ member }) => member)));
  }

  /** @returns whether the group needs no further scan. One without room gets it when a send ends */
  private advanceMembers(members: readonly Visit[], start: ScanStart, gotAll: boolean): boolean {
    const hasGaps = members.filter((visit) => !this.advanceKeys(visit, start, gotAll)).length > 0;
    const { group, member, resumed, isFull, isCut } = members.at(-1)!;
    // It has had no turn, so it keeps its position.
    if (isFull && members.every(({ taken }) => taken === 0)) return true;
    const next = passedOver(members)?.member ?? (isCut ? after(member) : '');
    return this.members.advance(group, { resumed, isCut, next, hasGaps }, start.change) || isFull;
  }

  /** @returns the same for a member */
  private advanceKeys(
    { member, nextKey, hasMore, isGlance }: Visit,
    { keys, change }: ScanStart,
    gotAll: boolean,
  ): boolean {
    if (typeof nextKey !== 'string') return true;
    const step = { resumed: Object.hasOwn(keys, member), isCut: nextKey !== '', next: nextKey, hasGaps: false };
    return this.keys.advance(member, step, change) || (hasMore && gotAll) || isGlance === true;
  }
}

/** The first one that got nothing after others had taken slots. It is next, or those before it would take each slot that frees up. */
function passedOver<T extends Pick<Visit, 'taken' | 'hasMore'>>(all: readonly T[]): T | undefined {
  const last = all.findLastIndex(({ taken }) => taken > 0);
  return last < 0 ? undefined : all.slice(last + 1).find(({ hasMore }) => hasMore);
}

/** The first text that sorts after a name. PostgreSQL's text can't contain a zero byte. */
export const after = (name: string): string => `${name}\u0001`;

/** Number of lists whose position is remembered. Others start at their beginning again. */
const mostWalks = 1_000;

/** The part of a list that one scan has read. */
interface Step {
  /** It didn't start at the beginning. */
  readonly resumed: boolean;
  /** It didn't reach the end. */
  readonly isCut: boolean;
  /** It has entries that need another scan. */
  readonly hasGaps: boolean;
  /** Where the next scan starts; empty for the beginning. */
  readonly next: string;
}

/** Positions in sorted lists that take several scans to read, by the name of the list. */
class Walks {
  /** `began`: the change at which the walk was at the beginning; `seen`: the same of the last walk that reached the end. */
  private readonly walks = new Map<string, { next: string; began?: number | undefined; seen?: number | undefined }>();

  positions(): Record<string, string> {
    return Object.fromEntries([...this.walks].flatMap(([name, { next }]) => (next === '' ? [] : [[name, next]])));
  }

  /** @returns whether the whole list was seen since `change` */
  advance(name: string, step: Step, change: number): boolean {
    const before = this.walks.get(name);
    const began = step.hasGaps ? undefined : step.resumed ? before?.began : change;
    const seen = step.isCut ? before?.seen : began;
    this.walks.delete(name);
    if (step.resumed || step.next !== '') this.walks.set(name, { next: step.next, began, seen });
    if (this.walks.size > mostWalks) this.walks.delete(this.walks.keys().next().value!);
    return seen === change;
  }

  returnTo(name: string, next: string): void {
    this.walks.set(name, { next });
  }

  keepOnly(names: ReadonlySet<string>): void {
    for (const name of this.walks.keys()) if (!names.has(name)) this.walks.delete(name);
  }
}
