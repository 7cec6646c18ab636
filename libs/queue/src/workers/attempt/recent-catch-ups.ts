import { minuteMs } from '../../../../utils/src';
import { type Claim, databaseNow } from '../../core/delivery/row';

/** For how long after a retry that was brought forward its channel counts as catching up. */
const catchingUpMs = minuteMs;

/**
 * Knows which channels are catching up after an outage. It learns that from the retries that this process runs, so it
 * also knows of the catch-ups of other processes. Lanes count together, because several handlers can share a receiver.
 *
 * A catch-up keeps a weak receiver busy, which then refuses regular retries too. Their new backoff must not end them,
 * so `decideSettlement` shortens one that would pass `maxAge` while the channel is catching up.
 */
export class RecentCatchUps {
  /** The `performance.now()` until which each channel counts as catching up. */
  private readonly endsAt = new Map<string, number>();

  /** Takes note of an attempt. Only a regular one counts that has come before the end of its random backoff. */
  add(claim: Claim): void {
    const isRegular = claim.plannedAt === null;
    const isEarly = claim.backoffDueAt !== null && claim.backoffDueAt > databaseNow(claim);
    if (!isRegular || !isEarly) return;
    this.endsAt.set(claim.delivery.channel, performance.now() + catchingUpMs);
  }

  /** Whether the channel counts as catching up now. */
  has(channel: string): boolean {
    const endsAt = this.endsAt.get(channel);
    return endsAt !== undefined && endsAt > performance.now();
  }
}
