import { handlersChannel } from '../../core/delivery/handler-rows';
import { type Claim, isOrdered, toArrayLiteral } from '../../core/delivery/row';
import { inOwnContext } from '../../core/process/own-context';
import { BatchLoader } from '../../database/connections/batch-loader';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { Call } from './call';
import { endCancelledLeasesSql, revokedClaimsSql } from './cancels.sql';

/**
 * Aborts the running handlers whose deliveries were cancelled, and ends their leases when they have returned. Other
 * channels are left alone, because their request may reach its receiver whether it is aborted or not.
 *
 * The announcement of a cancel names no delivery. Each process asks PostgreSQL about its own calls, so a late or forged
 * announcement aborts nothing. If that statement fails, the next renewal of the lease finds the cancel.
 */
export class Cancels {
  private readonly runningCalls = new Set<Call>();
  /** When a cancel was last announced, by `performance.now()`. */
  private announcedAt = -Infinity;
  /** Tells for each claim whether it was revoked, with one statement for all calls. */
  private readonly revocations = new BatchLoader((claims: readonly Claim[]) => this.areRevoked(claims));

  /** @param onDue called when a retry no longer waits for the lease of a cancelled attempt */
  constructor(
    private readonly database: WorkerDatabase,
    private readonly onDue: () => void,
  ) {}

  /** Checks all running handlers, because a delivery in flight was cancelled. */
  checkAll(): void {
    this.announcedAt = performance.now();
    for (const call of this.runningCalls) inOwnContext(() => void this.check(call));
  }

  /** Watches a call until {@link unwatch}. It may have been cancelled between its claim and now. */
  watch(call: Call): void {
    if (call.channel.name !== handlersChannel) return;
    this.runningCalls.add(call);
    if (call.first.askedAt <= this.announcedAt) void this.check(call);
  }

  unwatch(call: Call): void {
    this.runningCalls.delete(call);
  }

  /**
   * Ends the leases of those claims that were cancelled. An ordered delivery keeps its lease, which blocks its key.
   * Never rejects, because a lease also ends by itself.
   *
   * @param returning set if the handler is still running. The leases then end after it, and this resolves at once
   */
  async endLeases(claims: readonly Claim[], returning: Promise<void> | undefined): Promise<void> {
    if (returning) return void returning.then(() => this.endLeases(claims, undefined));
    const unordered = claims.filter((claim) => claim.delivery.channel === handlersChannel && !isOrdered(claim));
    if (unordered.length === 0) return;
    const ids = toArrayLiteral(unordered.map(({ delivery }) => delivery.id));
    const values = { ids, attempts: unordered.map(({ attempt }) => attempt) };
    const rows = await this.database
      .query<{ status: string }, 'ids' | 'attempts'>('deliveries_end_leases', endCancelledLeasesSql, values)
      .catch(() => []);
    if (rows.some(({ status }) => status === 'pending')) this.onDue();
  }

  /** Aborts a call if all of its deliveries were cancelled. The rest of a batch would otherwise have to run again. */
  private async check(call: Call): Promise<void> {
    const revoked = await Promise.all(call.claims.map((claim) => this.revocations.load(claim))).catch(() => [false]);
    if (!revoked.includes(false) && this.runningCalls.has(call)) call.lease.lose();
  }

  private async areRevoked(claims: readonly Claim[]): Promise<boolean[]> {
    const ids = toArrayLiteral(claims.map(({ delivery }) => delivery.id));
    const tokens = toArrayLiteral(claims.map(({ token }) => token));
    const rows: { position: number }[] = await this.database.query('deliveries_revoked', revokedClaimsSql, {
      ids,
      tokens,
    });
    const positions = new Set(rows.map(({ position }) => position));
    return claims.map((_, index) => positions.has(index + 1));
  }
}
