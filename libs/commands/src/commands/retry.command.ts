import type { Command } from 'commander';
import { type BeginOptions, DeliveryOperations } from '../../../operations/src';
import { addSpreadOver } from '../deprecated';
import { overOption, readOverOption } from '../base/shared-flags';
import { RetryOrCancelCommand } from '../base/retry-or-cancel-command';

/** `retry`: retries failed deliveries. */
export class RetryCommand extends RetryOrCancelCommand {
  protected readonly usage = 'retry [id]';
  protected readonly description = 'Retry a failed delivery, or all that match';

  protected readonly operation = 'retry';

  protected override addOptions(command: Command): void {
    super.addOptions(command);
    command.option('--waiting', 'also send those that match and wait for their next attempt');
    command.option(...overOption);
    addSpreadOver(command);
  }

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.retry(id, { actor, restartAgeBehind: options.restartAgeBehind === true });
    return { done, words: `Retried: due ${done.dueAt.toISOString()}.` };
  }

  protected bulkOptions(options: Record<string, unknown>): Partial<BeginOptions> {
    return { ...readOverOption(options), restartAgeBehind: options.restartAgeBehind === true };
  }
}
