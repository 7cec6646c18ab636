/**
 * How long the solo gate closes at first for attempts that may outlast a suspect's wait. The time doubles after each
 * wait that times out.
 */
const firstTrialMs = 1_000;

/** Work that a suspect delivery must wait for: a claim that is being requested or returned, or a send. */
export interface GateHolder {
  /** When the work has ended at the latest, by `performance.now()`. */
  readonly endsBy: number;
}

/**
 * An exclusive lock that sends a suspect delivery, whose workers crashed before, while this process holds no other
 * claim. If the suspect crashes the process again, no other delivery is affected. Claims that are being requested or
 * returned count as well, since a crash would also be counted for their deliveries.
 *
 * All channels stop while a suspect waits. So it waits only briefly for a long job, and only once.
 */
export class SoloGate {
  /** The work that has entered the gate and hasn't left it yet. */
  private readonly holders = new Set<GateHolder>();
  /** The holders that have outlasted a suspect's wait. No suspect waits again until they have left. */
  private readonly blockers = new Set<GateHolder>();
  /** How long the next suspect waits if some holder may outlast its whole wait. */
  private trialMs = firstTrialMs;
  /** Whether a suspect delivery has the process to itself. */
  private isSuspectRunning = false;
  /** Ends the wait of a suspect, with whether all holders have left. It is set only while a suspect waits. */
  private endWait: ((isIdle: boolean) => void) | undefined;
  /** Whether {@link close} has been called, after which no suspect is sent. */
  private isClosed = false;

  /** @param onOpen called whenever ordinary deliveries may be claimed again */
  constructor(private readonly onOpen: () => void) {}

  /** Whether ordinary deliveries may be claimed, which they may not while a suspect is sent or waits to be sent. */
  get open(): boolean {
    return !this.isSuspectRunning && this.endWait === undefined;
  }

  /**
   * Registers work that suspects must wait for. Call it before requesting, sending or returning claims, and
   * {@link leave} afterwards.
   *
   * @param timeoutMs the longest time that the work can take, if it is a send
   */
  enter(timeoutMs = 0): GateHolder {
    const holder = { endsBy: performance.now() + timeoutMs };
    this.holders.add(holder);
    return holder;
  }

  /** Marks a holder's work as ended. After the last holder, a suspect that waits is sent. */
  leave(holder: GateHolder): void {
    this.holders.delete(holder);
    this.blockers.delete(holder);
    if (this.holders.size === 0) this.endWait?.(true);
  }

  /** Stops sending suspects, and ends the wait of one that is waiting. */
  close(): void {
    this.isClosed = true;
    this.endWait?.(false);
  }

  /**
   * Waits until the worker has no other claim, then runs `work` alone.
   *
   * @returns false if `work` was not run, because another suspect came first, a long job is running, or the gate was
   *   closed
   */
  async runAlone(work: () => Promise<void>, maxWaitMs: number): Promise<boolean> {
    if (!this.open || this.isClosed || this.blockers.size > 0) return false;
    if (this.holders.size > 0 && !(await this.waitUntilIdle(maxWaitMs))) return false;
    this.isSuspectRunning = true;
    this.trialMs = firstTrialMs;
    try {
      await work();
    } finally {
      this.isSuspectRunning = false;
      this.onOpen();
    }
    return true;
  }

  /** Keeps new claims out until all holders have left or the wait times out, and returns whether they have left. */
  private async waitUntilIdle(maxWaitMs: number): Promise<boolean> {
    const waitEndsAt = performance.now() + maxWaitMs;
    const mayOutlast = [...this.holders].some(({ endsBy }) => endsBy > waitEndsAt);
    const waitMs = mayOutlast ? Math.min(this.trialMs, maxWaitMs) : maxWaitMs;
    const isIdle = await new Promise<boolean>((resolve) => {
      const timer = setTimeout(() => this.endWait?.(false), waitMs);
      this.endWait = (allHaveLeft) => {
        // This can't wait until after the await, because a worker could request a claim in between.
        this.isSuspectRunning = allHaveLeft;
        this.endWait = undefined;
        clearTimeout(timer);
        resolve(allHaveLeft);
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
