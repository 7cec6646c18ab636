import { slowFromMs, waitsForLongerWork } from '../channel/scarce-room';
import { type Limits, type QuickLimits, unlimited } from '../claim/limits';
import type { Visit } from '../claim/scan-cursor';
import type { Claim } from '../delivery/row';

/**
 * How long a member counts as waiting after a scan left deliveries in it, in ms. After the start, an unknown member
 * keeps to its share for as long.
 */
const waitsFor = 2_000;
/** How long a member without sends is remembered as slow, in ms. */
const slowFor = 60_000;
/** With fewer slots, none is kept free. */
const reserveFrom = 20;

export type Place = Pick<Visit, 'group' | 'member'>;

/** The group and the member in which scans find a claim. Empty without a lane. */
export const memberOf = ({ sharesAs, delivery }: Claim): Place =>
  sharesAs ?? { group: delivery.tenant ?? '', member: delivery.lane ?? '' };

/** How many more deliveries some groups or members may get, whatever their shares are. */
export type Rooms = readonly (readonly [name: string, room: number])[];

/** A member that has sends in flight, or was scanned lately. */
interface Member {
  busy: number;
  /** Sends in flight that are already slow. */
  overdue: number;
  isWaiting: boolean;
  isQuick: boolean;
}

/**
 * Shares the slots that a channel has in this process among groups, and the slots of a group among its members. Groups
 * are tenants with their lanes, or handlers with their tenants; see `ScanLayout`.
 *
 * - A group is limited to its share while another has deliveries waiting, and so is a member among those of its group. If
 *   it is slow, it is enough that another sends.
 * - No group gets the last tenth of the slots, since any receiver can stop answering.
 * - Members that are slow or unknown get three quarters together, and leave a tenth to the other members of their group.
 *   Beyond that, a member that is not known to be slow gets one slot to prove itself, and so does a slow one that would
 *   wait for far longer sends.
 */
export class FairShareAllocator {
  /** When each send began, by `performance.now()`. */
  private readonly sends = new Map<Claim, number>();
  /** Members by how their last send went, and by what the last scan found. */
  private readonly quick = new Recent(10_000, Infinity);
  private readonly slow = new Recent(1_000, slowFor);
  private readonly waiting = new Recent(100, waitsFor);
  private readonly served = new Recent(20, waitsFor);
  private readonly startedAt = performance.now();
  private readonly reserve: number;

  /**
   * @param share of a group among groups, and of a member among those of its group: above 0, at most 1
   * @param caps upper limits for some groups, which apply even if slots are free. They may change
   */
  constructor(
    private readonly slots: number,
    private readonly share: number,
    private readonly caps: ReadonlyMap<string, number> = new Map(),
  ) {
    this.reserve = slots < reserveFrom ? 0 : Math.floor(slots / 10);
  }

  /** The visits of a scan, with one for each member that has a share. */
  counted<Seen extends Place & Pick<Visit, 'taken' | 'hasMore'>>(visits: readonly Seen[]): readonly Seen[] {
    return visits;
  }

  /** The group and the member to whose shares a claim counts. */
  protected placeOf(claim: Claim): Place {
    return memberOf(claim);
  }

  started(
    claims: readonly Claim[],
    visits: readonly Pick<Visit, 'group' | 'member' | 'taken' | 'hasMore'>[] = [],
  ): void {
    const now = performance.now();
    for (const claim of claims) if (claim.delivery.lane !== null) this.sends.set(claim, now);
    for (const { group, member, taken, hasMore } of this.counted(visits)) {
      if (member === '') continue;
      if (hasMore) this.waiting.add(member, group, now);
      else this.waiting.delete(member);
      if (taken > 0) this.served.add(member, group, now);
    }
  }

  /** Like {@link started}, for a claim that says nothing about what else waits for its member. */
  startedUnseen(claim: Claim): void {
    const { member, group } = this.placeOf(claim);
    const now = performance.now();
    this.sends.set(claim, now);
    this.served.add(member, group, now);
  }

  /** A send has ended, and its slot may go to the next delivery of its ordering key. */
  answered(claim: Claim, took: number): void {
    const { member, group } = this.placeOf(claim);
    if (member === '') return;
    const now = performance.now();
    if (claim.delivery.orderingKey !== null) this.sends.set(claim, now);
    if (took < slowFromMs) {
      this.quick.add(member, group, now);
      this.slow.delete(member);
    }
    // One slow answer makes a quick member unknown, so that it can still prove itself.
    else if (this.quick.has(member)) this.quick.delete(member);
    else this.slow.add(member, group, now, took);
  }

  freed(claim: Claim): void {
    this.sends.delete(claim);
  }

  limits(memberRooms: Rooms, groupRooms: Rooms = []): Limits {
    const now = performance.now();
    const byGroup = this.membersByGroup(now);
    const slow = this.slow.since(now);
    const isStarting = now - this.startedAt < waitsFor;
    const usable = this.slots - this.reserve;
    const groupShare = this.shareOf(usable);
    const all = [...byGroup.values()].map((members) => together([...members.values()]));
    const isRival = ({ isWaiting, busy }: Together): boolean => isWaiting || busy >= groupShare;
    const rivals = all.filter(isRival).length;
    // With many rivals, each takes little at a time, so that it is soon the turn of every other group.
    const turn = Math.ceil(usable / Math.max(1, rivals));
    // Deliveries without a lane have no share.
    const groups = new Map<string, readonly [number, number]>([['', [unlimited, -unlimited]]]);
    const members = new Map<string, readonly [number, number]>([['', [unlimited, unlimited]]]);

    [...byGroup].forEach(([group, own], index) => {
      const sum = all[index]!;
      // A slow receiver keeps its slots for long, so it keeps to its share beside any other that sends.
      const yields = (isQuick: boolean, peers: number): boolean => !isQuick && (isStarting || peers > 1);
      const hasRival = rivals > Number(isRival(sum)) || yields(sum.isQuick, all.length);
      const most = hasRival ? groupShare : usable;
      groups.set(group, [Math.min(turn, most - sum.busy), 2 * sum.slowMembers]);
      const slowRoom = Math.ceil((Math.max(1, most - this.reserve) - sum.slowBusy) / Math.max(1, sum.slowMembers));
      for (const [name, { busy, isWaiting, isQuick }] of own) {
        const hasSibling = sum.waitingMembers > Number(isWaiting) || yields(isQuick, own.size);
        const room = (hasSibling && name !== group ? this.shareOf(most) : most) - busy;
        const sure = Number(busy === 0 && !slow.has(name));
        members.set(name, isQuick ? [room, room] : [Math.min(room, Math.max(sure, slowRoom)), sure]);
      }
    });

    const slowBusy = all.reduce((sum, each) => sum + each.slowBusy, 0);
    const spare = this.reserve === 0 ? unlimited : Math.floor(0.75 * this.slots) - slowBusy;
    const free = this.slots - this.sends.size;
    if (spare < free) for (const [name] of slow) if (!members.has(name)) members.set(name, [1, 0]);
    const [anyMember, ownMember] = this.reserve === 0 ? [this.shareOf(groupShare), groupShare] : [1, 1];
    const anyGroup = Math.min(turn, Math.max(1, groupShare - this.reserve));
    const belowCaps: Rooms = [...this.caps].map(([group, cap]) => [
      group,
      cap - together([...(byGroup.get(group)?.values() ?? [])]).busy,
    ]);
    for (const [group, most] of [...belowCaps, ...groupRooms]) {
      const [room, keepsFree] = groups.get(group) ?? [anyGroup, 0];
      groups.set(group, [Math.min(room, most), keepsFree]);
    }
    const limits = { free, spare, groups, anyGroup, members, anyMember, ownMember };
    for (const name of this.borrowers(limits, byGroup)) {
      members.set(name, [Math.max(1, members.get(name)?.[0] ?? 1), 1]);
    }
    for (const [name, most] of memberRooms) {
      const [room, sure] = members.get(name) ?? [anyMember, 1];
      members.set(name, [Math.min(room, most), Math.min(sure, most)]);
    }
    return limits;
  }

  /**
   * The slow members that get one of the slots of quick ones, except the last tenth. Those that are known to wait come
   * first, and among them those whose last send is longest ago.
   */
  private borrowers(limits: Limits, byGroup: ReadonlyMap<string, ReadonlyMap<string, Member>>): string[] {
    const lendable = limits.free - this.reserve - Math.max(0, limits.spare);
    const slow = this.slow.since(performance.now());
    if (lendable <= 0 || slow.size === 0) return [];
    const mayBorrow = waitsForLongerWork([...this.sends.values()]);
    const waiting: string[] = [];
    const others: string[] = [];
    for (const [name, { group, tookMs }] of slow) {
      if (!mayBorrow(tookMs)) continue;
      const { busy = 0, isWaiting = false } = byGroup.get(group)?.get(name) ?? {};
      const [groupRoom] = limits.groups.get(group) ?? [limits.anyGroup];
      if (busy === 0 && groupRoom > 0) (isWaiting ? waiting : others).push(name);
    }
    return [...waiting, ...others].slice(0, lendable);
  }

  /**
   * The limits of a claim that doesn't see who waits: half of the slots, and for a group the share that each of its
   * members is sure of. A group whose earlier deliveries wait gets nothing.
   *
   * @param isOfHandlers each group is a handler, which may use its whole share
   */
  quickLimits(isOfHandlers: boolean, rooms: Rooms = []): QuickLimits {
    const groupShare = this.shareOf(this.slots - this.reserve);
    const anyGroup = isOfHandlers ? groupShare : this.shareOf(groupShare);
    const groups = new Map([...this.caps].map(([group, cap]) => [group, Math.min(cap, anyGroup)]));
    for (const { group } of Array.from(this.sends.keys(), memberOf)) {
      groups.set(group, (groups.get(group) ?? anyGroup) - 1);
    }
    for (const [group, room] of rooms) groups.set(group, Math.min(room, groups.get(group) ?? anyGroup));
    for (const { group } of this.waiting.since(performance.now()).values()) groups.set(group, 0);
    return { slots: Math.ceil(this.slots / 2) - this.sends.size, groups, anyGroup };
  }

  /**
   * What {@link quickLimits} allow one handler, or else a scan.
   *
   * @param ofScan only called beyond the quick limits, which take far less time
   */
  leaseRoom(handler: string, ofScan: () => number): number {
    const cap = this.caps.get(handler) ?? unlimited;
    // Later events overtake a lease that is being confirmed or returned. That shows if deliveries run one at a time.
    if (Math.min(cap, this.slots) === 1) return 0;
    let room = Math.min(cap, this.shareOf(this.slots - this.reserve));
    for (const { delivery } of this.sends.keys()) if (delivery.lane === handler) room -= 1;
    room = Math.min(room, Math.ceil(this.slots / 2) - this.sends.size);
    return room > 0 ? room : ofScan();
  }

  /** Whether a recent scan has left deliveries of this member. */
  isWaiting(member: string): boolean {
    return this.waiting.has(member);
  }

  /** Whether a recent scan has left deliveries. */
  get hasWaiting(): boolean {
    return this.waiting.since(performance.now()).size > 0;
  }

  /** Whether a member needs one of the slots that slow sends may use. An unknown one counts when none is left. */
  isSlow(limits: Limits, { member }: Place): boolean {
    return member !== '' && !this.quick.has(member) && (limits.spare <= 0 || this.slow.has(member));
  }

  /** How many slots may go to the probes of held lanes, whose receivers are likely to be slow. */
  forProbes({ free, spare }: Limits): number {
    return Math.max(spare, Number(free > this.reserve));
  }

  private shareOf(slots: number): number {
    return Math.max(1, Math.floor(this.share * slots));
  }

  private membersByGroup(now: number): Map<string, Map<string, Member>> {
    const groups = new Map<string, Map<string, Member>>();
    const entryOf = (name: string, group: string): Member => {
      if (!groups.has(group)) groups.set(group, new Map());
      const members = groups.get(group)!;
      if (!members.has(name)) {
        members.set(name, { busy: 0, overdue: 0, isWaiting: false, isQuick: this.quick.has(name) });
      }
      return members.get(name)!;
    };
    for (const [name, { group }] of this.served.since(now)) entryOf(name, group);
    for (const [name, { group }] of this.waiting.since(now)) entryOf(name, group).isWaiting = true;
    for (const [claim, began] of this.sends) {
      const place = this.placeOf(claim);
      const member = entryOf(place.member, place.group);
      member.busy += 1;
      if (now - began >= slowFromMs) member.overdue += 1;
    }
    // A few slow answers among many quick ones don't make a member slow.
    for (const members of groups.values()) {
      for (const member of members.values()) member.isQuick &&= 2 * member.overdue <= member.busy;
    }
    return groups;
  }
}

/** The sums of a group's members. Members that are not known to be quick count as slow while they have sends in flight. */
interface Together {
  readonly busy: number;
  readonly isWaiting: boolean;
  readonly isQuick: boolean;
  readonly waitingMembers: number;
  readonly slowBusy: number;
  readonly slowMembers: number;
}

function together(members: readonly Member[]): Together {
  const busyOf = (some: readonly Member[]): number => some.reduce((sum, { busy }) => sum + busy, 0);
  const slow = members.filter(({ isQuick, busy }) => !isQuick && busy > 0);
  const waitingMembers = members.filter(({ isWaiting }) => isWaiting).length;
  return {
    busy: busyOf(members),
    isWaiting: waitingMembers > 0,
    isQuick: members.every(({ isQuick }) => isQuick),
    waitingMembers,
    slowBusy: busyOf(slow),
    slowMembers: slow.length,
  };
}

/** The members that were added last, with their groups and the duration of their last send. */
class Recent {
  private readonly members = new Map<
    string,
    { readonly group: string; readonly at: number; readonly tookMs: number }
  >();
  private last: string | undefined;

  /** @param lifetime in ms */
  constructor(
    private readonly most: number,
    private readonly lifetime: number,
  ) {}

  add(member: string, group: string, at: number, tookMs = 0): void {
    // Moves it to the end. A map that is changed like this after each send keeps rebuilding its table.
    if (member !== this.last) this.members.delete(member);
    this.last = member;
    this.members.set(member, { group, at, tookMs });
    if (this.members.size > this.most) this.members.delete(this.members.keys().next().value!);
  }

  delete(member: string): void {
    this.members.delete(member);
  }

  has(member: string): boolean {
    return this.members.has(member);
  }

  /** Forgets the members that are too old by now, and returns the others. */
  since(now: number): ReadonlyMap<string, { readonly group: string; readonly tookMs: number }> {
    for (const [member, { at }] of this.members) {
      if (now - at < this.lifetime) break;
      this.members.delete(member);
    }
    return this.members;
  }
}

/** How many deliveries a scan with these limits would at least give a handler that has no tenants. */
export function scanRoom(limits: Limits, handler: string): number {
  if (!hasRoom(limits, { group: handler, member: handler, isFull: false })) return 0;
  const [ofGroup] = limits.groups.get(handler) ?? [limits.anyGroup];
  const [ofMember] = limits.members.get(handler) ?? [limits.ownMember];
  return Math.min(ofGroup, ofMember, Math.max(1, limits.spare), limits.free);
}

/** Whether another scan would take more from where this visit left deliveries. */
export function hasRoom(limits: Limits, { group, member, isFull }: Place & Pick<Visit, 'isFull'>): boolean {
  const [groupRoom, keepsFree] = limits.groups.get(group) ?? [limits.anyGroup, 0];
  const [room, sure] = limits.members.get(member) ?? [1, 1];
  const fitsGroup = groupRoom > 0 && (limits.spare > 0 || limits.free > keepsFree);
  return fitsGroup && (isFull || (room > 0 && (limits.spare > 0 || sure > 0)));
}
