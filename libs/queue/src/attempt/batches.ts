import { BoundedSet } from '../../../utils/src';
import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import type { Claimer } from '../claim/claimer';
import { handlerTenantOf } from '../delivery/handler-rows';
import { type Claim, claimsOfCall, isOrdered, storedTenantOf } from '../delivery/row';
import type { Sent } from '../send/send';

/** How long a handler gets no claims after two failed first attempts in a row. */
const restAfterFailuresMs = 1_000;

/** How many failing tenants are remembered. A forgotten one gets one more batch. */
const maxFailingTenants = 10_000;

/** Returns the `batchSize` of a claim's handler, if it has one. */
const batchSizeOf = ({ instance }: Channel, { delivery: { lane } }: Claim): number | undefined =>
  lane === null ? undefined : instance[tuning]?.handlers?.batchSizes?.get(lane);

/** Whether a claim's delivery may share a call with others of its stored tenant. */
function mayShareCall({ instance }: Channel, claim: Claim): boolean {
  const { delivery } = claim;
  const storedTenant = handlerTenantOf(delivery.channel, delivery.lane, storedTenantOf(claim));
  return instance[tuning]?.handlers?.mayShareCall?.(delivery, storedTenant) ?? true;
}

/**
 * Fills the batches of the handlers that have a `batchSize`.
 *
 * Only first attempts share a call. So an outage must not use up the first attempts of a backlog, or all of it would
 * run one by one afterwards. After a failed first attempt, a tenant's calls therefore get one delivery until one
 * succeeds. After two in a row, the handler rests in this process.
 */
export class Batches {
  /** The stored tenants in which a first attempt has failed since the last success. Each begins with its handler. */
  private readonly failingTenants = new BoundedSet<string>(maxFailingTenants);
  /** The handlers of which a first attempt has failed since the last success. */
  private readonly failingHandlers = new Set<string>();

  constructor(private readonly claimer: Claimer) {}

  /** Whether further deliveries may share the call of this claim. */
  mayFill(channel: Channel, claim: Claim): boolean {
    if (batchSizeOf(channel, claim) === undefined) return false;
    const isRegularFirstAttempt = claim.attempt === 1 && claim.plannedAt === null && !claim.inHeldLane;
    // The handler had an ordering key when such a delivery was recorded.
    if (!isRegularFirstAttempt || isOrdered(claim)) return false;
    return !this.failingTenants.has(storedTenantOf(claim)) && mayShareCall(channel, claim);
  }

  /**
   * Claims the deliveries that share the call of this claim, and sets its `batch` if there are any. Call it just before
   * the handler, so that a crash counts only attempts that began. Never rejects.
   *
   * @param channel with the settings of the claim's handler
   */
  async fill(channel: Channel, claim: Claim): Promise<void> {
    const slots = batchSizeOf(channel, claim)! - 1;
    // The claimer has reported an error, and the delivery can run alone.
    const claimed = await this.claimer.claimBatch(claim, slots, channel.lease, channel.maxAge).catch(() => []);
    const others: Claim[] = [];
    const misfits: Claim[] = [];
    for (const other of claimed) (mayShareCall(channel, other) ? others : misfits).push(other);
    if (misfits.length > 0) await this.claimer.giveBack(misfits, ({ wasDueAt }) => wasDueAt);
    if (others.length > 0) claim.batch = { others };
  }

  /** Learns from a worker's call whether the handler works, and makes the handler rest if it keeps failing. */
  recordCall(channel: Channel, claim: Claim, sent: Sent): void {
    if (batchSizeOf(channel, claim) === undefined || mustRunAgain(claim, sent)) return;
    const handler = claim.delivery.lane!;
    const types = new Set(outcomesOfCall(claim, sent).map(({ type }) => type));
    if (types.has('succeeded') || types.has('skipped')) {
      this.failingTenants.delete(storedTenantOf(claim));
      this.failingHandlers.delete(handler);
    } else if (types.has('retry') && claim.attempt === 1) {
      if (this.failingHandlers.has(handler)) claim.slot?.gotPermit(restAfterFailuresMs);
      this.failingTenants.add(storedTenantOf(claim));
      this.failingHandlers.add(handler);
    }
  }
}

/**
 * Returns the outcome of each delivery of a call, in the order of {@link claimsOfCall}. The handler's list of outcomes
 * counts only if the call as a whole has succeeded, because `handlers.around` may still have thrown.
 */
export function outcomesOfCall(claim: Claim, { outcome }: Sent): readonly Sent['outcome'][] {
  const listed = outcome.type === 'succeeded' ? claim.batch?.outcomes : undefined;
  return listed ?? claimsOfCall(claim).map(() => outcome);
}

/**
 * Whether a call has ended without a result only because one of its deliveries was cancelled or taken over. The others
 * then return to the queue without a counted attempt, unless the handler is still running.
 */
export const mustRunAgain = ({ batch }: Claim, { outcome, returning }: Sent): boolean =>
  batch?.hasLostClaim === true && outcome.type === 'retry' && returning === undefined;
