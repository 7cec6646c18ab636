import type { Limits } from '../claim/limits';
import type { Detour, ScanStart, Visit } from '../claim/scan-cursor';
import { hasRoom } from './fair-share-allocator';

/** Further members wait for their turn in the round. */
const mostInLine = 1_000;

/** In the line, it stands for the member of a group that is next in the group's own round. */
const nextMember = '';

/**
 * The slow members for which a scan had no room, in the order in which they get it. While the slots for slow sends are
 * full, scans take nothing and end at the start of their round, so the first names would get every slot that frees up.
 *
 * The round sees only the groups from its position on, and knows nothing of the turns that the line gave. So when it
 * comes to a group, those whose last turn was earlier join first. Otherwise, later names would get a turn in the line
 * for each step of the round.
 *
 * The line reserves nothing, because another process may take the work.
 *
 * Limits that reserve each slot for the member whose last turn is longest ago would be as fair, but scans would have to
 * step through all other members to reach it. In a simulation of 600 slow tenants and two processes with 200 slots
 * each, that took 22 % more scans and four times as many visits to members as the line's detours.
 */
export class SlowLaneQueue {
  /** By group and member. A group that is served moves to the end. */
  private readonly groups = new Map<string, Map<string, Visit>>();
  /** The last turns of the groups that have more and are not in the line, oldest first. */
  private readonly served = new Map<string, Visit>();
  private size = 0;
  /** A member that waits alone needs no extra scan, unless the round would serve others before it. */
  private isOpen = false;
  /** The line is refilled only once between two scans of the round, so that the round goes on. */
  private isRefilled = false;

  /**
   * Takes the first member that has room out of the line.
   *
   * @param nextInRound the group at which a scan would start otherwise
   * @returns where to start an extra scan, and how many slots that may fill
   */
  next(limits: Limits, nextInRound: string): (Detour & { readonly slots: number }) | undefined {
    // The last free slot is for the round, so that it finds those who are not in the line.
    const slots = Math.min(limits.spare, limits.free - 1);
    if (slots <= 0) return undefined;
    let detour = this.takeFirst(limits);
    if (!detour && !this.isRefilled && this.served.size > 1) {
      this.isRefilled = true;
      this.admitServedBefore(this.firstServedFrom(nextInRound));
      detour = this.takeFirst(limits);
    }
    return detour && { ...detour, slots };
  }

  /**
   * Call after each scan. A member that was served joins again only when a later scan has no room for it.
   *
   * @param limits those after the scan
   */
  update(start: ScanStart, visits: readonly Visit[], limits: () => Limits, isSlow: (visit: Visit) => boolean): void {
    const isDetour = start.group?.isJump === true;
    if (!isDetour) this.isRefilled = false;
    for (const visit of visits) {
      const waits = visit.hasMore && isSlow(visit);
      // Extra scans must not refill the line, or the round might never go on.
      if (waits && !isDetour) this.admitServedBefore(visit.group);
      if (visit.taken > 0) this.hadTurn(visit, waits);
      else if (!visit.hasMore) this.leave(visit.group, visit.member);
      else if (waits && !hasRoom(limits(), visit)) this.join(visit.member, visit);
    }
  }

  /** Whether the line gives a turn to every group that a scan has passed over after its last claim. */
  coversRestOf(visits: readonly Visit[]): boolean {
    const rest = visits.slice(visits.findLastIndex(({ taken }) => taken > 0) + 1);
    return this.isOpen && rest.every(({ group, hasMore }) => !hasMore || this.groups.has(group));
  }

  private takeFirst(limits: Limits): Detour | undefined {
    if (!this.isOpen) return undefined;
    for (const [group, members] of this.groups) {
      for (const [member, visit] of members) {
        if (!hasRoom(limits, visit)) continue;
        this.leave(group, member);
        return { group, member: member === nextMember ? undefined : member };
      }
    }
    return undefined;
  }

  private hadTurn(visit: Visit, waits: boolean): void {
    const { group } = visit;
    this.leave(group, visit.member);
    this.leave(group, nextMember);
    this.served.delete(group);
    const members = this.groups.get(group);
    if (members) {
      this.groups.delete(group);
      this.groups.set(group, members);
    } else if (waits) {
      this.served.set(group, visit);
      if (this.served.size > mostInLine) this.served.delete(this.served.keys().next().value!);
    }
  }

  /**
   * The one that the round comes to first, or empty. The rare names that PostgreSQL sorts differently cost a turn at
   * most.
   */
  private firstServedFrom(position: string): string {
    let first = '';
    for (const name of this.served.keys()) if (name >= position && (first === '' || name < first)) first = name;
    return first;
  }

  private admitServedBefore(group: string): void {
    if (!this.served.has(group)) return;
    for (const [name, visit] of this.served) {
      if (name === group) return;
      this.join(nextMember, visit);
      this.isOpen = true;
    }
  }

  private join(member: string, visit: Visit): void {
    if (this.size >= mostInLine) return;
    const members = this.groups.get(visit.group) ?? new Map<string, Visit>();
    const before = members.size;
    members.delete(nextMember);
    this.groups.set(visit.group, members.set(member, visit));
    this.served.delete(visit.group);
    this.size += members.size - before;
    this.isOpen ||= this.size > 1;
  }

  private leave(group: string, member: string): void {
    const members = this.groups.get(group);
    if (!members?.delete(member)) return;
    this.size -= 1;
    if (members.size === 0) this.groups.delete(group);
    this.isOpen &&= this.size > 0;
  }
}
