import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import { type Limits, unlimited } from '../claim/limits';
import type { ScanCursor, Visit } from '../claim/scan-cursor';
import { byBytes } from '../claim/round-robin-positions';
import { levelsOf } from '../delivery/handler-rows';
import type { Claim } from '../delivery/row';
import { memberOf, type Place, FairShareAllocator } from './fair-share-allocator';

/*
 * How workers serve the handlers that have a `priority`. Its levels are stored as tenants, so the indexes sort them, and scans find them as
 * the members of the handler's group. Unlike tenants, they neither share the handler's slots nor take turns.
 */

export const hasPriority = ({ instance }: Channel, { delivery }: Claim): boolean =>
  instance[tuning]?.handlers?.prioritized?.has(delivery.lane!) ?? false;

/** Shares in which all levels of a handler are one member, which has the handler's name. */
export class PriorityShares extends FairShareAllocator {
  constructor(
    private readonly handlers: ReadonlySet<string>,
    ...settings: ConstructorParameters<typeof FairShareAllocator>
  ) {
    super(...settings);
  }

  override counted<Seen extends Place & Pick<Visit, 'taken' | 'hasMore'>>(visits: readonly Seen[]): readonly Seen[] {
    const merged = new Map<string, Seen>();
    for (const visit of visits.filter(({ group }) => this.handlers.has(group))) {
      const { taken = 0, hasMore = false } = merged.get(visit.group) ?? {};
      merged.set(visit.group, {
        ...visit,
        member: visit.group,
        taken: taken + visit.taken,
        hasMore: hasMore || visit.hasMore,
      });
    }
    return [...visits.filter(({ group }) => !merged.has(group)), ...merged.values()];
  }

  /**
   * Moves the member's limit to its group. A scan that met a limit in one level would go on to the next, but it leaves
   * a full group.
   */
  override limits(...given: Parameters<FairShareAllocator['limits']>): Limits {
    const limits = super.limits(...given);
    const [groups, members] = [new Map(limits.groups), new Map(limits.members)];
    for (const handler of this.handlers) {
      const [ofGroup, keepsFree] = groups.get(handler) ?? [limits.anyGroup, 0];
      const [ofMember, sure] = members.get(handler) ?? [limits.ownMember, 1];
      groups.set(handler, [Math.min(ofGroup, ofMember, Math.max(limits.spare, sure)), keepsFree]);
      // Several slow handlers must not each take the same spare slots. Once those are used up, later levels get nothing
      // either.
      for (const level of levelsOf(handler)) members.set(level, [unlimited, sure > 0 ? unlimited : 0]);
    }
    return { ...limits, groups, members };
  }

  protected override placeOf(claim: Claim): Place {
    const place = memberOf(claim);
    return this.handlers.has(place.group) ? { group: place.group, member: place.group } : place;
  }
}

/** Makes the scans of one path take from the first level that has due deliveries. */
export class LevelOrder {
  /**
   * The handlers in which the last scan ran out of lookups among blocked keys. The next one goes on, or it might never
   * reach a later level.
   */
  private readonly unfinished = new Set<string>();
  /** The levels in which that happened. Nothing is known to be due before their positions. */
  private readonly cut = new Set<string>();
  /** By handler: the first level that the current scan begins in the middle of its keys. */
  private readonly midway = new Map<string, string>();

  constructor(
    private readonly handlers: ReadonlySet<string>,
    private readonly cursor: ScanCursor,
  ) {}

  /**
   * Call before each scan. One that begins among the keys of a level can't see the due keys before that position.
   *
   * @returns the limits, in which the levels after such a level get nothing
   */
  beforeScan(limits: Limits): Limits {
    if (this.handlers.size === 0) return limits;
    const members = new Map(limits.members);
    this.midway.clear();
    for (const handler of this.handlers) {
      if (!this.unfinished.has(handler)) this.cursor.restartGroup(handler);
      for (const level of levelsOf(handler)) {
        if (this.midway.has(handler)) members.set(level, [0, 0]);
        else if (this.cursor.isAmongKeys(level) && !this.cut.has(level)) this.midway.set(handler, level);
      }
    }
    return { ...limits, members };
  }

  /** @returns whether another scan has to decide about the levels that got nothing */
  afterScan(visits: readonly Visit[]): boolean {
    let isUndecided = false;
    for (const handler of this.handlers) {
      const own = visits.filter(({ group }) => group === handler);
      if (own.length === 0) continue;
      this.noteCuts(handler, own);
      const level = this.midway.get(handler);
      if (level === undefined || !own.some(({ member }) => byBytes(member, level) > 0)) continue;
      if (own.some(({ member, hasMore }) => member === level && hasMore)) continue;
      // The scan doesn't visit a level that has become empty, so its position would stay.
      this.cursor.restartMember(level);
      isUndecided = true;
    }
    return isUndecided;
  }

  /** A claim by id knows no levels, so it may only take a delivery that was recorded alone. */
  roomsWithoutScan(recorded: number): (readonly [handler: string, room: number])[] {
    return recorded > 1 ? Array.from(this.handlers, (handler) => [handler, 0]) : [];
  }

  private noteCuts(handler: string, visits: readonly Visit[]): void {
    for (const { member, nextKey, hasMore } of visits) {
      if (nextKey && !hasMore) this.cut.add(member);
      else this.cut.delete(member);
    }
    const { isFull, nextMember } = visits.at(-1)!;
    const foundNothing = visits.every(({ taken, hasMore }) => taken === 0 && !hasMore);
    if (foundNothing && !isFull && nextMember !== null) this.unfinished.add(handler);
    else this.unfinished.delete(handler);
  }
}
