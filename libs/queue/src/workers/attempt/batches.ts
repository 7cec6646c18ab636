import { BoundedMap, BoundedSet } from '../../../../utils/src';
import { tuning } from '../../channels/registry/tuning';
import { BatchClaims } from '../claim/batch-claims';
import type { Claimer } from '../claim/claimer';
import { handlerTenantOf } from '../../core/delivery/handler-rows';
import { committedEarlyKind } from '../../core/delivery/outcome';
import { type Claim, isOrdered, type SendOutcome, storedTenantOf } from '../../core/delivery/row';
import type { Call } from '../send/call';
import type { Sent } from '../send/send';

/** How long a handler gets no claims after two failed first attempts in a row. */
const restAfterFailuresMs = 1_000;

/** How many tenants each of the collections of {@link Batches} remembers. */
const maxTenants = 10_000;

/**
 * Decides how many deliveries share a call of a handler with `batchSize`. A batch has one tenant, one event type and
 * one number of attempt. A delivery whose worker has crashed runs alone.
 *
 * If the handler lists an outcome for each payload, each delivery gets its own. If the call fails as a whole:
 *
 * - **First attempts** all use that attempt, and fall due together. An outage must not use up the first attempts of a
 *   whole backlog, so the tenant's calls then get one delivery until one succeeds. After two failed calls in a row, the
 *   handler rests in this process.
 * - **Retries** use no attempt and are requeued; see {@link isInconclusive}. Calls begin with one delivery, double after
 *   each success, and return to one after each failure. So a bad payload ends up alone, and has cost the others only
 *   their first attempt. A single 429 keeps the size, because smaller batches would mean more calls to a receiver that
 *   has just asked for fewer.
 */
export class Batches {
  /** The stored tenants in which a first attempt has failed since the last success. Each begins with its handler. */
  private readonly failingTenants = new BoundedSet<string>(maxTenants);
  /** The handlers of which a first attempt has failed since the last success. */
  private readonly failingHandlers = new Set<string>();
  /** How many retries of each stored tenant may share its next call. Default: 1. */
  private readonly retrySizes = new BoundedMap<string, number>(maxTenants);
  /** The stored tenants whose last call was throttled. */
  private readonly throttledTenants = new BoundedSet<string>(maxTenants);
  private readonly claims: BatchClaims;

  constructor(
    private readonly claimer: Claimer,
    private readonly isStopping: () => boolean,
  ) {
    this.claims = new BatchClaims(claimer);
  }

  /** Claims the deliveries that share a call. Returns no promise if its delivery runs alone, and never rejects. */
  fill(call: Call): Promise<undefined> | undefined {
    const size = this.maxSizeOf(call);
    return size > 1 && fitsStoredTenant(call, call.first) ? this.claimOthers(call, size - 1) : undefined;
  }

  /** Learns from a call how large the next ones may be, and makes the handler rest if it keeps failing. */
  learnFrom(call: Call, { outcome, outcomes }: Sent): void {
    const { first, slot } = call;
    const batchSize = batchSizeOf(call);
    // Calls by hand are left out, so that a test's batches don't depend on the tests before it.
    if (batchSize === undefined || !slot) return;
    const tenant = storedTenantOf(first);
    const handler = first.delivery.lane!;
    const types = new Set(outcomes.map(({ type }) => type));

    const setback = isThrottle(outcome) ? 'throttle' : 'failure';
    this.resizeRetries(first, batchSize, types.has('succeeded') ? 'success' : setback);
    if (types.has('succeeded') || types.has('skipped')) {
      this.failingTenants.delete(tenant);
      this.failingHandlers.delete(handler);
    } else if (types.has('retry') && first.attempt === 1) {
      if (this.failingHandlers.has(handler)) slot.restLane(restAfterFailuresMs);
      this.failingTenants.add(tenant);
      this.failingHandlers.add(handler);
    }
  }

  /** Returns how many deliveries a call may have, with its first one. */
  private maxSizeOf(call: Call): number {
    const batchSize = batchSizeOf(call);
    if (batchSize === undefined || this.isStopping() || mustRunAlone(call.first)) return 1;
    const tenant = storedTenantOf(call.first);
    if (call.first.attempt > 1) return sharesRetries(call) ? this.retrySizeOf(tenant) : 1;
    return this.failingTenants.has(tenant) ? 1 : batchSize;
  }

  /** Sets how many retries may share the tenant's next call, after the call of this claim has ended. */
  private resizeRetries(first: Claim, batchSize: number, ending: 'success' | 'throttle' | 'failure'): void {
    const tenant = storedTenantOf(first);
    const wasThrottled = this.throttledTenants.delete(tenant);
    if (ending === 'throttle') this.throttledTenants.add(tenant);
    if (ending === 'success') {
      if (first.attempt > 1) this.retrySizes.set(tenant, Math.min(batchSize, 2 * this.retrySizeOf(tenant)));
    } else if (ending === 'failure' || wasThrottled) {
      // A second throttle in a row may mean that the receiver counts payloads, and never takes that many.
      this.retrySizes.delete(tenant);
    }
  }

  private retrySizeOf(tenant: string): number {
    return this.retrySizes.get(tenant) ?? 1;
  }

  /** Adds up to `count` deliveries to a call, and gives back those that have turned out to be of another tenant. */
  private async claimOthers(call: Call, count: number): Promise<undefined> {
    const fitting: Claim[] = [];
    const misfits: Claim[] = [];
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
  const { lane } = first.delivery;
  return lane === null ? undefined : channel.instance[tuning]?.handlers?.batchSizes?.get(lane);
}

/**
 * Whether a delivery may have crashed its worker, is an extra attempt, is the probe of a held handler, or was recorded
 * while its handler had an ordering key.
 */
const mustRunAlone = (claim: Claim): boolean =>
  claim.crashes > 0 || claim.plannedAt !== null || claim.inHeldLane || isOrdered(claim);

/** Whether a call's handler can take several retries at once. */
const sharesRetries = ({ channel, first }: Call): boolean =>
  channel.instance[tuning]?.handlers?.withBatchRetries?.has(first.delivery.lane!) ?? false;

/** Whether the tenant under which a delivery is stored still tells with whom it may share a call. */
function fitsStoredTenant({ channel }: Call, claim: Claim): boolean {
  const { delivery } = claim;
  const storedTenant = handlerTenantOf(delivery.channel, delivery.lane, storedTenantOf(claim));
  return channel.instance[tuning]?.handlers?.mayShareCall?.(delivery, storedTenant) ?? true;
}
