import type { Claim } from '../../core/delivery/row';

/** A worker claims ahead what its slots will start within this time. It is half of the time that a claim may wait. */
const horizonMs = 50;
/** The most claims that wait for one handler and tenant. */
const maxWaitingClaims = 200;
/** The most bytes of payloads that wait for one handler and tenant. */
const maxWaitingBytes = 2_000_000;
/** Attempts that take this long on average get no claims ahead, because a claim costs them hardly any time. */
const longAttemptMs = 200;
/** The weight of the latest duration in a moving average. */
export const latestWeight = 1 / 8;
/** The bounds of the backoff after returned claims. It doubles while returns follow each other. */
const backoffMs = { first: 200, max: 10_000 };

/** How fast the attempts of one handler and tenant end in this process, and so how many claims may wait for them. */
export class Pace {
  /** When the attempts of the last {@link horizonMs} ended, by `performance.now()`, oldest first. */
  private readonly endTimes: number[] = [];
  /** The moving average of the attempts' durations. */
  private meanDurationMs: number | undefined;
  /** The size of the largest payload among the latest claims, as JSON. The first guess allows 40 claims. */
  private payloadBytes = maxWaitingBytes / 40;
  /** Until when nothing is claimed ahead, by `performance.now()`. */
  private restsUntil = -Infinity;
  private lastBackoffMs = 0;

  /** @param maxSlots returns how many attempts of the handler may run at once */
  constructor(private readonly maxSlots: () => number) {}

  /** Whether nothing may be claimed ahead at the moment, whatever the pace. */
  get isResting(): boolean {
    return performance.now() < this.restsUntil;
  }

  /** How many claims may wait now. */
  get allowance(): number {
    const now = performance.now();
    const { meanDurationMs = Infinity } = this;
    if (this.isResting || meanDurationMs >= longAttemptMs) return 0;
    while (this.endTimes.length > 0 && this.endTimes[0]! < now - horizonMs) this.endTimes.shift();
    // Attempts that end together make the count too high for the time that follows.
    const possibleStarts = (this.maxSlots() * horizonMs) / meanDurationMs;
    return Math.floor(Math.min(this.endTimes.length, possibleStarts, maxWaitingBytes / this.payloadBytes));
  }

  /** Counts an attempt that has just ended. */
  recordEnd(durationMs: number): void {
    this.meanDurationMs ??= durationMs;
    this.meanDurationMs += latestWeight * (durationMs - this.meanDurationMs);
    this.endTimes.push(performance.now());
    if (this.endTimes.length > maxWaitingClaims) this.endTimes.shift();
  }

  /** Measures the payloads of the latest claims, and what was read with them. They stand for those of the next ones. */
  measurePayloads(claims: readonly Claim[]): void {
    const sizes = claims.map(({ delivery, extra }) => Buffer.byteLength(JSON.stringify([delivery.payload, extra])));
    this.payloadBytes = Math.max(...sizes);
  }

  /** Allows no waiting claims for a moment. */
  rest(durationMs = backoffMs.first): void {
    this.restsUntil = Math.max(this.restsUntil, performance.now() + durationMs);
  }

  /** Allows no waiting claims for a while, because some were returned. */
  backOff(): void {
    const sinceLastRestMs = performance.now() - this.restsUntil;
    const isRepeated = sinceLastRestMs < Math.max(this.lastBackoffMs, 5 * backoffMs.first);
    const grownMs = Math.min(backoffMs.max, 2 * this.lastBackoffMs);
    this.lastBackoffMs = Math.max(backoffMs.first, isRepeated ? grownMs : 0);
    this.rest(this.lastBackoffMs);
  }
}
