import { DeliveryOperations, DeliveryStateError, type Handling } from 'nest-deliveries';
import { world } from '../driver/world';
import type { Lane } from '../judge/ledger';
import { defaults } from '../plan';
import type { RunningProcess, Stage } from './stage';

/** A call of a handler with one job. */
export interface SingleCall {
  /** Its signal is only read for a cancel, because a handler that has taken it runs again after a shutdown. */
  readonly handling: Handling;
  /** Makes the handler return now. */
  readonly stop: () => void;
}

/** Makes a process cancel the lane's job that has started last, if one runs. That job then returns at its abort. */
export async function cancelRunningJob({ ledger, singleCalls }: Stage, lane: Lane, process: RunningProcess) {
  const job = [...ledger.active].findLast((each) => each.lane === lane && singleCalls.has(each));
  if (!job) return;
  const { handling, stop } = singleCalls.get(job)!;
  handling.signal.addEventListener('abort', stop);
  const beganAt = world.now;
  try {
    await world.runIn(process, () =>
      process.app.get(DeliveryOperations).cancel(handling.delivery.id, { actor: 'operator' }),
    );
  } catch (error) {
    // The job has succeeded in the meantime.
    if (error instanceof DeliveryStateError) return;
    throw error;
  }
  job.cancelledAt = world.now;
  job.doneAt ??= beganAt;
  if (job.state === 'pending') ledger.ended(job);
  // The judge doesn't know when the lease ends that blocks its key.
  if (job.key !== undefined) {
    ledger.recoveringUntil = Math.max(ledger.recoveringUntil, world.now + 1.1 * defaults.leaseMs);
  }
}
