/** A timer that several waits share, with the callbacks that wake them. */
interface Tick {
  readonly timer: NodeJS.Timeout;
  readonly sleepers: Set<() => void>;
}

/** Lets all waits with the same pause wake up together, so that their polls share a statement. */
export class PollTicks {
  /** The pending shared timer for each poll interval in ms. */
  private readonly ticksByInterval = new Map<number, Tick>();

  /**
   * Resolves at the next shared tick of this interval, which is at most `intervalMs` away.
   *
   * @param maxWaitMs the time after which it resolves at the latest
   */
  next(intervalMs: number, maxWaitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const tick = this.ticksByInterval.get(intervalMs) ?? this.startTick(intervalMs);
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', wake);
        tick.sleepers.delete(wake);
        if (tick.sleepers.size === 0) {
          clearTimeout(tick.timer);
          this.ticksByInterval.delete(intervalMs);
        }
        resolve();
      };
      const timer = maxWaitMs < intervalMs ? setTimeout(wake, Math.max(0, Math.ceil(maxWaitMs))) : undefined;
      signal?.addEventListener('abort', wake);
      tick.sleepers.add(wake);
    });
  }

  /** Ends all current sleeps at once, for a shutdown. */
  wakeAll(): void {
    for (const { sleepers } of this.ticksByInterval.values()) for (const wake of sleepers) wake();
  }

  /** Starts the shared timer of a poll interval. */
  private startTick(intervalMs: number): Tick {
    const sleepers = new Set<() => void>();
    const tick = { sleepers, timer: setTimeout(() => sleepers.forEach((wake) => wake()), intervalMs) };
    this.ticksByInterval.set(intervalMs, tick);
    return tick;
  }
}
