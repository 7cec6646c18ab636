import { BoundedMap } from '../../../../utils/src';
import type { ScanPath } from '../../core/delivery/row';
import type { Visit } from '../claim/scan-cursor';
import { queueName } from './waiting-room';

/**
 * With this many backlogs, a worker doesn't claim ahead. Each scan would visit all of them, and each ends too few
 * attempts to gain from it.
 */
export const maxBacklogs = 50;
/** How long a backlog is remembered that no scan has seen again, because another process may have cleared it. */
const backlogTtlMs = 2_000;

/** A member (a handler and tenant) in which a scan has left due deliveries. */
export interface Backlog extends Pick<Visit, 'group' | 'member' | 'isFull'> {
  readonly path: ScanPath;
  /** The name of its queue in the waiting room. */
  readonly queue: string;
  /** When a scan last saw it, by `performance.now()`. */
  readonly seenAt: number;
  /** How many scans in a row have left deliveries of its handler. With many tenants, a scan visits only a few. */
  readonly scans: number;
}

/** The backlogs that the recent scans of a channel have left in the table. */
export class Backlogs {
  private readonly byQueue = new BoundedMap<string, Backlog>(maxBacklogs);
  /** When a scan last left {@link maxBacklogs} of them, by `performance.now()`. */
  private wereTooManyAt = -Infinity;

  /**
   * Whether there are too many backlogs to claim ahead. That lasts for a while, because the end of a known backlog says
   * nothing about those that didn't fit into the map.
   */
  get areTooMany(): boolean {
    return performance.now() - this.wereTooManyAt <= backlogTtlMs;
  }

  /** Returns the backlogs that a scan has seen recently. */
  current(): Backlog[] {
    const now = performance.now();
    for (const { queue, seenAt } of this.byQueue.values()) if (now - seenAt > backlogTtlMs) this.byQueue.delete(queue);
    return [...this.byQueue.values()];
  }

  /** Notes what a scan has left in the members that it has visited. */
  update(path: ScanPath, visits: readonly Visit[]): void {
    const seenAt = performance.now();
    const earlierScans = this.scansByHandler(path);
    for (const { group, member, hasMore, isFull, nextMember } of visits) {
      const queue = queueName(path, member);
      // A scan that leaves a full group hasn't seen its later members, so this backlog stands for them too.
      const hidesOthers = isFull && nextMember !== null;
      const scans = (earlierScans.get(group) ?? 0) + 1;
      if (hasMore) this.byQueue.set(queue, { path, queue, group, member, isFull: hidesOthers, seenAt, scans });
      else this.byQueue.delete(queue);
    }
    if (this.byQueue.size === maxBacklogs) this.wereTooManyAt = seenAt;
  }

  /** Forgets the backlogs of a path, when a scan has seen all of it, except those of the visited members. */
  clear(path: ScanPath, visits: readonly Visit[] = []): void {
    const visited = new Set(visits.map(({ member }) => member));
    for (const { path: itsPath, member, queue } of this.byQueue.values()) {
      if (itsPath === path && !visited.has(member)) this.byQueue.delete(queue);
    }
  }

  private scansByHandler(path: ScanPath): Map<string, number> {
    const counts = new Map<string, number>();
    for (const { path: itsPath, group, scans } of this.current()) {
      if (itsPath === path) counts.set(group, Math.max(scans, counts.get(group) ?? 0));
    }
    return counts;
  }
}
