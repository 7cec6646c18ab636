import { DeliveriesLogger } from '../../options/src';
import { type Delivery, describeSettingSource, failed, type Outcome, type QueueSeam, retry } from '../../queue/src';
import type { Handler } from './find-handlers';

/** The error of an attempt whose handler has returned after its timeout, and may or may not have finished. */
const lateReturnKind = 'returned_after_timeout';

/**
 * Decides about a handler that returns after its timeout, while its signal had a listener. The handler may have stopped
 * there, or a library such as `openai` may have left the listener behind. A success could lose work, and retries could
 * repeat all of it for days. So the handler runs once more, and then fails.
 */
export class LateReturns {
  private readonly logger = new DeliveriesLogger();

  constructor(private readonly attempts: QueueSeam['attempts']) {}

  /** Returns the outcome for each of a call's deliveries, and logs what to do. */
  async outcomesOf({ name, lane }: Handler, deliveries: readonly Delivery[]): Promise<Outcome[]> {
    const ids = deliveries.map(({ id }) => id);
    const recurring = await this.attempts.findWithError(ids, lateReturnKind);
    const advice =
      `If it needs longer, raise sendTimeout in ${describeSettingSource(lane, 'sendTimeout')}. Let it return ` +
      'succeeded() once its work is done, and stop early with signal.throwIfAborted().';
    const [failedId] = recurring;
    if (failedId === undefined) {
      this.logger.warn(
        `Handler "${name}" returned after its timeout on delivery ${ids[0]}. Its signal had a listener, so it may have ` +
          `stopped early, and it runs once more. ${advice}`,
      );
    } else {
      this.logger.error(
        `Handler "${name}" failed on delivery ${failedId}, because it has returned after its timeout again. Check ` +
          `whether its work is done. ${advice}`,
      );
    }
    return ids.map((id) => (recurring.has(id) ? failed(lateReturnKind) : retry(lateReturnKind)));
  }
}
