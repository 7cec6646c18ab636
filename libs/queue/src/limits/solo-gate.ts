/** How long the gate closes at first for attempts that may outlast the wait, in ms. It doubles after each wait in vain. */
const firstTrialMs = 1_000;

/** A claim being requested or returned, or a send. */
export interface GateHolder {
  /** When it has ended at the latest, by `performance.now()`. */
  readonly endsBy: number;
}

/**
 * Sends a suspect delivery, whose workers crashed before, while this process holds no other claim. If it crashes the
 * process again, no other delivery is affected. Claims that are being requested or returned count as well, since a
 * crash would also be counted for their deliveries.
 *
 * All channels stop while a suspect waits. So it waits only briefly for a long job, and only once.
 */
export class SoloGate {
  private readonly holders = new Set<GateHolder>();
  /** The holders that have outlasted a wait. */
  private readonly blockers = new Set<GateHolder>();
  private trialMs = firstTrialMs;
  private alone = false;
  /** Set while a suspect waits. */
  private endWait: ((isIdle: boolean) => void) | undefined;
  private closed = false;

  /** @param onOpen called whenever ordinary deliveries may be claimed again */
  constructor(private readonly onOpen: () => void) {}

  /** False while a suspect is being sent or waiting to be sent. No new deliveries should be claimed then. */
  get open(): boolean {
    return !this.alone && this.endWait === undefined;
  }

  /**
   * Call before requesting, sending or returning claims, and {@link leave} afterwards. A suspect waits until all have
   * left.
   *
   * @param timeoutMs of a send
   */
  enter(timeoutMs = 0): GateHolder {
    const holder = { endsBy: performance.now() + timeoutMs };
    this.holders.add(holder);
    return holder;
  }

  leave(holder: GateHolder): void {
    this.holders.delete(holder);
    this.blockers.delete(holder);
    if (this.holders.size === 0) this.endWait?.(true);
  }

  /** Stops sending suspects, and ends the wait of one that is waiting. */
  close(): void {
    this.closed = true;
    this.endWait?.(false);
  }

  /**
   * Waits until no other claim is held, then runs `work` alone.
   *
   * @returns false if `work` was not run, because another suspect came first, a long job is running, or the gate was
   *   closed
   */
  async runAlone(work: () => Promise<void>, maxWaitMs: number): Promise<boolean> {
    if (!this.open || this.closed || this.blockers.size > 0) return false;
    if (this.holders.size > 0 && !(await this.becomesIdle(maxWaitMs))) return false;
    this.alone = true;
    this.trialMs = firstTrialMs;
    try {
      await work();
    } finally {
      this.alone = false;
      this.onOpen();
    }
    return true;
  }

  private async becomesIdle(maxWaitMs: number): Promise<boolean> {
    const waitEndsAt = performance.now() + maxWaitMs;
    const mayOutlast = [...this.holders].some(({ endsBy }) => endsBy > waitEndsAt);
    const isIdle = await new Promise<boolean>((resolve) => {
      const timer = setTimeout(() => this.endWait?.(false), mayOutlast ? Math.min(this.trialMs, maxWaitMs) : maxWaitMs);
      this.endWait = (result) => {
        // Set here, not after the await: a worker could request a claim in between.
        this.alone = result;
        this.endWait = undefined;
        clearTimeout(timer);
        resolve(result);
      };
    });
    if (!isIdle) {
      for (const holder of this.holders) this.blockers.add(holder);
      this.trialMs *= 2;
      this.onOpen();
    }
    return isIdle;
  }
}
