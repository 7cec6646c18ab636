import { deliveriesInWords, handlersChannel } from '../../../queue/src';
import { type BeginOptions, DeliveryOperations } from '../../../operations/src';
import { RetryOrCancelCommand, retryOrCancelFlags } from '../base/retry-or-cancel-command';
import { type Flags, parsedByService } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const cancelFlags = {
  ...retryOrCancelFlags,
  '--start-in <duration>': 'wait this long, such as 1m, during which operations --stop undoes it',
  ...jsonFlag,
};

/** `cancel`: cancels deliveries. */
export class CancelCommand extends RetryOrCancelCommand {
  protected readonly usage = 'cancel [id]';
  protected readonly description = 'Cancel a pending or failed delivery, or all that match';
  protected readonly flags = cancelFlags;

  protected readonly operation = 'cancel';

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    flags: Flags<typeof cancelFlags>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.cancel(id, { actor, restartAgeBehind: flags.restartAgeBehind === true });
    const restarted = done.restartedBehind
      ? ` Restarted the age of ${deliveriesInWords(done.restartedBehind)} behind it.`
      : '';
    const words = `Cancelled: it was ${done.was}.${restarted}`;
    if (!done.wasInFlight) return { done, words };
    const { channel } = await operations.show(id);
    return {
      done,
      words: `${words} It was ${channel === handlersChannel ? 'running, and was told to stop' : 'being sent and may still arrive'}.`,
    };
  }

  protected bulkOptions({ startIn, restartAgeBehind }: Flags<typeof cancelFlags>): Partial<BeginOptions> {
    return { startIn: parsedByService(startIn) ?? 0, restartAgeBehind: restartAgeBehind === true };
  }
}
