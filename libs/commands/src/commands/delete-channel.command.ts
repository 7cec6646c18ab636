import type { Command } from 'commander';
import { deliveriesInWords } from '../../../queue/src';
import type { OneArgument } from '../base/command';
import { print, printJson } from '../output';
import { actorName, actorOption, dryRunOption } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { printDryRun } from '../base/bulk-command';

/** `delete-channel`: deletes all deliveries of a removed channel. */
export class DeleteChannelCommand extends OperationsCommand {
  protected readonly usage = 'delete-channel <channel>';
  protected readonly description = 'Delete all deliveries of a channel whose class was removed';
  override readonly needsChannels = true;

  protected override addOptions(command: Command): void {
    command.option(...dryRunOption);
    command.option(...actorOption);
  }

  protected async perform([channel]: OneArgument, options: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    if (options.dryRun) {
      return printDryRun('delete', await this.withResponseTimeout(operations.count({ channel })), options);
    }
    // No timeout: it deletes batch by batch until nothing is left.
    const deleted = await operations.deleteChannel(channel, { actor: actorName(options) });
    if (options.json) printJson({ deleted });
    else print(`Deleted ${deliveriesInWords(deleted)}.\n`);
  }
}
