import type { Command } from 'commander';
import { hasHandlers, deliveriesInWords } from '../../../queue/src';
import { type BeginOptions, DeliveryOperations } from '../../../operations/src';
import { RetryOrCancelCommand } from '../base/retry-or-cancel-command';

/** `cancel`: cancels deliveries. */
export class CancelCommand extends RetryOrCancelCommand {
  protected readonly usage = 'cancel [id]';
  protected readonly description = 'Cancel a pending or failed delivery, or all that match';

  protected readonly operation = 'cancel';

  protected override addOptions(command: Command): void {
    super.addOptions(command);
    command.option('--start-in <duration>', 'wait this long, such as 1m, during which operations --stop undoes it');
  }

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.cancel(id, { actor, restartAgeBehind: options.restartAgeBehind === true });
    const restarted = done.restartedBehind
      ? ` Restarted the age of ${deliveriesInWords(done.restartedBehind)} behind it.`
      : '';
    const words = `Cancelled: it was ${done.was}.${restarted}`;
    if (!done.wasInFlight) return { done, words };
    const { channel } = await operations.show(id);
    return {
      done,
      words: `${words} It was ${hasHandlers(channel) ? 'running and may still finish' : 'being sent and may still arrive'}.`,
    };
  }

  protected bulkOptions({ startIn = 0, restartAgeBehind }: Record<string, unknown>): Partial<BeginOptions> {
    return { startIn: startIn as never, restartAgeBehind: restartAgeBehind === true };
  }
}
