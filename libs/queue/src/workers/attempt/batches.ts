import { BoundedMap } from '../../../../utils/src';
import { rulesOf } from '../../channels/registry/tuning';
import { BatchClaims } from '../claim/batch-claims';
import type { Claimer } from '../claim/claimer';
import { handlerTenantOf } from '../../core/delivery/handler-rows';
import { committedEarlyKind } from '../../core/delivery/outcome';
import { type Claim, databaseNow, isOrdered, type SendOutcome, storedTenantOf } from '../../core/delivery/row';
import type { Call } from '../send/call';
import type { Sent } from '../send/call-channel';
import type { TenantTurns } from '../tenant-rates/tenant-turns';
import type { CallResult } from './call-result';
import { RetryRest } from './retry-rest';

/** How long a handler, or the retries of a tenant, rest after two failures in a row. */
const restAfterFailuresMs = 1_000;

/** How many tenants {@link Batches} remembers. */
const maxTenants = 10_000;

/** What the recent calls of a stored tenant have shown. */
class TenantState {
  /** Whether a first attempt has failed since the last success. */
  hasFailedFirstAttempt = false;
  /** Whether a retry has used up its attempt since the last success. */
  hasFailedRetry = false;
  /** The rests of its retries, from the second such failure on. */
  rest: RetryRest | undefined;
  /** Whether the last call was throttled. */
  wasThrottled = false;

  /** @param retrySize how many retries may share the next call */
  constructor(public retrySize = 1) {}
}

/**
 * Decides how many deliveries share a call of a handler with `batchSize`. A batch has one tenant, one event type and
 * one number of attempt. A delivery whose worker has crashed runs alone.
 *
 * If the handler lists an outcome for each payload, each delivery gets its own. If the call fails as a whole:
 *
 * - **First attempts** all use that attempt. An outage must not use up the first attempts of a whole backlog, so the
 *   tenant's calls then get one delivery until one succeeds. After two failed calls in a row, the handler rests in this
 *   process.
 * - **Retries** share a call only with `batchRetries`. They then use no attempt and are requeued; see
 *   {@link isInconclusive}. Calls begin with one delivery, double after each success, and return to one after each
 *   failure. So a bad payload ends up alone, and has cost the others only their first attempt. A single 429 keeps the
 *   size, because smaller batches would mean more calls to a receiver that has just asked for fewer. After two counted
 *   failures in a row, the tenant's retries rest, or an outage would cost a call for each of them.
 */
export class Batches {
  /** The states by stored tenant, which begins with its handler. A tenant that has only succeeded needs none. */
  private readonly tenants = new BoundedMap<string, TenantState>(maxTenants);
  /** The handlers of which a first attempt has failed since the last success. */
  private readonly failingHandlers = new Set<string>();
  private readonly claims: BatchClaims;

  constructor(
    private readonly claimer: Claimer,
    private readonly turns: TenantTurns,
    private readonly isStopping: () => boolean,
  ) {
    this.claims = new BatchClaims(claimer);
  }

  /** Claims the deliveries that share a call. Returns no promise if its delivery runs alone, and never rejects. */
  fill(call: Call): Promise<undefined> | undefined {
    const size = this.maxSizeOf(call);
    return size > 1 && fitsStoredTenant(call, call.first) ? this.claimOthers(call, size - 1) : undefined;
  }

  /** Defers a retry whose tenant rests. Returns no promise if the call may go on, and never rejects. */
  checkRest(call: Call): Promise<CallResult> | undefined {
    const { first, slot } = call;
    if (first.attempt === 1 || !slot || !sharesRetries(call) || mustRunAlone(first)) return undefined;
    const rest = this.tenants.get(storedTenantOf(first))?.rest;
    return rest?.covers(first) ? rest.defer(first) : undefined;
  }

  /** Learns from a call how large the next ones may be, and whether they must wait. */
  learnFrom(call: Call, sent: Sent): void {
    const batchSize = batchSizeOf(call);
    // Calls by hand are left out, so that a test's batches don't depend on the tests before it.
    if (batchSize === undefined || !call.slot) return;
    const types = new Set(sent.outcomes.map(({ type }) => type));
    if (types.has('succeeded')) this.noteSuccess(call.first, batchSize);
    // A skip shows that the handler works, but one for several retries counts only once they run alone.
    else if (types.has('skipped')) this.noteSuccess(call.first, 1);
    else this.noteSetback(call, sent, types.has('retry') && !isInconclusive(call, sent));
  }

  /** Forgets the failures of a claim's tenant and handler. After a retry, twice as many may share the next call. */
  private noteSuccess(first: Claim, maxRetrySize: number): void {
    const tenant = storedTenantOf(first);
    const lastSize = this.tenants.get(tenant)?.retrySize ?? 1;
    const retrySize = Math.min(maxRetrySize, first.attempt > 1 ? 2 * lastSize : lastSize);
    if (retrySize > 1) this.tenants.set(tenant, new TenantState(retrySize));
    else this.tenants.delete(tenant);
    this.failingHandlers.delete(first.delivery.lane!);
  }

  /** Makes the calls of a tenant smaller, and begins a rest after the second counted failure in a row. */
  private noteSetback({ first, slot }: Call, { outcome }: Sent, isCountedFailure: boolean): void {
    const tenant = storedTenantOf(first);
    const handler = first.delivery.lane!;
    const state = this.tenants.get(tenant) ?? new TenantState();
    this.tenants.set(tenant, state);
    // A second throttle in a row may mean that the receiver counts payloads, and never takes that many.
    if (!isThrottle(outcome) || state.wasThrottled) state.retrySize = 1;
    state.wasThrottled = isThrottle(outcome);
    if (!isCountedFailure) return;
    // The two kinds count separately, so that a stream of bad new events can't keep the retries resting.
    if (first.attempt > 1) {
      if (state.hasFailedRetry) state.rest ??= new RetryRest(this.claimer);
      state.rest?.extendTo(databaseNow(first) + restAfterFailuresMs);
      state.hasFailedRetry = true;
    } else {
      if (this.failingHandlers.has(handler)) slot?.restLane(restAfterFailuresMs);
      this.failingHandlers.add(handler);
      state.hasFailedFirstAttempt = true;
    }
  }

  /** Returns how many deliveries a call may have, with its first one. */
  private maxSizeOf(call: Call): number {
    const batchSize = batchSizeOf(call);
    if (batchSize === undefined || this.isStopping() || mustRunAlone(call.first)) return 1;
    const { retrySize, hasFailedFirstAttempt } = this.tenants.get(storedTenantOf(call.first)) ?? new TenantState();
    if (call.first.attempt > 1) return sharesRetries(call) ? retrySize : 1;
    return hasFailedFirstAttempt ? 1 : batchSize;
  }

  /** Adds up to `count` deliveries to a call, and gives back those that have turned out to be of another tenant. */
  private async claimOthers(call: Call, count: number): Promise<undefined> {
    const fitting: Claim[] = [];
    const misfits: Claim[] = [];
    const released = this.turns.releaseForBatch(call, count);
    if (released) await released;
    for (const other of await this.claims.claim(call.channel, call.first, count)) {
      (fitsStoredTenant(call, other) ? fitting : misfits).push(other);
    }
    call.shareWith(fitting);
    if (misfits.length === 0) return;
    await this.claimer.giveBack(misfits, ({ wasDueAt }) => wasDueAt);
    call.slot?.returned(call.first);
  }
}

/**
 * Whether a call's outcome may be the fault of one payload, so that it counts for none of them: several retries have
 * shared the call, and it has not succeeded as a whole. That includes `failed` and `skipped`, because an application
 * may return those for an error that has happened twice. A call whose writes have committed is conclusive, because a
 * further one would repeat them.
 */
export function isInconclusive(call: Call, { outcome }: Sent): boolean {
  const hasCommitted = outcome.type === 'failed' && outcome.kind === committedEarlyKind;
  return call.isSharedRetry && !hasCommitted && !['succeeded', 'postponed', 'interrupted'].includes(outcome.type);
}

/** Whether an outcome asks the handler to call less often. */
const isThrottle = (outcome: SendOutcome): boolean =>
  outcome.type === 'retry'
    ? outcome.kind === '429' || outcome.retryAfter !== undefined
    : outcome.type === 'postponed' && !outcome.onlyThis;

/** Returns the `batchSize` of a call's handler, if it has one. */
function batchSizeOf({ channel, first }: Call): number | undefined {
  return rulesOf(channel, first.delivery.lane)?.batchSize;
}

/**
 * Whether a delivery may have crashed its worker, is an extra attempt, is the probe of a held handler, or was recorded
 * while its handler had an ordering key.
 */
const mustRunAlone = (claim: Claim): boolean =>
  claim.crashes > 0 || claim.plannedAt !== null || claim.inHeldLane || isOrdered(claim);

/** Whether a call's handler has `batchRetries`. */
export const sharesRetries = ({ channel, first }: Call): boolean =>
  rulesOf(channel, first.delivery.lane)?.batchRetries ?? false;

/** Whether the tenant under which a delivery is stored still tells with whom it may share a call. */
function fitsStoredTenant({ channel }: Call, claim: Claim): boolean {
  const { delivery } = claim;
  const storedTenant = handlerTenantOf(delivery.channel, delivery.lane, storedTenantOf(claim));
  return rulesOf(channel, delivery.lane)?.mayShareCall(delivery.payload, storedTenant) ?? true;
}
