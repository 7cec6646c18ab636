import { type BeginOptions, DeliveryOperations } from '../../../operations/src';
import { readOverOption, jsonFlag, overFlag } from '../base/shared-flags';
import { RetryOrCancelCommand, retryOrCancelFlags } from '../base/retry-or-cancel-command';
import type { Flags } from '../base/flags';

const retryFlags = {
  ...retryOrCancelFlags,
  '--waiting': 'also send those that match and wait for their next attempt',
  ...overFlag,
  ...jsonFlag,
};

/** `retry`: retries failed deliveries. */
export class RetryCommand extends RetryOrCancelCommand {
  protected readonly usage = 'retry [id]';
  protected readonly description = 'Retry a failed delivery, or all that match';
  protected readonly flags = retryFlags;

  protected readonly operation = 'retry';

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    flags: Flags<typeof retryFlags>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.retry(id, { actor, restartAgeBehind: flags.restartAgeBehind === true });
    return { done, words: `Retried: due ${done.dueAt.toISOString()}.` };
  }

  protected bulkOptions(flags: Flags<typeof retryFlags>): Partial<BeginOptions> {
    return { ...readOverOption(flags), restartAgeBehind: flags.restartAgeBehind === true };
  }
}
