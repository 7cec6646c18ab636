import type { Claim } from '../delivery/row';
import type { Rooms } from '../fairness/fair-share-allocator';

/** How many more attempts may start in each step. After the last step, the handler has its usual room. */
const stepSizes = [5, 15, 35, 75];
/** The steps follow the clock instead of the attempts' ends, so that long jobs get their slots as soon as quick ones. */
const stepMs = 50;

interface Ramp {
  room: number;
  /** Set from its first attempt on. */
  timer?: NodeJS.Timeout;
}

/**
 * Starts the backlog of a handler gradually after a long hold. If the receiver still refuses, only a few deliveries use
 * up an attempt. The lanes of other channels get the same from parking; see `wakeSql`.
 */
export class SlowStart {
  private readonly ramps = new Map<string, Ramp>();

  /** @param onRoom called after each step */
  constructor(private readonly onRoom: () => void) {}

  /** Call when a scan finds the handler held. A brief hold only restarts a slow start that is under way. */
  held(handler: string, isLongHold: boolean): void {
    const ramp = this.ramps.get(handler);
    clearTimeout(ramp?.timer);
    if (ramp || isLongHold) this.ramps.set(handler, { room: stepSizes[0]! });
  }

  started(claims: readonly Claim[]): void {
    if (this.ramps.size === 0) return;
    for (const { delivery, inHeldLane } of claims) {
      const ramp = this.ramps.get(delivery.lane!);
      if (!ramp || inHeldLane) continue;
      ramp.room -= 1;
      ramp.timer ??= this.scheduleStep(delivery.lane!, ramp, 1);
    }
  }

  rooms(): Rooms {
    return [...this.ramps].map(([handler, { room }]) => [handler, Math.max(0, room)]);
  }

  private scheduleStep(handler: string, ramp: Ramp, step: number): NodeJS.Timeout {
    return setTimeout(() => {
      const size = stepSizes[step];
      const wasUsedUp = ramp.room <= 0;
      if (size === undefined) {
        this.ramps.delete(handler);
      } else {
        ramp.room += size;
        ramp.timer = this.scheduleStep(handler, ramp, step + 1);
      }
      if (wasUsedUp) this.onRoom();
    }, stepMs).unref();
  }
}
