// Before `record_leased` leases deliveries, it checks with `closed_handlers` that their handlers are neither paused nor
// held. That is its most expensive part, so an event skips it if each of its handlers has passed it within
// `pauseCheckSharingMs`. The event then takes the time of that check as its own, so invariant 3 of README.md holds.
//
// - Only the check of a committed event is shared. It ran in `READ COMMITTED`, and has seen no change that was rolled
//   back.
// - It counts only in the database that answered it. `record_leased` returns a hash of the database's name and its
//   server's start, and checks again unless it gets the same one back.
// - A hold by this process ends the sharing for that handler.
// - Subscriptions, the isolation level and the role's rights are checked for each event. `has_subscribers` decides
//   whether `fan_out` will run, and notes that in the setting `deliveries.fans_out`, which forces a full check.
import type { LaneHolds } from '../../channels/pause/lane-holds';
import type { DeliveryToLease, LeasedEvent, PauseCheck } from './leased-event';
import { pauseCheckSharingMs } from './times';

/** Lets an event reuse the check of pauses of an earlier one, which saves PostgreSQL a call of `closed_handlers`. */
export class SharedChecks {
  /** The latest check that found each handler neither paused nor held. */
  private readonly checksByHandler = new Map<string, PauseCheck>();

  constructor(private readonly holds: LaneHolds) {}

  /** Keeps an event's check. Call it only after the commit, because the check saw its transaction's own changes. */
  add({ deliveries, checkedAt, database }: LeasedEvent): void {
    for (const { draft } of deliveries) {
      const knownAt = this.checksByHandler.get(draft.lane)?.checkedAt ?? -Infinity;
      if (checkedAt > knownAt) this.checksByHandler.set(draft.lane, { checkedAt, database });
    }
  }

  /** Returns the oldest check of these deliveries' handlers, if each has a recent one from the same database. */
  find(deliveries: readonly DeliveryToLease[]): PauseCheck | undefined {
    let oldest: PauseCheck | undefined;
    for (const { draft } of deliveries) {
      const check = this.checksByHandler.get(draft.lane);
      if (!check || performance.now() - check.checkedAt >= pauseCheckSharingMs) return undefined;
      if (this.holds.hasHeldHandler(draft.lane, check.checkedAt)) return undefined;
      if (oldest && oldest.database !== check.database) return undefined;
      if (!oldest || check.checkedAt < oldest.checkedAt) oldest = check;
    }
    return oldest;
  }
}
