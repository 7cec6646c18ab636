import type { Rule } from './judge';
import type { Ledger } from './ledger';

/** A cancelled job is aborted within a second, unless notifications get lost. */
export const promptCancels = (ledger: Ledger): Rule => ({
  onTick(lane) {
    if (ledger.plan.lostNotifications) return undefined;
    const job = [...ledger.active].find(
      (each) => each.lane === lane && ledger.now > (each.cancelledAt ?? Infinity) + 1_000,
    );
    return job && `job ${job.id} still runs a second after its cancel`;
  },
});
