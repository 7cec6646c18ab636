import { DeliveriesLogger } from '../../../../options/src';
import type { Channel } from '../../channels/registry/channel-registry';
import type { KnownHandlers } from '../../channels/registry/known-handlers';
import { type StartLimit, tuning, untilExpiryMs } from '../../channels/registry/tuning';
import { hasLatestOnlyKey, replacedError } from '../../core/delivery/handler-rows';
import { failed, kindOfThrown, type Outcome, retry, skipped } from '../../core/delivery/outcome';
import { type Claim, databaseNow } from '../../core/delivery/row';
import type { Reactions } from '../../recording/reactions/reactions';
import type { BacklogCheck } from '../../upkeep/incoming/backlog-check';
import { reactToReplacedTick } from '../../upkeep/schedule/failed-ticks';
import { type HandlerRates, handlerRate } from '../../channels/rates/handler-rates';
import { maxLatenessMs } from '../../channels/rates/pacer';
import { type HandlerSeats, handlerSeatLimit } from '../limits/handler-seats';
import type { Call } from '../send/call';
import { waitTimedOut } from '../send/outcome-details';
import { tenantRateOf, perSecondPerTenant } from '../tenant-rates/tenant-rate';
import type { NoTurn, TenantTurns } from '../tenant-rates/tenant-turns';
import type { Batches } from './batches';
import { type CallResult, resultWithoutSend, returningOf } from './call-result';

/**
 * After this many crashes a delivery fails without another attempt, since it probably crashes every process that sends
 * it.
 */
const maxCrashes = 6;

/**
 * How long a claim waits for its start limit before it is returned, in a worker's slot and when it is sent by hand.
 * Workers claim what starts at once, so their claims rarely wait. Both values leave the attempt its whole time limit
 * within the lease.
 */
const startLimitTimeoutsMs = { inSlot: 500, byHand: 2_500 };

/** A claim that has waited longer than this for its start limit has missed its permit under `perSecond`. */
const missedPermitAfterMs = 20;

/** The services that {@link Admission} needs. */
export interface AdmissionParts {
  readonly handlers: KnownHandlers;
  readonly backlog: BacklogCheck;
  readonly reactions: Reactions;
  readonly rates: HandlerRates;
  readonly seats: HandlerSeats;
}

/**
 * A step before a call. It returns undefined to let the call go on, or the result with which the call ends instead.
 * Most steps don't apply to most calls, and then return no promise.
 */
type AdmissionStep = (call: Call) => Promise<CallResult | undefined> | CallResult | undefined;

/** Decides whether a claimed delivery is sent, waits for its limits, and fills its batch. */
export class Admission {
  /** All that happens between a claim and the call of its channel, in order. The attempt's time limit begins later. */
  private readonly steps: readonly AdmissionStep[] = [
    (call) => (hasLatestOnlyKey(call.first.delivery) ? this.checkLatestOnly(call) : undefined),
    (call) => this.checkAgeAndCrashes(call),
    (call) => checkDestination(call),
    (call) => this.batches.checkRest(call),
    (call) => (hasLimits(call) ? this.awaitLimits(call) : undefined),
    // The steps above see only the first delivery. A batch is filled last, so a crash counts only attempts that began.
    (call) => this.batches.fill(call),
    (call) => this.checkLease(call),
  ];

  private readonly logger = new DeliveriesLogger();
  /** When these workers began, by `performance.now()`. */
  private readonly workingSince = performance.now();

  constructor(
    private readonly parts: AdmissionParts,
    private readonly batches: Batches,
    private readonly turns: TenantTurns,
  ) {}

  /**
   * Runs the steps before a call. Never rejects: an exception becomes a retry. Call {@link release} afterwards.
   *
   * @returns undefined if the channel may be called
   */
  async admit(call: Call): Promise<CallResult | undefined> {
    try {
      for (const step of this.steps) {
        const returned = step(call);
        const result = returned instanceof Promise ? await returned : returned;
        if (result) return result;
      }
      return undefined;
    } catch (error) {
      return endWith(call, retry(kindOfThrown(error)));
    }
  }

  /** Frees what the steps have taken for a call: its place in the start limit, and its seat. */
  release({ channel, first }: Call, result: CallResult): void {
    findStartLimit(channel, first)?.leave(first.delivery);
    this.parts.seats.leave(first, returningOf(result));
  }

  /**
   * Ends the call of a `latestOnly` delivery that a newer one has replaced, or may replace. A tick first reports the
   * one that it has replaced.
   */
  private async checkLatestOnly(call: Call): Promise<CallResult | undefined> {
    await reactToReplacedTick(this.parts.reactions, call.first.delivery);
    const verdict = await this.parts.backlog.judge(call.first, this.workingSince);
    if (typeof verdict === 'object') return { type: 'behindBacklog', wait: verdict };
    if (verdict === 'outdated') return { type: 'outdated' };
    return verdict === 'replaced' ? endWith(call, skipped(replacedError)) : undefined;
  }

  /** Fails a delivery that has expired, or has crashed too many workers. */
  private checkAgeAndCrashes(call: Call): ReturnType<AdmissionStep> {
    const { channel, first } = call;
    // The channel skips this delivery, which must not count as a failure.
    if (untilExpiryMs(channel, first) <= 0) return undefined;
    const { handlers } = this.parts;
    const now = databaseNow(first);
    const check = (maxAge: number): CallResult | undefined => {
      const refusal = refusalToSend(first, now, maxAge);
      return refusal && endWith(call, refusal, now);
    };
    return handlers.isForeign(first.delivery)
      ? handlers.loadForeignMaxAge(first.delivery, now - first.waitingSince, channel.maxAge).then(check)
      : check(channel.maxAge);
  }

  /** Takes a seat under `globalConcurrency`, waits for a permit under the handler's rates, and enters the start limit. */
  private async awaitLimits(call: Call): Promise<CallResult | undefined> {
    const { channel, first, slot } = call;
    const startedAt = databaseNow(first);
    // The seat comes first, so that a claim without one uses up no permit.
    const maxSeats = handlerSeatLimit(channel, first);
    const seat = maxSeats && (await this.parts.seats.take(first, maxSeats));
    if (seat === 'refused') return { type: 'requeued' };
    const postponement = (await this.awaitAllPermits(call)) ?? (await this.enterStartLimit(call));
    if (postponement?.type === 'waitlisted' || postponement?.type === 'deferred') return postponement;
    if (postponement) return endWith(call, postponement, startedAt);
    if (handlerRate(channel, first) !== undefined || seat === 'more') slot?.waits?.gotPermit();
    return undefined;
  }

  /** Waits for the permits under `perSecondPerTenant` and `perSecond`, or resolves to what ends the call. */
  private awaitAllPermits(call: Call): Promise<NoTurn | Outcome | undefined> {
    const tenantRate = tenantRateOf(call.channel, call.first);
    return tenantRate ? this.turns.awaitPermit(call, tenantRate) : this.awaitHandlerPermit(call);
  }

  /** Waits for a permit under the handler's `perSecond`, or resolves to the outcome that postpones the call. */
  private async awaitHandlerPermit({ channel, first }: Call): Promise<Outcome | undefined> {
    const perSecond = handlerRate(channel, first);
    return perSecond === undefined ? undefined : this.parts.rates.wait(first, perSecond);
  }

  /** Waits for a place in the handler's start limit, or resolves to the outcome that postpones the call. */
  private enterStartLimit(call: Call): Promise<NoTurn | Outcome | undefined> | undefined {
    const limit = findStartLimit(call.channel, call.first);
    if (!limit) return undefined;
    const enter = async <Refusal>(
      maxWaitMs: number,
      renewPermit: (waitedMs: number) => Promise<Refusal>,
    ): Promise<Refusal | Outcome | undefined> => {
      const askedAt = performance.now();
      const hasEntered = await limit.enter(call.first.delivery, maxWaitMs);
      if (!hasEntered) return waitTimedOut();
      // Attempts that were delayed after their permits would otherwise start together.
      const waitedMs = performance.now() - askedAt;
      return waitedMs > missedPermitAfterMs ? renewPermit(waitedMs) : undefined;
    };
    call.reenterLimit = (maxWaitMs) => enter(maxWaitMs, () => this.awaitHandlerPermit(call));
    return enter(call.slot ? startLimitTimeoutsMs.inSlot : startLimitTimeoutsMs.byHand, (waitedMs) =>
      hasMissedTenantPermit(call, waitedMs) ? this.awaitAllPermits(call) : this.awaitHandlerPermit(call),
    );
  }

  /** Abandons a call whose lease has expired, because another worker may already be sending its delivery. */
  private checkLease({ lease, first }: Call): CallResult | undefined {
    if (lease.left() > 0) return undefined;
    this.logger.warn(
      `Delivery ${first.delivery.id}: not attempted yet, because PostgreSQL answered too late. A worker will take it again.`,
    );
    return { type: 'abandoned' };
  }
}

/** Ends a call with this outcome, without calling its channel. */
const endWith = ({ first, claims }: Call, outcome: Outcome, startedAt = databaseNow(first)): CallResult =>
  resultWithoutSend(outcome, claims.length, startedAt);

/**
 * The outcome of a claimed delivery that must not be sent; undefined if it should be sent. Pure.
 *
 * - `crashed`: its workers crashed six times
 * - `expired`: it is older than `maxAge`, or past its deadline
 *
 * @param now the database's clock, in ms since 1970
 * @param maxAge in ms
 */
export function refusalToSend(
  { delivery: { deadline }, waitingSince, crashes }: Claim,
  now: number,
  maxAge: number,
): Outcome | undefined {
  if (crashes >= maxCrashes) return failed('crashed');
  const isTooOld = now - waitingSince > maxAge;
  const isPastDeadline = deadline !== null && now > deadline.getTime();
  return isTooOld || isPastDeadline ? failed('expired') : undefined;
}

/**
 * Abandons a call if the channel declares its lanes, and this process has none for the delivery's destination. Scans
 * leave out such deliveries, but the settle statement claims the next delivery of a key unchecked.
 */
function checkDestination({ channel: { lanes, declared }, first }: Call): CallResult | undefined {
  const isKnown = declared ? declared.destinations.includes(first.delivery.destination) : lanes === undefined;
  return isKnown ? undefined : { type: 'abandoned' };
}

/** Whether a call that has waited this long since its tenant's permit needs a new one. */
function hasMissedTenantPermit({ channel, first }: Call, waitedMs: number): boolean {
  const tenantRate = tenantRateOf(channel, first);
  return tenantRate !== undefined && waitedMs > maxLatenessMs(tenantRate.intervalMs);
}

/** Whether a call's handler has a rate, a `globalConcurrency` or a start limit. */
const hasLimits = ({ channel, first }: Call): boolean =>
  (handlerRate(channel, first) ??
    perSecondPerTenant(channel, first) ??
    handlerSeatLimit(channel, first) ??
    findStartLimit(channel, first)) !== undefined;

/** The limit that the claim's handler must enter before it starts, such as the number of open transactions. */
function findStartLimit({ instance }: Channel, { delivery: { lane } }: Claim): StartLimit | undefined {
  const limit = instance[tuning]?.handlers?.limit;
  return lane !== null && limit?.handlers.has(lane) ? limit : undefined;
}
