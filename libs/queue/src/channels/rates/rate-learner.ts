import { BoundedMap } from '../../../../utils/src';
import type { PaceTable } from './pacer';
import { ReceiverRate, type RefusedRequest, type RequestPace } from './receiver-rate';
import type { Groups } from './refused-groups';

/** How many receivers a process remembers. */
const maxReceivers = 10_000;
/** The least time between the starts of two requests, for a clock that is too coarse to tell them apart. */
const startTimeStepMs = 0.001;

/**
 * Learns the rates of receivers from their refusals, for a `Pacer` with the same keys. All processes share one row for
 * each receiver, but only those that it has refused read or write it.
 */
export class RateLearner {
  /** The receivers that have refused a request of this process. */
  private readonly rates = new BoundedMap<string, ReceiverRate>(maxReceivers);
  /** When each receiver last accepted a request of this process, by `performance.now()`. */
  private readonly acceptedAtByKey = new BoundedMap<string, number>(maxReceivers);
  /** The number of unanswered requests of each receiver that has any. */
  private readonly inFlightByKey = new Map<string, number>();
  /** The last result of {@link startTime}. */
  private lastStartedAt = -Infinity;
  /** What `performance.now()` was then. */
  private lastClockTime = -Infinity;

  constructor(private readonly table: PaceTable) {}

  /**
   * Returns `performance.now()` for the start of a request. It rises with each call, because the order of requests
   * counts.
   */
  startTime(): number {
    const now = performance.now();
    // The clock goes back when a user's test ends its fake timers.
    this.lastStartedAt = now < this.lastClockTime ? now : Math.max(now, this.lastStartedAt + startTimeStepMs);
    this.lastClockTime = now;
    return this.lastStartedAt;
  }

  /** Returns the pace for the next request to a receiver, or undefined if no rate applies to it. */
  pace(key: string, groups: Groups): Promise<RequestPace | undefined> | undefined {
    return this.rates.get(key)?.pace(groups);
  }

  /** Returns how long a request must wait because the receiver refuses its group and accepts others, or 0. */
  pausedAloneForMs(key: string, groups: Groups): number {
    return this.rates.get(key)?.pausedAloneForMs(groups) ?? 0;
  }

  /** Returns how long ago a receiver last accepted a request of this process, if it has. */
  msSinceAccepted(key: string): number | undefined {
    const acceptedAt = this.acceptedAtByKey.get(key);
    return acceptedAt === undefined ? undefined : performance.now() - acceptedAt;
  }

  /** Whether a receiver has lately accepted a request, of this process or of another one that it has also refused. */
  async hasAcceptedWithin(key: string, durationMs: number): Promise<boolean> {
    if ((this.msSinceAccepted(key) ?? Infinity) <= durationMs) return true;
    return (await this.rateOf(key).readMsSinceAccepted()) <= durationMs;
  }

  /** @param startedAt when the request began, by `performance.now()` */
  accepted(key: string, groups: Groups, startedAt: number): void {
    this.acceptedAtByKey.set(key, performance.now());
    this.rates.get(key)?.accepted(groups, startedAt);
  }

  /** Whether this process waits for an answer of a receiver. */
  isAwaitingAnswer(key: string): boolean {
    return this.inFlightByKey.has(key);
  }

  /** Sends a request, which counts as in flight until it ends. */
  async send<Result>(key: string, request: () => Promise<Result>): Promise<Result> {
    this.inFlightByKey.set(key, (this.inFlightByKey.get(key) ?? 0) + 1);
    try {
      return await request();
    } finally {
      const others = this.inFlightByKey.get(key)! - 1;
      if (others > 0) this.inFlightByKey.set(key, others);
      else this.inFlightByKey.delete(key);
    }
  }

  /**
   * Counts a request to slow down. Call it as soon as the answer has arrived, and pass the result to {@link slowDown}.
   *
   * @param startedAt when the request began, by `performance.now()`
   * @param requestedPauseMs the delay in the receiver's `Retry-After`, or 0
   */
  refused(key: string, groups: Groups, startedAt: number, requestedPauseMs: number): RefusedRequest {
    return this.rateOf(key).refused(groups, startedAt, requestedPauseMs, this.inFlightByKey.get(key) ?? 0);
  }

  /**
   * Cuts a receiver's rate after a refusal, or starts one if refusals are frequent.
   *
   * @returns false if the rate could not be read or written
   */
  async slowDown(key: string, request: RefusedRequest): Promise<boolean> {
    const rate = this.rateOf(key);
    await rate.slowDown(request);
    return rate.isShared;
  }

  private rateOf(key: string): ReceiverRate {
    const rate = this.rates.get(key) ?? new ReceiverRate(this.table, key, () => this.msSinceAccepted(key));
    this.rates.set(key, rate);
    return rate;
  }
}
