import { type DraftLimits, type MemberLimit, unlimited } from '../claim/limits';
import type { ChannelLoad, GroupLoad, MemberLoad } from './load';

/** A channel with fewer slots than this reserves none of them for fast receivers. */
const minSlotsForReserve = 20;
/** The fraction of a channel's slots that slow and unknown members (usually lanes) may use together. */
const slowFraction = 0.75;
/**
 * How many free slots a group (usually a tenant) must leave for each of its slow members, once the spare slots are used
 * up.
 */
const keepFreePerSlowMember = 2;

/**
 * The arithmetic that divides a channel's slots among groups (usually tenants), and a group's slots among its members
 * (usually lanes). `README.md` has the same formulas.
 *
 * - A group is limited to its share while another has deliveries waiting, and so is a member within its group. A slow
 *   group or member is limited as soon as another one sends.
 * - No group gets the last tenth of the slots, since any receiver can stop answering.
 * - Members that are slow or unknown get three quarters together, and leave a tenth to the rest of their group. Beyond
 *   that, a member that isn't known to be slow gets one slot to prove itself.
 */
export class ShareRules {
  /** The last tenth of the slots, which no single group (usually a tenant) gets. */
  readonly reservedSlots: number;
  /** How many slots a group (usually a tenant) may use while it has no rival. */
  private readonly usableSlots: number;
  /** How many slots a group (usually a tenant) may use while it has a rival. */
  readonly groupShare: number;

  /** @param share the fraction for a group among groups, and for a member within its group: above 0, at most 1 */
  constructor(
    private readonly slots: number,
    private readonly share: number,
  ) {
    this.reservedSlots = slots < minSlotsForReserve ? 0 : Math.floor(slots / 10);
    this.usableSlots = slots - this.reservedSlots;
    this.groupShare = this.shareOfSlots(this.usableSlots);
  }

  /** Returns one share of a number of slots, rounded down, but at least one slot. */
  shareOfSlots(slots: number): number {
    return Math.max(1, Math.floor(this.share * slots));
  }

  /** Calculates the limits of the next scan that follow from the shares alone. */
  calculate(load: ChannelLoad): DraftLimits {
    const rivals = [...load.groups.values()].filter((group) => this.isRival(group)).length;
    // With many rivals, each takes little at a time, so that it is soon the turn of every other group.
    const maxPerScan = Math.ceil(this.usableSlots / Math.max(1, rivals));
    const limits = this.defaultLimits(load, maxPerScan);

    for (const [groupName, group] of load.groups) {
      const otherRivals = this.isRival(group) ? rivals - 1 : rivals;
      const keepsToShare = otherRivals > 0 || mustYield(group, load.groups.size, load);
      const groupMax = keepsToShare ? this.groupShare : this.usableSlots;
      limits.groups.set(groupName, {
        capacity: Math.min(maxPerScan, groupMax - group.inFlight),
        keepFree: keepFreePerSlowMember * group.notFastMembers,
      });
      this.limitMembers(limits.members, groupName, group, groupMax, load);
    }

    if (limits.spare < limits.free) {
      // Without an entry, an inactive member that is known to be slow would be guaranteed a slot like an unknown one.
      for (const name of load.knownSlow.keys()) {
        if (!limits.members.has(name)) limits.members.set(name, { capacity: 1, guaranteed: 0 });
      }
    }
    return limits;
  }

  /**
   * Whether a group (usually a tenant) makes the others keep to their shares: it has deliveries waiting, or uses its
   * whole share.
   */
  private isRival({ waitingMembers, inFlight }: GroupLoad): boolean {
    return waitingMembers > 0 || inFlight >= this.groupShare;
  }

  /**
   * Returns limits with the free and spare slots, and with the capacities of groups and members (usually tenants and
   * lanes) that aren't active.
   */
  private defaultLimits(load: ChannelLoad, maxPerScan: number): DraftLimits {
    const hasReserve = this.reservedSlots > 0;
    const slowInFlight = [...load.groups.values()].reduce((sum, group) => sum + group.slowInFlight, 0);
    return {
      free: this.slots - load.inFlight,
      spare: hasReserve ? Math.floor(slowFraction * this.slots) - slowInFlight : unlimited,
      defaultGroupCapacity: Math.min(maxPerScan, Math.max(1, this.groupShare - this.reservedSlots)),
      defaultMemberCapacity: hasReserve ? 1 : this.shareOfSlots(this.groupShare),
      sameNameMemberCapacity: hasReserve ? 1 : this.groupShare,
      // Deliveries without a lane have no share.
      groups: new Map([['', { capacity: unlimited, keepFree: -unlimited }]]),
      members: new Map([['', { capacity: unlimited, guaranteed: unlimited }]]),
    };
  }

  /**
   * Divides the `groupMax` slots that a group (usually a tenant) may use among its active members, and adds their
   * limits to `limits`.
   */
  private limitMembers(
    limits: Map<string, MemberLimit>,
    groupName: string,
    group: GroupLoad,
    groupMax: number,
    load: ChannelLoad,
  ): void {
    const slowMax = Math.max(1, groupMax - this.reservedSlots);
    const perSlowMember = Math.ceil((slowMax - group.slowInFlight) / Math.max(1, group.notFastMembers));

    for (const [name, member] of group.members) {
      const waitingSiblings = member.isWaiting ? group.waitingMembers - 1 : group.waitingMembers;
      const keepsToShare = waitingSiblings > 0 || mustYield(member, group.members.size, load);
      // A handler's deliveries without a tenant are a member with the handler's name. Only the group's share limits it.
      const memberMax = keepsToShare && name !== groupName ? this.shareOfSlots(groupMax) : groupMax;
      const capacity = memberMax - member.inFlight;
      if (member.isFast) {
        limits.set(name, { capacity, guaranteed: capacity });
      } else {
        // An idle member that isn't known to be slow gets one trial slot.
        const trialSlots = member.inFlight === 0 && !load.knownSlow.has(name) ? 1 : 0;
        const slowCapacity = Math.min(capacity, Math.max(trialSlots, perSlowMember));
        limits.set(name, { capacity: slowCapacity, guaranteed: trialSlots });
      }
    }
  }
}

/**
 * Whether a group or member (usually tenant or lane) keeps to its share although no other one waits. A slow receiver
 * holds its slots for long, so it keeps to its share beside any other that sends.
 *
 * @param activePeers the number of active groups, or of active members in the group, including this one
 */
function mustYield({ isFast }: GroupLoad | MemberLoad, activePeers: number, { isStarting }: ChannelLoad): boolean {
  return !isFast && (isStarting || activePeers > 1);
}
