import { DeliveriesLogger } from '../../../../options/src';
import { handlerRate } from '../../channels/rates/handler-rates';
import { type Pacer, permitIntervalMs, systemClock } from '../../channels/rates/pacer';
import type { Outcome } from '../../core/delivery/outcome';
import { type Claim, databaseNow } from '../../core/delivery/row';
import { codeOf } from '../../database/connections/connection-errors';
import type { Call } from '../send/call';
import { waitTimedOut } from '../send/outcome-details';
import { plannedAheadMs, type TenantRate, tenantRateOf, toleranceMs } from './tenant-rate';
import { TurnTimers } from './turn-timers';
import type { MovedWaitlist, TenantPermit, Waitlists } from './waitlists';

/** How long a delivery is put off if its tenant's rate can't be checked, or if it can't join the waitlist. */
const retryAfterErrorMs = 1_000;
/** How long a drain waits for a tenant's turn, in addition to the time between two permits. */
const maxExtraDrainWaitMs = 5_000;

/** How a call ends whose tenant has no permit for it. */
export type NoTurn =
  /** The delivery is back in the queue, and on its tenant's waitlist. */
  | { readonly type: 'waitlisted' }
  /** The delivery must be returned, and be due at this time of the database's clock, in ms since 1970. */
  | { readonly type: 'deferred'; readonly dueAt: number; readonly wakesWorkers: true };

/** The services that {@link TenantTurns} needs. */
export interface TenantTurnParts {
  readonly waitlists: Waitlists;
  readonly rates: { readonly pacer: Pacer };
}

/**
 * Keeps the calls of one set of workers to `perSecondPerTenant`. A call whose permit is near waits for it in its slot.
 * Any other joins its tenant's waitlist, and frees the slot.
 */
export class TenantTurns {
  private readonly logger = new DeliveriesLogger();
  readonly timers: TurnTimers;
  /** The permits of the claims behind which other deliveries of their tenant wait. */
  private readonly permitsWithWaitlist = new WeakMap<Claim, TenantPermit>();
  /** The handlers whose last rate check failed, so that each failure is logged only once. */
  private readonly failingHandlers = new Set<string | null>();

  /** @param wake makes the workers of the handlers scan */
  constructor(
    private readonly parts: TenantTurnParts,
    wake: () => void,
  ) {
    this.timers = new TurnTimers(wake);
  }

  /**
   * Waits for the permit of the call's tenant, and at the same time for that of its handler. Never rejects.
   *
   * @returns undefined when the permit has come, or an outcome if the handler's `perSecond` postpones the call
   */
  async awaitPermit({ channel, first }: Call, rate: TenantRate): Promise<NoTurn | Outcome | undefined> {
    const { waitlists, rates } = this.parts;
    const perSecond = handlerRate(channel, first);
    const sentAt = systemClock.now();
    const permit = await this.logFailure(first, waitlists.reserve(rate, first, perSecond));
    if (!permit) return deferral(first);
    if (!permit.isTurn) {
      const hasJoined = await this.moveUp(rate, first, { joins: true });
      return hasJoined ? { type: 'waitlisted' } : deferral(first);
    }
    // If the claim is returned after all, it keeps the place that it had on the waitlist.
    if (permit.isReserved) first.wasDueAt = permit.queuedAtUs ?? first.wasDueAt;
    if (permit.othersWait) this.permitsWithWaitlist.set(first, permit);
    const intervalMs = Math.min(rate.intervalMs, perSecond === undefined ? Infinity : permitIntervalMs(perSecond));
    const postponement = await rates.pacer.waitForReservation(permit, sentAt, intervalMs);
    // A claim that has missed its permit must not hold the whole handler.
    return postponement && permit.isReserved ? waitTimedOut() : postponement;
  }

  /**
   * Makes up to `count` waiting deliveries of the call's tenant ready for its batch. Never rejects.
   *
   * @returns undefined if no statement is needed
   */
  releaseForBatch({ channel, first }: Call, count: number): Promise<void> | undefined {
    const rate = tenantRateOf(channel, first);
    // Others may have joined the list while this call waited for its permit.
    return rate && this.logFailure(first, this.parts.waitlists.releaseForBatch(rate, count));
  }

  /**
   * Moves up the deliveries that wait behind a call that begins. Never rejects.
   *
   * @returns undefined if no statement is needed
   */
  moveUpBehind({ channel, first }: Call): Promise<unknown> | undefined {
    const rate = tenantRateOf(channel, first);
    if (!rate) return undefined;
    if (rate.batchSize > 1) return this.moveUp(rate, first);
    const permit = this.permitsWithWaitlist.get(first);
    if (!permit) return undefined;
    if (isLastOfPeriod(permit, rate)) return this.moveUp(rate, first);
    this.timers.wakeIn(0, { isAwaited: true });
    return undefined;
  }

  /** Gives the tenant of a call no permit for this long, because its receiver has asked for a pause. Never rejects. */
  async hold({ first }: Call, rate: TenantRate, holdMs: number): Promise<void> {
    await this.logFailure(first, this.parts.waitlists.hold(rate, holdMs));
  }

  /**
   * Moves a waitlist up, and wakes the workers when its first entries are due.
   *
   * @param options.joins whether the claim is returned to the queue, and joins the list
   * @returns whether the claim has joined the list
   */
  private async moveUp(rate: TenantRate, claim: Claim, { joins = false } = {}): Promise<boolean> {
    const moved = await this.logFailure(claim, this.parts.waitlists.moveUp(rate, joins ? claim : undefined));
    if (!moved) return false;
    this.planWakeUps(rate, moved);
    return moved.isReturned;
  }

  /** Sets timers for the entries at the front of a waitlist. A drain waits only for the first, if that is near. */
  private planWakeUps({ intervalMs }: TenantRate, { dueInMs, entries }: MovedWaitlist): void {
    if (dueInMs === null) return;
    this.timers.wakeIn(dueInMs, { isAwaited: dueInMs <= intervalMs + maxExtraDrainWaitMs });
    const stepMs = Math.max(intervalMs, toleranceMs);
    const plannedMs = Math.min(plannedAheadMs, entries * intervalMs);
    for (let laterMs = stepMs; laterMs < plannedMs; laterMs += stepMs) {
      this.timers.wakeIn(dueInMs + laterMs, { isAwaited: false });
    }
  }

  /** Resolves to the result of a statement, or to undefined if it has failed. */
  private async logFailure<T>({ delivery: { lane } }: Claim, statement: Promise<T>): Promise<T | undefined> {
    try {
      const result = await statement;
      this.failingHandlers.delete(lane);
      return result;
    } catch (error) {
      if (!this.failingHandlers.has(lane)) {
        this.logger.error(
          `Handler "${lane}" waits, because its perSecondPerTenant can't be checked (${codeOf(error)}). ` +
            'If PostgreSQL is running, check the rights of this role with nest-deliveries doctor.',
        );
      }
      this.failingHandlers.add(lane);
      return undefined;
    }
  }
}

/**
 * Whether a permit is the last one in its period of {@link toleranceMs}. Only that one moves the waitlist up, so that at
 * a high rate one move serves several permits.
 */
function isLastOfPeriod({ now, ahead }: TenantPermit, { intervalMs }: TenantRate): boolean {
  const periodOf = (time: number): number => Math.floor(time / toleranceMs);
  const permitAt = now + ahead;
  return periodOf(permitAt) !== periodOf(permitAt + intervalMs);
}

/** Puts a claim off for a moment, without holding its handler. */
const deferral = (claim: Claim): NoTurn => ({
  type: 'deferred',
  dueAt: databaseNow(claim) + retryAfterErrorMs,
  wakesWorkers: true,
});
