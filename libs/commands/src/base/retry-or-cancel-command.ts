import { InvalidRequestError } from '../../../queue/src';
import { type BeginOptions, type DeliveryConditions, DeliveryOperations } from '../../../operations/src';
import { cappedCountText, printJson, printLines, printNote } from '../output';
import { describeExpiryBehind } from '../expiry-note';
import { actorName, readConditions, actorFlag, type BulkFlags, conditionFlags, dryRunFlag } from './shared-flags';
import { parseUuid } from '../../../options/src';
import { BulkOperationCommand } from './bulk-command';
import type { Flags } from './flags';

export const retryOrCancelFlags = {
  ...conditionFlags,
  '--restart-age-behind': 'also restart the age of later deliveries with the same ordering key',
  ...dryRunFlag,
  ...actorFlag,
};

/** The flags of both commands, and those that only one of them adds. */
type ChangeFlags = Flags<typeof retryOrCancelFlags> & BulkFlags & { readonly waiting?: boolean };

/** Base class of `retry` and `cancel`, for one delivery by id or all that match. */
export abstract class RetryOrCancelCommand extends BulkOperationCommand {
  /** The kind of change that this command makes. */
  protected abstract readonly operation: 'retry' | 'cancel';

  /** Changes one delivery, and describes the result. */
  protected abstract changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    flags: ChangeFlags,
  ): Promise<{ done: object; words: string }>;

  /** Returns the options with which this command begins a bulk operation, from its flags. */
  protected abstract bulkOptions(flags: ChangeFlags): Partial<BeginOptions>;

  protected async perform([id]: string[], flags: ChangeFlags): Promise<void> {
    const conditions = readConditions(flags);
    const many = Object.keys(conditions).length > 0;
    if (many === (id !== undefined)) {
      throw new InvalidRequestError('id', `must be given, or options that select the deliveries to ${this.operation}`);
    }
    const bulkFlag = findBulkOnlyFlag(flags);
    if (id !== undefined && bulkFlag) throw new InvalidRequestError(bulkFlag, 'can only be used without an id');
    const operations = await this.operations();
    if (id === undefined) return this.changeMatching(operations, conditions, flags);
    // The count only serves a note, so its failure must not keep the change from running.
    const expiry =
      !flags.json &&
      !flags.restartAgeBehind &&
      (await this.withResponseTimeout(describeExpiryBehind(operations, this.operation, id)).catch(() => undefined));
    const { done, words } = await this.withResponseTimeout(this.changeOne(operations, id, actorName(flags), flags));
    if (flags.json) printJson({ id: parseUuid(id), ...done });
    else printLines(words);
    if (expiry) printNote(expiry);
  }

  /** Retries or cancels all deliveries that match the conditions. */
  private async changeMatching(
    operations: DeliveryOperations,
    conditions: DeliveryConditions,
    flags: ChangeFlags,
  ): Promise<void> {
    if (this.operation === 'retry' && conditions.state) {
      throw new InvalidRequestError('state', 'selects pending deliveries, which need no retry. Use send-now --all');
    }
    const given = this.bulkOptions(flags);
    if (flags.waiting) {
      if (conditions.status) throw new InvalidRequestError('waiting', 'and --status cannot be combined');
      // Waiting ones first, since retried ones would match again.
      return this.runBulkOperations(['send', this.operation], conditions, flags, given);
    }
    const mayMiss = this.operation === 'retry' && !conditions.status && !flags.json;
    // The count only serves a hint, so its failure must not keep the retry from running.
    const waiting =
      mayMiss && (await this.withResponseTimeout(operations.preview('send', conditions)).catch(() => undefined));
    await this.runBulkOperations([this.operation], conditions, flags, given);
    if (waiting && waiting.count > 0) {
      printLines(
        cappedCountText(waiting) === '1'
          ? '1 delivery waits for its next attempt. Add --waiting to send it now.'
          : `${cappedCountText(waiting)} deliveries wait for their next attempt. Add --waiting to send them now.`,
      );
    }
  }
}

/** Returns the name of the first flag that was passed and that makes no sense for a single delivery. */
function findBulkOnlyFlag({ dryRun, waiting, startIn }: ChangeFlags): string | undefined {
  if (dryRun) return 'dry-run';
  if (waiting) return 'waiting';
  return startIn ? 'start-in' : undefined;
}
