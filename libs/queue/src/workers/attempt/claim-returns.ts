import type { Claimer } from '../claim/claimer';
import { handlerNameOf } from '../../core/delivery/handler-rows';
import type { Outcome } from '../../core/delivery/outcome';
import { type Claim, databaseNow, isOrdered } from '../../core/delivery/row';
import type { Channel } from '../../channels/registry/channel-registry';
import type { BacklogWait } from '../../upkeep/incoming/backlog-check';
import type { Lane, LaneHolds } from '../../channels/pause/lane-holds';
import type { Call, Slot } from '../send/call';
import { maxHoldMs } from '../settle/decide-settlement';
import type { CallResult } from './call-result';
import { holdsLanes } from './update-lane-hold';

/** The outcome with which a channel puts off a delivery without using up an attempt. */
export type Postponed = Extract<Outcome, { type: 'postponed' }>;

/** A claim whose delivery has asked to wait. */
export interface Postponement {
  readonly claim: Claim;
  readonly outcome: Postponed;
}

/** The attempt in which deliveries were postponed. */
interface PostponingAttempt {
  /** The channel, with the settings of the deliveries' lane. */
  readonly channel: Channel;
  /** When the attempt started, by the database's clock, in ms since 1970. */
  readonly startedAt: number;
  /** Whether the handler's rate limit has postponed the delivery, so that the channel was not called. */
  readonly isPaced: boolean;
  /** Whether the deliveries' tenant is held instead of their lane. */
  readonly isTenantHeld: boolean;
  readonly slot: Slot | undefined;
}

/**
 * A hold of a lane counts as brief up to this duration. Its deliveries are not parked, so none of them is claimed
 * before its end. A drain waits for that end.
 */
export const maxBriefHoldMs = 5_000;

/** Converts a time in ms to microseconds, the unit in which claims are given their due times. */
const toMicroseconds = (ms: number): number => ms * 1_000;

/** Returns the postponement with the longest delay. */
const longestOf = (postponements: readonly Postponement[]): Postponement =>
  postponements.reduce((longest, other) => (other.outcome.delay > longest.outcome.delay ? other : longest));

/**
 * Returns claims to the queue without counting an attempt, and decides when their deliveries are due again:
 *
 * - At their old due times, so that they keep their place: {@link giveBack} and {@link returnToPlace}.
 * - Later, because the worker can't start them yet: {@link returnAfterLease}, {@link defer} and {@link waitForBacklog}.
 * - After the delay of an outcome `postponed`: {@link postpone}.
 */
export class ClaimReturns {
  /** @param mayFallDue called when a returned delivery or another one may be due in a moment */
  constructor(
    private readonly claimer: Claimer,
    private readonly holds: LaneHolds,
    private readonly mayFallDue: () => void,
  ) {}

  /** Returns claims with their old due times. */
  giveBack(claims: readonly Claim[]): Promise<void> {
    return this.claimer.giveBack(claims, ({ wasDueAt }) => wasDueAt);
  }

  /** Returns the claims of a call with their old due times, and makes the worker claim them again. */
  async returnToPlace({ claims, first, slot }: Call): Promise<void> {
    await this.giveBack(claims);
    slot?.returned(first);
    this.mayFallDue();
  }

  /** Returns the claims of a call whose channel may still be sending. They are due when its lease would have ended. */
  returnAfterLease({ claims, first, lease }: Call): Promise<void> {
    const dueAtUs = toMicroseconds(databaseNow(first) + lease.left());
    return this.claimer.giveBack(claims, () => dueAtUs);
  }

  /** Puts off a retry for a moment. Unlike a postponed one, it keeps its last error. */
  async defer(claim: Claim, { dueAt, wakesWorkers }: Extract<CallResult, { type: 'deferred' }>): Promise<void> {
    const { channel, lane } = claim.delivery;
    await this.claimer.giveBack([claim], () => toMicroseconds(dueAt));
    if (!wakesWorkers) return;
    // The deliveries of one claim statement share its token, so they share one wake-up for each lane.
    const timerKey = `${lane} ${claim.token}`;
    void this.holds.wakeAfter(channel, timerKey, Math.max(0, dueAt - claim.claimedAt));
    this.mayFallDue();
  }

  /** Puts off a `latestOnly` delivery that an incoming one may replace, so that its slot is free for other handlers. */
  async waitForBacklog(claim: Claim, { delay, holdsHandler, endsSoon }: BacklogWait): Promise<void> {
    const { channel, lane, destination } = claim.delivery;
    if (holdsHandler && lane !== null) this.holdWithoutProbes({ channel, lane }, delay);
    await this.claimer.giveBack([claim], () => toMicroseconds(claim.claimedAt + delay));
    if (endsSoon) {
      // One wake-up for each handler and claim, because those deliveries fall due together.
      const timerKey = `${handlerNameOf(destination)} ${claim.token}`;
      void this.holds.wakeAfter(channel, timerKey, delay);
      this.mayFallDue();
    }
  }

  /** Puts off the postponed deliveries of one call. Those with `onlyThis` share one statement, and the rest another. */
  async postpone(postponements: readonly Postponement[], attempt: PostponingAttempt): Promise<void> {
    const alone = postponements.filter(({ outcome }) => outcome.onlyThis);
    const withLane = postponements.filter(({ outcome }) => !outcome.onlyThis);
    if (withLane.length > 0) {
      await (attempt.isTenantHeld
        ? this.postponeWithTenant(withLane, attempt)
        : this.postponeWithLane(withLane, attempt));
    }
    if (alone.length > 0) await this.postponeAlone(alone, attempt.channel);
  }

  /** Puts off postponed deliveries and their whole lane, for the longest of their delays. */
  private async postponeWithLane(postponements: readonly Postponement[], attempt: PostponingAttempt): Promise<void> {
    const { channel, startedAt, isPaced, slot } = attempt;
    const { claim, outcome } = longestOf(postponements);
    const { delay, keepPlace } = outcome;
    const { lane } = claim.delivery;
    const heldLane = lane !== null && (isPaced || holdsLanes(channel)) ? { channel: channel.name, lane } : undefined;
    const holdMs = Math.min(delay, maxHoldMs);
    if (heldLane) this.holdWithoutProbes(heldLane, holdMs);
    const isBrief = heldLane !== undefined && delay <= maxBriefHoldMs;
    // If the first delivery of a key was claimed despite a hold and kept its place, it would be claimed again at once.
    const keepsPlace = isBrief && keepPlace && !(isOrdered(claim) && claim.inHeldLane);
    if (keepsPlace) slot?.keptPlace(claim);
    const delayedUntilUs = toMicroseconds(databaseNow(claim) + delay);
    const claims = postponements.map((postponement) => postponement.claim);
    await this.claimer.giveBack(claims, ({ wasDueAt }) => (keepsPlace ? wasDueAt : delayedUntilUs));
    if (isBrief) {
      // `databaseNow` is ahead of the database by at most the time that the claim took, and so is `delayedUntilUs`.
      const wakeUpDelayMs = keepsPlace ? holdMs : holdMs + startedAt - claim.claimedAt;
      void this.holds.wakeAfter(heldLane.channel, heldLane.lane, wakeUpDelayMs);
      this.mayFallDue();
    }
  }

  /**
   * Puts off postponed deliveries whose tenant is held. One that keeps its place is claimed again at once, and joins
   * the tenant's waitlist.
   */
  private async postponeWithTenant(postponements: readonly Postponement[], { slot }: PostponingAttempt): Promise<void> {
    const { claim, outcome } = longestOf(postponements);
    const keepsPlace = outcome.keepPlace && outcome.delay <= maxHoldMs;
    const delayedUntilUs = toMicroseconds(databaseNow(claim) + outcome.delay);
    const claims = postponements.map((postponement) => postponement.claim);
    await this.claimer.giveBack(claims, ({ wasDueAt }) => (keepsPlace ? wasDueAt : delayedUntilUs));
    if (keepsPlace) slot?.returned(claim);
    this.mayFallDue();
  }

  /**
   * Puts off postponed deliveries without holding their lane. Only a claim ends an expired delivery, so each is due
   * again when it expires at the latest.
   */
  private postponeAlone(postponements: readonly Postponement[], { maxAge }: Channel): Promise<void> {
    const dueTimesUs = new Map<Claim, number>();
    for (const { claim, outcome } of postponements) {
      const expiresAt = Math.min(claim.waitingSince + maxAge, claim.delivery.deadline?.getTime() ?? Infinity);
      dueTimesUs.set(claim, toMicroseconds(Math.min(databaseNow(claim) + outcome.delay, expiresAt + 1)));
    }
    return this.claimer.postpone([...dueTimesUs.keys()], (claim) => dueTimesUs.get(claim)!);
  }

  /** Holds a lane whose deliveries have to wait. The end of that wait is known, so no probe is due before it. */
  private holdWithoutProbes(lane: Lane, durationMs: number): void {
    this.holds.hold(lane, { reason: 'postponed', durationMs, firstProbeDelayMs: durationMs });
  }
}
