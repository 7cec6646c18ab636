import type { Visit } from '../claim/scan-cursor';

/**
 * The handlers whose deliveries wait for room in this process. The other processes hear of each once, when the wait
 * begins, because every such call makes all of them scan. During the wait, this process notifies them of the handler's
 * new deliveries.
 */
export class Overflows {
  private readonly handlers = new Set<string>();

  /**
   * Call after each scan.
   *
   * @param hasRoom whether the next scan could take what a visit has left
   * @returns whether a handler has begun to wait
   */
  scanned(visits: readonly Visit[], hasRoom: (visit: Visit) => boolean): boolean {
    const left = visits.filter(({ hasMore }) => hasMore);
    const behind = new Set(left.map(({ group }) => group));
    for (const { group } of visits) if (!behind.has(group)) this.handlers.delete(group);
    const begun = left.filter((visit) => !this.handlers.has(visit.group) && !hasRoom(visit));
    for (const { group } of begun) this.handlers.add(group);
    return begun.length > 0;
  }

  /** Whether one of these handlers waits. Default: any */
  includes(handlers?: readonly string[]): boolean {
    return handlers ? handlers.some((handler) => this.handlers.has(handler)) : this.handlers.size > 0;
  }

  /** Call when a whole round has left nothing. Scans don't visit a handler whose last deliveries other processes took. */
  clear(): void {
    this.handlers.clear();
  }
}
