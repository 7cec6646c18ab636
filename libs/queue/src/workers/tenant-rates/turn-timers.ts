import { minuteMs } from '../../../../utils/src';

/** Wake-ups that are this close share a timer, so that thousands of tenants don't cause a scan each. */
const resolutionMs = 10;
/** How much is added to each delay, because timers count whole ms, and can fire up to one early. */
const timerMarginMs = 2;
/** The longest wait that gets a timer. After a longer one, the delay until the next poll doesn't matter. */
const maxTimerMs = minuteMs;

/** Wakes the workers when the first entry of a waitlist is due. Waiting for a poll would leave permits unused. */
export class TurnTimers {
  /** The times of the running timers, by `performance.now()`. */
  private readonly times = new Set<number>();
  /** The time of the last timer that a drain waits for. */
  private lastAwaitedAt = -Infinity;

  constructor(private readonly wake: () => void) {}

  /** Whether a tenant's turn is coming for which a drain must wait. */
  get isTurnComing(): boolean {
    return this.times.has(this.lastAwaitedAt);
  }

  /**
   * Wakes the workers after this delay, rounded up to the next shared timer.
   *
   * @param options.isAwaited whether a drain waits for this turn
   */
  wakeIn(delayMs: number, { isAwaited }: { isAwaited: boolean }): void {
    if (delayMs > maxTimerMs) return;
    const now = performance.now();
    const at = Math.ceil((now + Math.max(0, delayMs) + timerMarginMs) / resolutionMs) * resolutionMs;
    if (isAwaited) this.lastAwaitedAt = Math.max(this.lastAwaitedAt, at);
    if (this.times.has(at)) return;
    this.times.add(at);
    setTimeout(() => {
      this.times.delete(at);
      this.wake();
    }, at - now).unref();
  }
}
