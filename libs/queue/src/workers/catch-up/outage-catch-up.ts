import { secondMs } from '../../../../utils/src';
import { CatchUp, type CatchUpParts, type CatchUpReceiver } from './catch-up';
import { MovableRetries } from './movable-retries';
import { Pass } from './pass';
import type { Stops } from './stops';

/** The waits before the second, third and fourth round. */
const roundDelaysMs = [4 * secondMs, 16 * secondMs, 64 * secondMs] as const;
/**
 * How long after an outage old replicas may still fail retries, in a rolling deployment of a minute. Until then, a stop
 * brings no rest. A wait for a round ends then, unless that makes it shorter than the first.
 */
const deploymentMs = 75 * secondMs;

/** An outage of one receiver that a success has ended. The times are by the database's clock. */
export interface EndedOutage {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  readonly since: Date;
  readonly until: Date;
}

/**
 * Frees the retries that the outage of a receiver has left. A round that had a success is followed by another, for the
 * retries that have failed meanwhile. Attempts that hung when the outage ended fail only at their timeout, so the first
 * round is repeated then.
 *
 * Round n frees only deliveries with fewer than n `early_attempts`. So a bad payload comes early once in its life, and
 * at most four times if other retries succeed beside it. An operator's retry resets the count.
 */
export class OutageCatchUp extends CatchUp {
  /** Undefined between two passes. */
  private pass: Pass | undefined;
  /** The number of the last round that has begun, from 1. */
  private round = 0;
  private readonly deploymentEndsAt = this.nextStepAt + deploymentMs;
  /** When the next round begins; infinite if none is planned. */
  private nextRoundAt = this.nextStepAt;
  /** When the attempts that hung have ended; infinite once a pass has begun after that. */
  private hungEndAt: number;

  /** @param stops those of the catch-up that this one replaces, since a minute without a success may be chance */
  constructor(
    parts: CatchUpParts,
    receiver: CatchUpReceiver,
    private readonly outage: EndedOutage,
    stops: Stops | undefined,
  ) {
    super(parts, receiver, stops);
    this.stops.allowForDeployment(this.deploymentEndsAt);
    this.hungEndAt = this.nextStepAt + receiver.sendTimeoutMs + secondMs;
  }

  /** Whether a pass is in progress whose retries succeed. */
  get isSucceeding(): boolean {
    return this.pass?.isSucceeding === true;
  }

  /** Goes on if failures have stopped this catch-up and its rest is over, and returns whether it does. */
  resume(): boolean {
    if (!this.pass?.resume()) return false;
    this.nextStepAt = performance.now();
    return true;
  }

  async step(): Promise<number> {
    const pass = (this.pass ??= this.beginPass());
    await this.parts.marks.renew(this.receiver);
    const releasedCount = await pass.step();
    this.nextStepAt = pass.isStopped ? this.endsAt : performance.now() + pass.intervalMs;
    if (pass.hasEnded) await this.planNextPass(pass);
    return releasedCount;
  }

  /** Begins the pass of the next round if that is due, and otherwise repeats the first round for attempts that hung. */
  private beginPass(): Pass {
    const now = performance.now();
    const isNewRound = now >= this.nextRoundAt;
    if (isNewRound) {
      this.round += 1;
      this.nextRoundAt = Infinity;
    }
    if (now >= this.hungEndAt) this.hungEndAt = Infinity;
    const round = isNewRound ? this.round : 1;
    // Later rounds also take the retries that have failed since the outage ended.
    const until = round === 1 ? this.outage.until : 'infinity';
    const filter = { ...this.outage, until, round, error: null, tenants: null } as const;
    return new Pass(this.parts.store, new MovableRetries(this.parts, filter, this.receiver.maxDelayMs), this.stops);
  }

  /** Plans the next round or the pass for hung attempts, and ends the catch-up if neither is left. */
  private async planNextPass({ hasSucceeded }: Pass): Promise<void> {
    this.pass = undefined;
    const delayMs = roundDelaysMs[this.round - 1];
    const isRoundPlanned = this.nextRoundAt !== Infinity;
    if (hasSucceeded && delayMs !== undefined && !isRoundPlanned) {
      const now = performance.now();
      const latestAt = Math.max(this.deploymentEndsAt, now + roundDelaysMs[0]);
      this.nextRoundAt = Math.min(now + delayMs, latestAt);
    }
    this.nextStepAt = Math.min(this.nextRoundAt, this.hungEndAt);
    if (this.nextStepAt === Infinity) this.end();
    else await this.parts.marks.renew(this.receiver, this.nextStepAt);
  }
}
