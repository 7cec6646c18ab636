/** A timer that several waits share, with the callbacks that wake them. */
interface Tick {
  readonly timer: NodeJS.Timeout;
  readonly sleepers: Set<() => void>;
}

/** Lets all waits with the same pause wake up together, so that their polls share a statement. */
export class PollTicks {
  /** The pending shared timer for each poll interval in ms. */
  private readonly byPause = new Map<number, Tick>();

  /**
   * Resolves at the next shared tick of this interval, which is at most `intervalMs` away.
   *
   * @param maxWaitMs the time after which it resolves at the latest
   */
  next(pause: number, limit: number, signal: AbortSignal | undefined): Promise<void> {
    const tick = this.byPause.get(pause) ?? this.plan(pause);
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', wake);
        tick.sleepers.delete(wake);
        if (tick.sleepers.size === 0) {
          clearTimeout(tick.timer);
          this.byPause.delete(pause);
        }
        resolve();
      };
      const timer = limit < pause ? setTimeout(wake, Math.ceil(limit)) : undefined;
      signal?.addEventListener('abort', wake);
      tick.sleepers.add(wake);
    });
  }

  /** Ends all current sleeps at once, for a shutdown. */
  wakeAll(): void {
    for (const { sleepers } of this.byPause.values()) for (const wake of sleepers) wake();
  }

  /** Starts the shared timer of a poll interval. */
  private plan(pause: number): Tick {
    const sleepers = new Set<() => void>();
    const tick = { sleepers, timer: setTimeout(() => sleepers.forEach((wake) => wake()), pause) };
    this.byPause.set(pause, tick);
    return tick;
  }
}
