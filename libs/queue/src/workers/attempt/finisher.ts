import type { LaneHolds } from '../../channels/pause/lane-holds';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import type { Claim } from '../../core/delivery/row';
import type { Claimer } from '../claim/claimer';
import type { Call } from '../send/call';
import { maxHoldMs } from '../settle/decide-settlement';
import { tenantRateOf } from '../tenant-rates/tenant-rate';
import type { TenantTurns } from '../tenant-rates/tenant-turns';
import type { AfterCall } from './after-call';
import type { CallOutcomes, CallResult } from './call-result';
import type { FinishedDelivery } from './finished-delivery';
import { ClaimReturns, type Postponement } from './claim-returns';
import { decideAll, decideUncounted, type Decision } from './decisions';
import { OutcomeWriter, type OutcomeWriterParts, type Workers } from './outcome-writer';
import { RecentCatchUps } from './recent-catch-ups';
import { holdsLanes, updateLaneHold } from './update-lane-hold';

/** The services and options that a {@link Finisher} needs. */
export interface FinisherParts extends OutcomeWriterParts {
  readonly claimer: Claimer;
  readonly holds: LaneHolds;
}

/** Acts on the result of a call: it stores the next state of each delivery, or returns its claim to the queue. */
export class Finisher {
  private readonly catchUps = new RecentCatchUps();
  private readonly returns: ClaimReturns;
  private readonly outcomes: OutcomeWriter;

  constructor(
    private readonly parts: FinisherParts,
    private readonly turns: TenantTurns,
    private readonly workers: Workers,
  ) {
    this.returns = new ClaimReturns(parts.claimer, parts.holds, () => parts.observer.mayFallDue?.());
    this.outcomes = new OutcomeWriter(parts, workers);
  }

  /** Returns a claim for which no call was made. */
  giveBack(claim: Claim): Promise<void> {
    return this.returns.giveBack([claim]);
  }

  /** Writes the outcomes that wait, and resolves when every one is written, lost or given up. */
  whenOutcomesWritten(): Promise<void> {
    return this.outcomes.whenWritten();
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

  /**
   * Decides the next state of each delivery, updates the hold of their lane, and writes the states. Deliveries that
   * were postponed return to the queue instead.
   */
  private async storeOutcomes(call: Call, result: CallOutcomes, requested: AfterCall): Promise<FinishedDelivery[]> {
    const { claims } = call;
    for (const claim of claims) this.catchUps.add(claim);
    const { decisions, postponements } = decideAll(call, result, this.catchUps.has(call.channel.name));

    const tenantHeld = this.updateHold(call, decisions, result);
    if (tenantHeld) await tenantHeld;

    const breaksChain = result.returning !== undefined || call.lease.isProlonged || result.isStored;
    const afterwards = requested === 'chain' && breaksChain ? 'refill' : requested;
    const writes = decisions.map((decision) => this.outcomes.write(call, decision, result, afterwards));
    if (postponements.length > 0) await this.postpone(call, postponements, result);
    if (afterwards === 'refill') return [];

    const written = new Map((await Promise.all(writes)).map((finished) => [finished.delivery, finished]));
    return claims.map(({ delivery }) => written.get(delivery) ?? { delivery, result: 'postponed' });
  }

  /** Requeues the deliveries of a failed call without counting the attempt, and holds the handler if it asks to. */
  private async returnUncounted(call: Call, result: CallOutcomes): Promise<void> {
    await this.updateHold(call, [decideUncounted(call, result)], result);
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
    const isStopping = this.workers.isStopping();
    updateLaneHold(this.parts.holds, { channel, claim: first, settlement, tookMs: times?.took, isStopping });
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
}

/** Returns the results for the deliveries of a call whose claims were all returned to the queue. */
const allReturned = ({ claims }: Call, result: 'lost' | 'postponed'): FinishedDelivery[] =>
  claims.map(({ delivery }) => ({ delivery, result }));

/** How long a delivery's next state asks to hold its lane, in ms; 0 for no hold. */
const holdMsOf = ({ settlement }: Decision): number =>
  settlement.status === 'succeeded' ? 0 : (settlement.holdLaneFor ?? 0);
