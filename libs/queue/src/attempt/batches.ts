import { BoundedSet } from '../../../utils/src';
import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import type { Claimer } from '../claim/claimer';
import { handlerTenantOf } from '../delivery/handler-rows';
import { type Claim, isOrdered, type SendOutcome, storedTenantOf } from '../delivery/row';
import type { Call } from '../send/call';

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

  constructor(
    private readonly claimer: Claimer,
    private readonly isStopping: () => boolean,
  ) {}

  /** Whether further deliveries may share this call. */
  mayFill({ channel, first: claim }: Call): boolean {
    if (batchSizeOf(channel, claim) === undefined || this.isStopping()) return false;
    const isRegularFirstAttempt = claim.attempt === 1 && claim.plannedAt === null && !claim.inHeldLane;
    // The handler had an ordering key when such a delivery was recorded.
    if (!isRegularFirstAttempt || isOrdered(claim)) return false;
    return !this.failingTenants.has(storedTenantOf(claim)) && mayShareCall(channel, claim);
  }

  /** Claims the deliveries that share this call. Never rejects. */
  async fill(call: Call): Promise<undefined> {
    const { channel, first: claim } = call;
    const slots = batchSizeOf(channel, claim)! - 1;
    // The claimer has reported an error, and the delivery can run alone.
    const claimed = await this.claimer.claimBatch(claim, slots, channel.lease, channel.maxAge).catch(() => []);
    const others: Claim[] = [];
    const misfits: Claim[] = [];
    for (const other of claimed) (mayShareCall(channel, other) ? others : misfits).push(other);
    if (misfits.length > 0) await this.claimer.giveBack(misfits, ({ wasDueAt }) => wasDueAt);
    call.shareWith(others);
  }

  /** Learns from a worker's call whether the handler works, and makes the handler rest if it keeps failing. */
  learnFrom({ channel, first: claim, slot }: Call, outcomes: readonly SendOutcome[]): void {
    // Calls by hand are left out, so that a test's batches don't depend on the tests before it.
    if (batchSizeOf(channel, claim) === undefined || !slot) return;
    const handler = claim.delivery.lane!;
    const types = new Set(outcomes.map(({ type }) => type));
    if (types.has('succeeded') || types.has('skipped')) {
      this.failingTenants.delete(storedTenantOf(claim));
      this.failingHandlers.delete(handler);
    } else if (types.has('retry') && claim.attempt === 1) {
      if (this.failingHandlers.has(handler)) slot.restLane(restAfterFailuresMs);
      this.failingTenants.add(storedTenantOf(claim));
      this.failingHandlers.add(handler);
    }
  }
}
