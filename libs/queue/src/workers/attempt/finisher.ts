import { tuning, untilExpiryMs } from '../../channels/registry/tuning';
import type { Claimer } from '../claim/claimer';
import { handlerChannels, hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { type Claim, databaseNow, isOrdered, type SendOutcome } from '../../core/delivery/row';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import type { AroundCallback } from '../../database/clients/application-pool';
import type { Queue } from '../../database/queue';
import type { Reactions } from '../../recording/reactions/reactions';
import type { Call } from '../send/call';
import type { Cancels } from '../send/cancels';
import type { Thrown } from '../../core/thrown/describe-thrown';
import { describeThrown } from '../../core/thrown/describe-thrown';
import {
  decideSettlement,
  maxHoldMs,
  minRetryDelayMs,
  type Settlement,
  successWithLostCopy,
} from '../settle/decide-settlement';
import { HookedWrite } from '../settle/hooked-write';
import type { OutcomeToWrite, Settled, Settler, SettleResult } from '../settle/settler';
import { tenantRateOf } from '../tenant-rates/tenant-rate';
import type { TenantTurns } from '../tenant-rates/tenant-turns';
import type { AttemptObserver } from './attempt-observer';
import { sharesRetries } from './batches';
import type { CallOutcomes, CallResult, DeliveredByHand } from './call-result';
import { ClaimReturns, type Postponement } from './claim-returns';
import { deliveryTimeStartMs } from './delivery-time';
import { InFlightCount } from './in-flight-count';
import { RecentCatchUps } from './recent-catch-ups';
import { holdsLanes, updateLaneHold } from './update-lane-hold';

/** How long the write of a success waits for the outcomes of other sends in flight, to share their commit. */
const successGatherMs = 20;

/**
 * What the caller does after a call:
 *
 * - `refill`: it frees its slot without waiting for the outcomes to be written
 * - `chain`: it sends the next delivery of the ordering key, which is claimed together with writing the outcome
 * - `report`: it returns what was written
 */
export type AfterCall = 'refill' | 'chain' | 'report';

/** The result for one delivery of a call. `next`: the next delivery of its ordering key, if that was claimed. */
export type FinishedDelivery = DeliveredByHand & { readonly next?: Claim | undefined };

/** The services and options that a {@link Finisher} needs. */
export interface FinisherParts {
  readonly claimer: Claimer;
  readonly settler: Settler;
  readonly cancels: Cancels;
  readonly holds: LaneHolds;
  readonly reactions: Reactions;
  /**
   * Receives ended attempts. Its `mayFallDue` is called when a claim has ended without a counted attempt, so that its
   * delivery or another one may be due in a moment.
   */
  readonly observer: Pick<AttemptObserver, 'ended'> & { mayFallDue?(): void };
  readonly openTransaction: Queue['transaction'];
  /** Runs a channel's `onFailed`, so that its calls without a `tx` join that transaction. */
  readonly adoptTransaction: AroundCallback;
  /** Whether the message and stack of a thrown error are stored with its attempt. */
  readonly errorDetails?: boolean;
}

/** What a {@link Finisher} asks and tells the workers. */
export interface Workers {
  isStopping(): boolean;
  /** Whether more than one send is in flight, so that a success may soon share its commit. */
  hasSeveralSends(): boolean;
  /** Called when an ordered delivery has ended without claiming the next one: its key may have a new head. */
  onKeyFree(channel: string): void;
}

/** One delivery of a call, with its outcome and the next state that follows from it. */
interface Decision {
  readonly claim: Claim;
  readonly outcome: SendOutcome;
  readonly thrown: Thrown | undefined;
  readonly settlement: Settlement;
  readonly minDelayMs: number | undefined;
}

/** The outcome that the metrics count for each status in which an attempt leaves its delivery. */
const countedOutcomeByStatus = {
  succeeded: 'succeeded',
  pending: 'retried',
  failed: 'failed',
  cancelled: 'failed',
} as const;

/** Acts on the result of a call: it stores the next state of each delivery, or returns its claim to the queue. */
export class Finisher {
  /** Counts the outcomes that are not written yet. */
  private readonly settling = new InFlightCount();
  private readonly catchUps = new RecentCatchUps();
  private readonly returns: ClaimReturns;

  constructor(
    private readonly parts: FinisherParts,
    private readonly turns: TenantTurns,
    private readonly workers: Workers,
  ) {
    this.returns = new ClaimReturns(parts.claimer, parts.holds, () => parts.observer.mayFallDue?.());
  }

  /**
   * Finishes a call. Never rejects.
   *
   * @returns the result for each delivery, in the order of the call. The list is empty if the slot is refilled without
   *   waiting for the outcomes to be written
   */
  async finish(call: Call, result: CallResult, afterwards: AfterCall): Promise<FinishedDelivery[]> {
    switch (result.type) {
      case 'outcomes':
        return this.storeOutcomes(call, result, afterwards);
      case 'inconclusive':
        await this.returnUncounted(call, result);
        return allReturned(call, 'postponed');
      case 'requeued':
        await this.returns.returnToPlace(call);
        return allReturned(call, 'postponed');
      case 'deferred':
        await this.returns.defer(call.first, result);
        return allReturned(call, 'postponed');
      case 'waitlisted':
        return allReturned(call, 'postponed');
      case 'abandoned':
        await this.returns.giveBack(call.claims);
        return allReturned(call, 'lost');
      case 'outdated':
        await this.returns.giveBack(call.claims);
        this.workers.onKeyFree(call.channel.name);
        return allReturned(call, 'lost');
      case 'behindBacklog':
        await this.returns.waitForBacklog(call.first, result.wait);
        return allReturned(call, 'postponed');
    }
  }

  /** Returns a claim for which no call was made. */
  giveBack(claim: Claim): Promise<void> {
    return this.returns.giveBack([claim]);
  }

  /** Writes the outcomes that wait, and resolves when every one is written, lost or given up. */
  whenOutcomesWritten(): Promise<void> {
    void this.parts.settler.flush();
    return this.settling.whenEmpty();
  }

  /** Decides and writes the next state of each delivery, and returns those that were postponed to the queue. */
  private async storeOutcomes(call: Call, result: CallOutcomes, requested: AfterCall): Promise<FinishedDelivery[]> {
    const { claims } = call;
    const postponements: Postponement[] = [];
    const decisions: Decision[] = [];
    // Retries that can share calls get the same jitter, so that they fall due together.
    let jitter: number | undefined;
    for (const claim of claims) this.catchUps.add(claim);
    const isCatchingUp = this.catchUps.has(call.channel.name);
    for (const [index, claim] of claims.entries()) {
      const outcome = result.outcomes[index]!;
      if (outcome.type === 'postponed') postponements.push({ claim, outcome });
      else {
        if (jitter === undefined || !sharesRetries(call)) jitter = Math.random();
        decisions.push(decide(call, claim, index, result, jitter, isCatchingUp));
      }
    }
    const tenantHeld = this.updateHold(call, decisions, result);
    if (tenantHeld) await tenantHeld;

    const breaksChain = result.returning !== undefined || call.lease.isProlonged || result.isStored;
    const afterwards = requested === 'chain' && breaksChain ? 'refill' : requested;
    const writes = decisions.map((decision) => this.write(call, decision, result, afterwards));
    if (postponements.length > 0) await this.postpone(call, postponements, result);
    if (afterwards === 'refill') return [];

    const written = new Map((await Promise.all(writes)).map((finished) => [finished.delivery, finished]));
    return claims.map(({ delivery }) => written.get(delivery) ?? { delivery, result: 'postponed' });
  }

  /** Requeues the deliveries of a failed call without counting the attempt, and holds the handler if it asks to. */
  private async returnUncounted(call: Call, result: CallOutcomes): Promise<void> {
    await this.updateHold(call, [decide(call, call.first, 0, result, Math.random(), false)], result);
    await (result.returning ? this.returns.returnAfterLease(call) : this.returns.returnToPlace(call));
  }

  /**
   * Holds the call's lane or ends its hold. In a batch, the delivery that asks for the longest hold decides. With
   * `perSecondPerTenant`, the receiver's limit is that of the tenant, so only the tenant is held.
   *
   * @returns the write of a tenant's hold, which must end before the slot is refilled
   */
  private updateHold(call: Call, decisions: readonly Decision[], { times }: CallOutcomes): Promise<void> | undefined {
    const { channel, first } = call;
    if (decisions.length === 0 || !holdsLanes(channel)) return undefined;
    const tenantRate = tenantRateOf(channel, first);
    const tenantHoldMs = tenantRate ? Math.max(...decisions.map(holdMsOf)) : 0;
    if (tenantRate && tenantHoldMs > 0) return this.turns.hold(call, tenantRate, tenantHoldMs);
    const { settlement } = decisions.reduce((longest, other) =>
      holdMsOf(other) > holdMsOf(longest) ? other : longest,
    );
    updateLaneHold(this.parts.holds, channel, first, settlement, times, this.workers.isStopping());
    return undefined;
  }

  /** Returns the postponed deliveries of a call to the queue. */
  private async postpone(call: Call, postponements: readonly Postponement[], result: CallOutcomes): Promise<void> {
    const { channel, first, slot } = call;
    // A call that was postponed before it began has waited for a rate or a seat. A new admission step must set
    // `onlyThis` if its delay doesn't concern the whole lane.
    const isPaced = result.times === undefined;
    const tenantRate = isPaced ? undefined : tenantRateOf(channel, first);
    if (tenantRate) {
      const delaysMs = postponements.map(({ outcome }) => (outcome.onlyThis ? 0 : outcome.delay));
      const holdMs = Math.min(maxHoldMs, Math.max(...delaysMs));
      if (holdMs > 0) await this.turns.hold(call, tenantRate, holdMs);
    }
    const attempt = { channel, startedAt: result.startedAt, isPaced, isTenantHeld: tenantRate !== undefined, slot };
    await this.returns.postpone(postponements, attempt);
    // A newer delivery may have waited for this attempt.
    if (hasLatestOnlyKey(first.delivery) && postponements[0]!.outcome.onlyThis) this.workers.onKeyFree(channel.name);
  }

  /**
   * Hands a delivery's outcome to the settler, and reports the attempt once it is written, lost or given up. Never
   * rejects.
   */
  private write(
    call: Call,
    decision: Decision,
    result: CallOutcomes,
    afterwards: AfterCall,
  ): Promise<FinishedDelivery> {
    const { claim, settlement } = decision;
    const { delivery } = claim;
    this.settling.begin();
    return new Promise((resolve) => {
      const onWritten = ({ result: settleResult, next }: Settled): void => {
        this.report(call, decision, result, settleResult);
        // The chain only continues after a success. With `latestOnly`, a newer delivery also follows a failure.
        const isKeyFree =
          hasLatestOnlyKey(delivery) ||
          settlement.status === 'cancelled' ||
          (settlement.status === 'succeeded' && afterwards !== 'chain');
        if (isOrdered(claim) && isKeyFree) this.workers.onKeyFree(call.channel.name);
        const end = (): void => {
          resolve({ delivery, settlement, result: settleResult, ...(next && { next }) });
          this.settling.end();
        };
        // A handler can return before its worker has learned of a cancel.
        const mayBeCancelled = settleResult === 'lost' && !call.lease.isLost;
        if (mayBeCancelled) void this.parts.cancels.endLeases([claim], result.returning).then(end);
        else end();
      };
      if (result.isStored) return onWritten({ result: 'settled' });
      this.parts.settler.settle(this.outcomeToWrite(call, decision, result, afterwards), onWritten);
    });
  }

  /** Collects what the settler stores about an attempt, and how urgently it must do so. */
  private outcomeToWrite(call: Call, decision: Decision, result: CallOutcomes, afterwards: AfterCall): OutcomeToWrite {
    const { channel, lease } = call;
    const { claim, outcome, settlement } = decision;
    const { delivery, token, attempt } = claim;
    return {
      id: delivery.id,
      token,
      attempt,
      settlement,
      minDelayMs: decision.minDelayMs,
      thrown: describeThrown(decision.thrown, this.parts.errorDetails),
      startedAt: result.startedAt,
      took: handlerChannels.includes(channel.name) ? result.times?.took : undefined,
      giveUpAt: lease.endsAt - Math.min(1_000, channel.lease / 10),
      chainLease: afterwards === 'chain' ? channel.lease : undefined,
      stillSending: isOrdered(claim) && result.returning !== undefined && lease.left() > 0,
      isInterrupted: outcome.type === 'interrupted',
      mayWait: settlement.status === 'succeeded' && afterwards === 'refill' ? this.maxSuccessWaitMs(call, claim) : 0,
      withHook: this.hookedWrite(call, decision),
      reacted: this.parts.reactions.findForOutcome(delivery, settlement.status, call.receipt),
    };
  }

  /**
   * How long the write of a success may wait to share a commit with others. A crash during that time would repeat the
   * delivery.
   */
  private maxSuccessWaitMs({ channel, lease }: Call, claim: Claim): number {
    if (isOrdered(claim)) return 0;
    const { successBatchWaitMs = 0 } = channel.instance[tuning] ?? {};
    const waitsLong = claim.attempt === 1 && !this.workers.isStopping() && lease.left() > 10 * successBatchWaitMs;
    return Math.max(waitsLong ? successBatchWaitMs : 0, this.workers.hasSeveralSends() ? successGatherMs : 0);
  }

  /**
   * The write that runs the channel's `onFailed` in the same transaction. Undefined unless the delivery has failed and
   * the channel has that hook.
   */
  private hookedWrite({ channel: { instance } }: Call, { claim, settlement }: Decision): HookedWrite | undefined {
    if (settlement.status !== 'failed' || !instance.onFailed) return undefined;
    const { openTransaction, adoptTransaction } = this.parts;
    return new HookedWrite(openTransaction, (tx) =>
      adoptTransaction(tx, async () => await instance.onFailed!(claim.delivery, tx)),
    );
  }

  /** Reports an attempt to metrics and logs. */
  private report(
    { channel }: Call,
    { claim, settlement }: Decision,
    result: CallOutcomes,
    written: SettleResult,
  ): void {
    if (written === 'unrecorded') return;
    const isCancelled = settlement.status === 'cancelled';
    if (isCancelled && settlement.attempt.error === channel.instance[tuning]?.filteredKind) {
      return this.parts.observer.mayFallDue?.();
    }
    const outcome = written === 'lost' ? 'lease_lost' : countedOutcomeByStatus[settlement.status];
    const waited = result.startedAt - claim.wasDueAt / 1_000;
    const waitedInAll = result.startedAt - deliveryTimeStartMs(claim.delivery, claim.waitingSince);
    const age = result.startedAt - claim.delivery.createdAt.getTime();
    const times = result.times && { waited, waitedInAll, age, took: result.times.took, endedAt: result.times.endedAt };
    const error = settlement.attempt?.error;
    const retryDelayMs = settlement.status === 'pending' ? settlement.dueIn : undefined;
    this.parts.observer.ended(claim.delivery, claim.attempt, outcome, error, times, isCancelled, retryDelayMs);
  }
}

/** Returns the results for the deliveries of a call whose claims were all returned to the queue. */
const allReturned = ({ claims }: Call, result: 'lost' | 'postponed'): FinishedDelivery[] =>
  claims.map(({ delivery }) => ({ delivery, result }));

/** How long a delivery's next state asks to hold its lane, in ms; 0 for no hold. */
const holdMsOf = ({ settlement }: Decision): number =>
  settlement.status === 'succeeded' ? 0 : (settlement.holdLaneFor ?? 0);

/**
 * Decides the next state of one delivery of a call, by calling {@link decideSettlement} with the current times.
 *
 * @param index the claim's place in the call
 * @param jitter at least 0 and below 1
 * @param isCatchingUp whether the channel is catching up after an outage
 */
function decide(
  call: Call,
  claim: Claim,
  index: number,
  result: CallOutcomes,
  jitter: number,
  isCatchingUp: boolean,
): Decision {
  const { outcomes, listedErrors, returning } = result;
  const outcome = outcomes[index]!;
  // A channel that has not returned may still be sending until the lease expires. After a shutdown, only its key waits
  // for that.
  const busyFor = returning && (isOrdered(claim) || outcome.type !== 'interrupted') ? call.lease.left() : 0;
  const now = databaseNow(claim);
  const { deadline } = claim.delivery;
  const ages = {
    now,
    busyFor,
    sinceAccepted: now - claim.waitingSince,
    untilDeadline: deadline ? deadline.getTime() - now : undefined,
    untilExpiry: untilExpiryMs(call.channel, claim),
    untilPlanned: claim.plannedAt === null ? undefined : claim.plannedAt - now,
    untilBackoffEnd: (claim.backoffDueAt ?? 0) - now,
    isCatchingUp,
    earlyAttempts: claim.earlyAttempts,
  };
  const settlement =
    outcome.type === 'succeeded' && call.hasLostCopy
      ? successWithLostCopy
      : decideSettlement(outcome, claim.attemptSinceRetry, ages, call.channel, jitter);
  const minDelayMs = settlement.status === 'pending' ? minRetryDelayMs(outcome, ages, call.channel) : undefined;
  return { claim, outcome, thrown: listedErrors?.get(index) ?? call.thrown, settlement, minDelayMs };
}
