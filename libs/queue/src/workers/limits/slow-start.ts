import type { Claim } from '../../core/delivery/row';
import type { CapacityCeilings } from '../fairness/fair-share-allocator';

/**
 * How many more attempts may start in each step of a slow start. After the last one, the handler has its usual
 * capacity.
 */
const stepSizes = [5, 15, 35, 75] as const;
/**
 * How long each step of a slow start lasts. The steps follow the clock instead of the attempts' ends, so that long jobs
 * get their slots as soon as short ones.
 */
const stepMs = 50;

/** The progress of one handler's slow start. */
interface Ramp {
  /** How many more attempts may start before the next step. */
  capacity: number;
  /** The timer of the next step. It is set from the handler's first attempt on. */
  timer?: NodeJS.Timeout;
}

/**
 * Starts the backlog of a handler gradually after a long hold. If the receiver still refuses, only a few deliveries use
 * up an attempt. The lanes of other channels get the same from parking; see `unparkSql`.
 */
export class SlowStart {
  /** The slow starts that are under way or will follow a hold, by handler. */
  private readonly ramps = new Map<string, Ramp>();

  /** @param onCapacity called when a step gives more capacity to a handler that had used up its last step */
  constructor(private readonly onCapacity: () => void) {}

  /**
   * Prepares a slow start for a handler that a scan has found on hold. A brief hold only restarts a slow start that is
   * under way.
   */
  recordHold(handler: string, isLongHold: boolean): void {
    const ramp = this.ramps.get(handler);
    clearTimeout(ramp?.timer);
    if (ramp || isLongHold) this.ramps.set(handler, { capacity: stepSizes[0] });
  }

  /** Counts new claims against their handlers' slow starts, except those that are sent during a hold. */
  recordStarts(claims: readonly Claim[]): void {
    if (this.ramps.size === 0) return;
    for (const { delivery, inHeldLane } of claims) {
      if (delivery.lane === null || inHeldLane) continue;
      const ramp = this.ramps.get(delivery.lane);
      if (!ramp) continue;
      ramp.capacity -= 1;
      ramp.timer ??= this.scheduleStep(delivery.lane, ramp, 1);
    }
  }

  /** Whether a handler is in a slow start, or will be after its hold. */
  includes(handler: string): boolean {
    return this.ramps.has(handler);
  }

  /** Returns how many more deliveries may be claimed for each handler that is in a slow start. */
  ceilings(): CapacityCeilings {
    return [...this.ramps].map(([handler, { capacity }]) => [handler, Math.max(0, capacity)]);
  }

  /** Sets the timer that raises a handler's capacity by the given step, or ends its slow start after the last one. */
  private scheduleStep(handler: string, ramp: Ramp, stepIndex: number): NodeJS.Timeout {
    return setTimeout(() => {
      const stepSize = stepSizes[stepIndex];
      const wasUsedUp = ramp.capacity <= 0;
      if (stepSize === undefined) {
        this.ramps.delete(handler);
      } else {
        ramp.capacity += stepSize;
        ramp.timer = this.scheduleStep(handler, ramp, stepIndex + 1);
      }
      if (wasUsedUp) this.onCapacity();
    }, stepMs).unref();
  }
}
