import type { SendOutcome } from '../../core/delivery/row';

/** The longest time for which a busy worker waits for more slots to free up before it claims. */
export const slotGatherTimeoutMs = 10;
/** From how many slots that free up during the wait, the CPU time of further claims limits a worker more than the wait. */
const minGatheredSlots = 10;
/** From which length of the sends the wait leaves a slot idle for at most about 5 % of its time. */
const longSendMs = 100;
/** The weight of the latest send in the mean. */
const latestWeight = 1 / 16;

/**
 * Decides whether a worker with a backlog waits for more free slots. A claim and the lookups of its sends cost about
 * the same for 5 deliveries as for 50, but a free slot is idle during the wait. With 20 slots and jobs of 50 ms,
 * waiting would cost a tenth of the throughput.
 */
export class SlotGathering {
  /** The moving average of the time for which a delivery occupies its slot. */
  private meanSendMs = 0;
  /** Whether the latest call asked for a retry. A claim without a wait would outrun the hold of its lane. */
  private isRefused = false;

  recordSend(durationMs: number): void {
    this.meanSendMs += latestWeight * (durationMs - this.meanSendMs);
  }

  recordOutcome({ type }: SendOutcome): void {
    this.isRefused = type === 'retry';
  }

  /** Whether the wait spares a receiver, fills a large claim or costs little, while this many slots are in use. */
  pays(usedSlots: number): boolean {
    if (this.isRefused) return true;
    return usedSlots * slotGatherTimeoutMs >= minGatheredSlots * this.meanSendMs || this.meanSendMs >= longSendMs;
  }
}
