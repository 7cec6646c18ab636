import type { Command } from 'commander';
import { InvalidRequestError } from '../../../queue/src';
import { type BeginOptions, type DeliveryConditions, DeliveryOperations } from '../../../operations/src';
import { retrySpreadOver } from '../deprecated';
import { countText, printJson, printLines, printNote } from '../output';
import { describeExpiryBehind } from '../expiry-note';
import { actorName, actorOption, addConditions, readConditions, dryRunOption } from './shared-flags';
import { parseUuid } from '../../../options/src';
import { BulkOperationCommand } from './bulk-command';

/** Base class of `retry` and `cancel`, for one delivery by id or all that match. */
export abstract class RetryOrCancelCommand extends BulkOperationCommand {
  /** The kind of change that this command makes. */
  protected abstract readonly operation: 'retry' | 'cancel';

  /** Changes one delivery, and describes the result. */
  protected abstract changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }>;

  /** Returns the options with which this command begins a bulk operation, from its flags. */
  protected abstract bulkOptions(options: Record<string, unknown>): Partial<BeginOptions>;

  protected override addOptions(command: Command): void {
    addConditions(command);
    command.option('--restart-age-behind', 'also restart the age of later deliveries with the same ordering key');
    command.option(...dryRunOption);
    command.option(...actorOption);
  }

  protected async perform([id]: string[], options: Record<string, unknown>): Promise<void> {
    const conditions = readConditions(options);
    const many = Object.keys(conditions).length > 0;
    if (many === (id !== undefined)) {
      throw new InvalidRequestError('id', `must be given, or options that select the deliveries to ${this.operation}`);
    }
    const bulkFlag = findBulkOnlyFlag(options);
    if (id !== undefined && bulkFlag) throw new InvalidRequestError(bulkFlag, 'can only be used without an id');
    const operations = await this.operations();
    if (id === undefined) return this.changeMatching(operations, conditions, options);
    // The count only serves a note, so its failure must not keep the change from running.
    const expiry =
      !options.json &&
      !options.restartAgeBehind &&
      (await this.withResponseTimeout(describeExpiryBehind(operations, this.operation, id)).catch(() => undefined));
    const { done, words } = await this.withResponseTimeout(this.changeOne(operations, id, actorName(options), options));
    if (options.json) printJson({ id: parseUuid(id), ...done });
    else printLines(words);
    if (expiry) printNote(expiry);
  }

  /** Retries or cancels all deliveries that match the conditions. */
  private async changeMatching(
    operations: DeliveryOperations,
    conditions: DeliveryConditions,
    options: Record<string, unknown>,
  ): Promise<void> {
    if (this.operation === 'retry' && conditions.state) {
      throw new InvalidRequestError('state', 'selects pending deliveries, which need no retry. Use send-now --all');
    }
    if (options.spreadOver !== undefined && !options.dryRun) {
      if (options.waiting) throw new InvalidRequestError('waiting', 'needs --over instead of --spread-over');
      return retrySpreadOver(operations, conditions, actorName(options), options);
    }
    const given = this.bulkOptions(options);
    if (options.waiting) {
      if (conditions.status) throw new InvalidRequestError('waiting', 'and --status cannot be combined');
      // Waiting ones first, since retried ones would match again.
      return this.runBulkOperations(['send', this.operation], conditions, options, given);
    }
    const mayMiss = this.operation === 'retry' && !conditions.status && !options.json;
    // The count only serves a hint, so its failure must not keep the retry from running.
    const waiting =
      mayMiss && (await this.withResponseTimeout(operations.preview('send', conditions)).catch(() => undefined));
    await this.runBulkOperations([this.operation], conditions, options, given);
    if (waiting && waiting.count > 0) {
      printLines(
        countText(waiting) === '1'
          ? '1 delivery waits for its next attempt. Add --waiting to send it now.'
          : `${countText(waiting)} deliveries wait for their next attempt. Add --waiting to send them now.`,
      );
    }
  }
}

/** Returns the name of the first flag that was passed and that makes no sense for a single delivery. */
function findBulkOnlyFlag({ dryRun, waiting, startIn }: Record<string, unknown>): string | undefined {
  if (dryRun) return 'dry-run';
  if (waiting) return 'waiting';
  return startIn ? 'start-in' : undefined;
}
