import { createHash } from 'node:crypto';
import { world } from '../driver/world';
import { backoffMs, type Downtime, type OutageCall, type OutagePlan } from './plan';

const seededRandom = Math.random;

/** A random number that is the same on every version, so that runs can be compared message by message. */
const randomFor = (...names: (string | number)[]): number =>
  createHash('sha256')
    .update([world.seed, ...names].join(' '))
    .digest()
    .readUInt32BE() /
  2 ** 32;

const concerns = ({ only }: Downtime, id: number): boolean =>
  only === 'odd' ? id % 2 === 1 : (only?.includes(id) ?? true);

/** A message that waits for its next attempt. */
export interface Retry {
  readonly id: number;
  readonly failedAtMs: readonly number[];
  readonly dueAtMs: number;
}

/** The receiver of a plan, in virtual time. */
export class Receiver {
  readonly calls: OutageCall[] = [];
  beganAt = 0;
  private readonly acceptedAtMs: number[] = [];
  private inFlight = 0;
  private readonly failuresById = new Map<number, { readonly count: number; readonly sinceMs: number }>();

  /** @param onAccepted gets the number of accepted calls */
  constructor(
    private readonly plan: OutagePlan,
    private readonly onAccepted: (count: number) => void,
  ) {}

  /**
   * @param hasBug whether the calling process fails every job
   * @returns the status code of its refusal, or undefined if it has accepted the message
   */
  async call(id: number, hasBug: boolean): Promise<number | undefined> {
    const { takesMs = 20, refusalMs = 5 } = this.plan;
    const atMs = world.now - this.beganAt;
    const { count = 0, sinceMs = atMs } = this.failuresById.get(id) ?? {};
    const status = hasBug ? 500 : this.refusalOf(id, atMs, count, atMs - sinceMs);
    if (status !== undefined) {
      this.failuresById.set(id, { count: count + 1, sinceMs });
      const jitter = randomFor(id, count + 1);
      this.calls.push({ atMs, id, isAccepted: false, jitter });
      await world.sleep(refusalMs);
      // The worker's next random number is that of the backoff.
      Math.random = () => {
        Math.random = seededRandom;
        return jitter;
      };
      return status;
    }
    this.calls.push({ atMs, id, isAccepted: true });
    this.onAccepted(this.acceptedAtMs.push(atMs));
    this.inFlight += 1;
    await world.sleep(takesMs);
    this.inFlight -= 1;
    return undefined;
  }

  /**
   * Replaces the calls so far by those that the refused messages would have had until now, and returns their state.
   *
   * @param recordedAtMs when each message counts as recorded, by id
   */
  backdate(recordedAtMs: readonly number[]): Retry[] {
    const acceptedIds = new Set(this.calls.splice(0).flatMap(({ id, isAccepted }) => (isAccepted ? [id] : [])));
    const retries: Retry[] = [];
    for (const [id, sinceMs] of recordedAtMs.entries()) {
      if (acceptedIds.has(id)) continue;
      const failedAtMs: number[] = [];
      let dueAtMs = sinceMs;
      while (dueAtMs < world.now - this.beganAt) {
        const attempt = failedAtMs.push(dueAtMs);
        const jitter = randomFor(id, attempt);
        this.calls.push({ atMs: dueAtMs, id, isAccepted: false, jitter });
        dueAtMs += Math.max(backoffMs(attempt, jitter), (this.plan.retryAfterSeconds ?? 0) * 1_000);
      }
      this.failuresById.set(id, { count: failedAtMs.length, sinceMs });
      retries.push({ id, failedAtMs, dueAtMs });
    }
    this.calls.sort((a, b) => a.atMs - b.atMs);
    return retries;
  }

  private refusalOf(id: number, atMs: number, failures: number, failingForMs: number): number | undefined {
    const { down, maxAccepted = Infinity, capacity = Infinity, perSecond, failureRate = 0, waiting } = this.plan;
    const isDown = down.some((time) => atMs >= time.fromMs && atMs < time.untilMs && concerns(time, id));
    const isFull = this.acceptedAtMs.length >= maxAccepted || this.inFlight >= capacity;
    const waitMs = waiting ? waiting.minMs + randomFor('wait', id) * (waiting.maxMs - waiting.minMs) : 0;
    if (isDown || isFull || failingForMs < waitMs || randomFor('failure', id, failures) < failureRate) return 503;
    const isOverLimit = perSecond !== undefined && (this.acceptedAtMs.at(-perSecond) ?? -Infinity) > atMs - 1_000;
    return isOverLimit ? 429 : undefined;
  }
}
