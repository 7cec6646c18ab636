// The allocator applies these adjustments to the limits of `ShareRules`, in this order:
//
// 1. A handler's `concurrency`, minus its sends in flight, caps the capacity of its group. So do its rate, its seats
//    and its slow start, which come from `../limits`.
// 2. A slow member with nothing in flight borrows a slot if more than half of the running sends have already taken 1 s,
//    and three times as long as its last send. Its `guaranteed` becomes 1, and its capacity at least 1. Up to `free −
//    reserved − max(0, spare)` members borrow, the waiting ones first, if their groups have capacity.
// 3. In other channels, a lane's rate caps its capacity and its `guaranteed`.
// 4. The levels of a handler with a `priority` count as one member, and scans begin at the most urgent level; see
//    `priorities.ts`.
import { minuteMs } from '../../../../utils/src';
import { slowFromMs, waitsForLongerWork } from '../../channels/registry/reserved-capacity';
import {
  type DraftLimits,
  groupLimit,
  type Limits,
  memberLimit,
  type FastPathLimits,
  unlimited,
} from '../claim/limits';
import type { Visit } from '../claim/scan-cursor';
import type { Claim } from '../../core/delivery/row';
import { type ChannelLoad, type GroupLoad, type MemberLoad, sumGroupLoad } from './load';
import { RecentMembers } from './recent-members';
import { ShareRules } from './share-rules';

/**
 * How long a member (usually a lane) counts as active after a scan took or left deliveries in it. After the workers
 * start, a member of unknown speed keeps to its share for as long.
 */
const activeForMs = 2_000;
/** How long a member (usually a lane) is remembered as slow after its last send. */
const slowForMs = minuteMs;
/** How many members of each kind the allocator remembers. It forgets the oldest first. */
const maxMembers = { fast: 10_000, slow: 1_000, waiting: 100, served: 20 };

/**
 * The name of a member and the name of its group, usually a lane and its tenant. Limits and speeds are kept by the
 * member's name alone. The member `''` stands for the deliveries without a lane.
 */
export type MemberKey = Pick<Visit, 'group' | 'member'>;

/**
 * The part of a scan's visit that affects the shares: what it took from a member (usually a lane), and whether it left
 * anything.
 */
export type VisitResult = MemberKey & Pick<Visit, 'taken' | 'hasMore'>;

/**
 * Returns the group and the member (usually tenant and lane) in which scans find a claim's delivery. A missing tenant
 * or lane is `''`.
 */
export const memberKeyForClaim = ({ sharesAs, delivery }: Claim): MemberKey =>
  sharesAs ?? { group: delivery.tenant ?? '', member: delivery.lane ?? '' };

/**
 * Upper limits on how many more deliveries some groups or members (usually tenants or lanes) may get, however large
 * their shares are.
 */
export type CapacityCeilings = readonly (readonly [name: string, capacity: number])[];

/** A slot in which a send is in flight. */
interface UsedSlot {
  /** When the slot's current send began, by `performance.now()`. */
  readonly sendingSince: number;
}

/**
 * Shares the slots that a channel has in this process among groups, and the slots of a group among its members. Groups
 * are tenants with their lanes, or handlers with their tenants; see `ScanLayout`.
 *
 * It tracks which members send, wait, and answer fast or slowly. {@link ShareRules} turns that into the limits of a
 * scan.
 */
export class FairShareAllocator {
  /** The slots that count against the shares, each by the claim that took it. */
  private readonly usedSlots = new Map<Claim, UsedSlot>();
  /** The members (usually lanes) whose last send was fast. */
  private readonly fastMembers = new RecentMembers(maxMembers.fast, Infinity);
  /** The members (usually lanes) that are known to be slow, with the duration of their last send. */
  private readonly slowMembers = new RecentMembers(maxMembers.slow, slowForMs);
  /** The members (usually lanes) in which a recent scan has left due deliveries. */
  private readonly waitingMembers = new RecentMembers(maxMembers.waiting, activeForMs);
  /** The members (usually lanes) that have recently got a slot. */
  private readonly servedMembers = new RecentMembers(maxMembers.served, activeForMs);
  /** When the workers that use this allocator were created, by `performance.now()`. */
  private readonly createdAt = performance.now();
  private readonly rules: ShareRules;

  /**
   * @param share the fraction for a group among groups, and for a member within its group: above 0, at most 1
   * @param caps how many sends some groups may have in flight, even if slots are free. The caps may change
   */
  constructor(
    private readonly slots: number,
    share: number,
    private readonly caps: ReadonlyMap<string, number> = new Map(),
  ) {
    this.rules = new ShareRules(slots, share);
  }

  /**
   * Returns a scan's visits with one visit for each member (usually a lane) that has a share. A subclass may merge
   * several into one.
   */
  mergeVisits<Result extends VisitResult>(visits: readonly Result[]): readonly Result[] {
    return visits;
  }

  /**
   * Returns the group and the member (usually tenant and lane) to whose shares a claim counts. That is where scans find
   * it, unless a subclass merges members.
   */
  protected shareHolder(claim: Claim): MemberKey {
    return memberKeyForClaim(claim);
  }

  /**
   * Counts new claims as sends in flight, and remembers in which members (usually lanes) their scan took or left
   * deliveries.
   */
  recordStarts(claims: readonly Claim[], visits: readonly VisitResult[] = []): void {
    const now = performance.now();
    for (const claim of claims) {
      // A delivery with an ordering key may lack a lane, and then has no share.
      if (claim.delivery.lane !== null) this.usedSlots.set(claim, { sendingSince: now });
    }
    for (const { group, member, taken, hasMore } of this.mergeVisits(visits)) {
      if (member === '') continue;
      if (hasMore) this.waitingMembers.add(member, group, now);
      else this.waitingMembers.delete(member);
      if (taken > 0) this.servedMembers.add(member, group, now);
    }
  }

  /**
   * Counts a claim that no scan has found as a send in flight. It doesn't show what else waits in its member (usually a
   * lane).
   */
  recordStartWithoutScan(claim: Claim): void {
    const { member, group } = this.shareHolder(claim);
    const now = performance.now();
    this.usedSlots.set(claim, { sendingSince: now });
    this.servedMembers.add(member, group, now);
  }

  /**
   * Updates the speed of a member (usually a lane) after a send. The slot stays in use, since the next delivery of the
   * key may get it.
   *
   * @param tookMs undefined if the send says nothing about the speed, because it called nobody
   */
  recordAnswer(claim: Claim, tookMs: number | undefined): void {
    const { member, group } = this.shareHolder(claim);
    if (member === '') return;
    const now = performance.now();
    // The key's next delivery is sent in the slot of the same claim. Without a new time, many quick sends would look
    // like one slow send.
    if (claim.delivery.orderingKey !== null) this.usedSlots.set(claim, { sendingSince: now });
    if (tookMs === undefined) return;
    if (tookMs < slowFromMs) {
      this.fastMembers.add(member, group, now);
      this.slowMembers.delete(member);
    } else if (this.fastMembers.has(member)) {
      // One slow answer makes a fast member unknown, so that it can still prove itself.
      this.fastMembers.delete(member);
    } else {
      this.slowMembers.add(member, group, now, tookMs);
    }
  }

  /** Stops counting a claim as a send in flight, once its slot is free. */
  releaseSlot(claim: Claim): void {
    this.usedSlots.delete(claim);
  }

  /**
   * Calculates how many deliveries the next scan may take from each group and member (usually tenant and lane).
   *
   * @param memberCeilings further limits of some members, such as those from rates and holds
   * @param groupCeilings further limits of some groups
   */
  limits(memberCeilings: CapacityCeilings, groupCeilings: CapacityCeilings = []): Limits {
    return this.draftLimits(memberCeilings, groupCeilings);
  }

  /** Calculates the limits of the next scan step by step: shares, groups' ceilings, lent slots, members' ceilings. */
  protected draftLimits(memberCeilings: CapacityCeilings, groupCeilings: CapacityCeilings): DraftLimits {
    const load = this.currentLoad();
    const limits = this.rules.calculate(load);
    for (const [group, cap] of this.caps) {
      const inFlight = load.groups.get(group)?.inFlight ?? 0;
      capGroup(limits, group, cap - inFlight);
    }
    for (const [group, ceiling] of groupCeilings) capGroup(limits, group, ceiling);
    for (const member of this.chooseBorrowers(limits, load)) {
      const capacity = limits.members.get(member)?.capacity ?? 1;
      limits.members.set(member, { capacity: Math.max(1, capacity), guaranteed: 1 });
    }
    for (const [member, ceiling] of memberCeilings) capMember(limits, member, ceiling);
    return limits;
  }

  /**
   * Chooses the idle slow members (usually lanes) that each borrow one of the slots for fast members, because they
   * would otherwise wait for far longer sends. The last tenth of the slots isn't lent. Members that are known to wait
   * come first, and among them those whose last send is longest ago.
   */
  private chooseBorrowers(limits: DraftLimits, load: ChannelLoad): string[] {
    const lendableSlots = limits.free - this.rules.reservedSlots - Math.max(0, limits.spare);
    const slowMembers = this.slowMembers.current(performance.now());
    if (lendableSlots <= 0 || slowMembers.size === 0) return [];
    const mayBorrow = waitsForLongerWork(Array.from(this.usedSlots.values(), ({ sendingSince }) => sendingSince));
    const waiting: string[] = [];
    const others: string[] = [];
    for (const [name, { group, tookMs }] of slowMembers) {
      if (!mayBorrow(tookMs)) continue;
      const member = load.groups.get(group)?.members.get(name);
      const isIdle = member === undefined || member.inFlight === 0;
      const groupCapacity = groupLimit(limits, group).capacity;
      if (isIdle && groupCapacity > 0) {
        const candidates = member?.isWaiting ? waiting : others;
        candidates.push(name);
      }
    }
    return [...waiting, ...others].slice(0, lendableSlots);
  }

  /**
   * Calculates the limits of a claim by id, which doesn't see who waits. It may fill half of the slots, and give a
   * group the share that each of its members is guaranteed. A group whose earlier deliveries wait gets nothing.
   *
   * @param groupsAreHandlers whether each group is a handler, which may use its whole share
   */
  fastPathLimits(groupsAreHandlers: boolean, groupCeilings: CapacityCeilings = []): FastPathLimits {
    const { groupShare } = this.rules;
    const defaultGroupCapacity = groupsAreHandlers ? groupShare : this.rules.shareOfSlots(groupShare);
    const groups = new Map<string, number>();
    for (const [group, cap] of this.caps) groups.set(group, Math.min(cap, defaultGroupCapacity));
    for (const claim of this.usedSlots.keys()) {
      const { group } = this.shareHolder(claim);
      groups.set(group, (groups.get(group) ?? defaultGroupCapacity) - 1);
    }
    for (const [group, ceiling] of groupCeilings) {
      groups.set(group, Math.min(ceiling, groups.get(group) ?? defaultGroupCapacity));
    }
    for (const { group } of this.waitingMembers.current(performance.now()).values()) groups.set(group, 0);
    return { slots: this.freeSlotsInFirstHalf(), groups, defaultGroupCapacity };
  }

  /**
   * Returns how many more deliveries of a handler may be recorded with a lease: as many as a claim by id could take, or
   * else as many as a scan could.
   *
   * @param capacityInScan only called if a claim by id could take none, because it takes far longer to calculate
   */
  leaseCapacity(handler: string, capacityInScan: () => number): number {
    const cap = this.caps.get(handler) ?? unlimited;
    // Later events overtake a lease that is being confirmed or returned. That shows if deliveries run one at a time.
    if (Math.min(cap, this.slots) === 1) return 0;
    let handlerCapacity = Math.min(cap, this.rules.groupShare);
    for (const { delivery } of this.usedSlots.keys()) {
      // All deliveries of a handler have its name as their lane, whichever member they count to.
      if (delivery.lane === handler) handlerCapacity -= 1;
    }
    const capacity = Math.min(handlerCapacity, this.freeSlotsInFirstHalf());
    return capacity > 0 ? capacity : capacityInScan();
  }

  /** Whether a recent scan has left due deliveries in this member (usually a lane). */
  isWaiting(member: string): boolean {
    return this.waitingMembers.has(member);
  }

  /** Whether a recent scan has left due deliveries in any member (usually a lane). */
  get hasWaiting(): boolean {
    return this.waitingMembers.current(performance.now()).size > 0;
  }

  /**
   * Whether a member (usually a lane) depends on the spare slots: it is known to be slow, or it is unknown and none of
   * them is left.
   */
  isSlow(limits: Limits, { member }: MemberKey): boolean {
    if (member === '' || this.fastMembers.has(member)) return false;
    return limits.spare <= 0 || this.slowMembers.has(member);
  }

  /** Returns how many slots may go to the probes of held lanes, whose receivers are likely to be slow. */
  slotsForProbes({ free, spare }: Limits): number {
    const minSlots = free > this.rules.reservedSlots ? 1 : 0;
    return Math.max(spare, minSlots);
  }

  /** Returns how many more sends may start before half of the slots, rounded up, are in use. */
  private freeSlotsInFirstHalf(): number {
    return Math.ceil(this.slots / 2) - this.usedSlots.size;
  }

  /**
   * Takes a snapshot of the active groups and members (usually tenants and lanes), from which the limits are
   * calculated.
   */
  private currentLoad(): ChannelLoad {
    const now = performance.now();
    const groups = new Map<string, GroupLoad>();
    for (const [group, members] of this.activeMembersByGroup(now)) groups.set(group, sumGroupLoad(members));
    return {
      groups,
      inFlight: this.usedSlots.size,
      knownSlow: this.slowMembers.current(now),
      isStarting: now - this.createdAt < activeForMs,
    };
  }

  /**
   * Returns the load of each member (usually a lane) that was recently served, waits, or has sends in flight, by group
   * and name.
   */
  private activeMembersByGroup(now: number): Map<string, Map<string, MemberLoad>> {
    const groups = new Map<string, Map<string, MemberLoad>>();
    const findOrAdd = (group: string, name: string): MemberLoad => {
      const members = groups.get(group) ?? new Map<string, MemberLoad>();
      groups.set(group, members);
      let member = members.get(name);
      if (!member) {
        member = { inFlight: 0, overdue: 0, isWaiting: false, isFast: this.fastMembers.has(name) };
        members.set(name, member);
      }
      return member;
    };
    for (const [name, { group }] of this.servedMembers.current(now)) findOrAdd(group, name);
    for (const [name, { group }] of this.waitingMembers.current(now)) findOrAdd(group, name).isWaiting = true;
    for (const [claim, { sendingSince }] of this.usedSlots) {
      const holder = this.shareHolder(claim);
      const member = findOrAdd(holder.group, holder.member);
      member.inFlight += 1;
      if (now - sendingSince >= slowFromMs) member.overdue += 1;
    }
    // A few slow answers among many fast ones don't make a member slow.
    for (const members of groups.values()) {
      for (const member of members.values()) {
        if (2 * member.overdue > member.inFlight) member.isFast = false;
      }
    }
    return groups;
  }
}

/** Lowers the capacity of a group (usually a tenant) to at most `ceiling` deliveries. */
function capGroup(limits: DraftLimits, group: string, ceiling: number): void {
  const { capacity, keepFree } = groupLimit(limits, group);
  limits.groups.set(group, { capacity: Math.min(capacity, ceiling), keepFree });
}

/** Lowers the capacity of a member (usually a lane), and what it is guaranteed, to at most `ceiling` deliveries. */
function capMember(limits: DraftLimits, member: string, ceiling: number): void {
  const { capacity, guaranteed } = memberLimit(limits, member, limits.defaultMemberCapacity);
  limits.members.set(member, { capacity: Math.min(capacity, ceiling), guaranteed: Math.min(guaranteed, ceiling) });
}

/** Returns how many deliveries a scan with these limits would at least give a handler that has no tenants. */
export function handlerCapacityInScan(limits: Limits, handler: string): number {
  if (!hasCapacity(limits, { group: handler, member: handler, isFull: false })) return 0;
  const groupCapacity = groupLimit(limits, handler).capacity;
  const memberCapacity = memberLimit(limits, handler, limits.sameNameMemberCapacity).capacity;
  return Math.min(groupCapacity, memberCapacity, Math.max(1, limits.spare), limits.free);
}

/** Whether a scan with these limits would take more from where an earlier visit left deliveries. */
export function hasCapacity(limits: Limits, visit: MemberKey & Pick<Visit, 'isFull'>): boolean {
  const hasSpare = limits.spare > 0;
  const group = groupLimit(limits, visit.group);
  const groupHasCapacity = group.capacity > 0 && (hasSpare || limits.free > group.keepFree);
  if (!groupHasCapacity) return false;
  // The scan left a full group without visiting its other members, and any of those may have capacity.
  if (visit.isFull) return true;
  const member = memberLimit(limits, visit.member, 1);
  return member.capacity > 0 && (hasSpare || member.guaranteed > 0);
}
