import { deliveriesInWords } from '../../../queue/src';
import type { OneArgument } from '../base/command';
import { print, printJson } from '../output';
import { actorName, actorFlag, dryRunFlag, jsonFlag } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { printDryRun } from '../base/bulk-command';
import type { Flags } from '../base/flags';

const deleteChannelFlags = { ...dryRunFlag, ...actorFlag, ...jsonFlag };

/** `delete-channel`: deletes all deliveries of a removed channel. */
export class DeleteChannelCommand extends OperationsCommand {
  protected readonly usage = 'delete-channel <channel>';
  protected readonly description = 'Delete all deliveries of a channel whose class was removed';
  protected readonly flags = deleteChannelFlags;
  override readonly needsChannels = true;

  protected async perform([channel]: OneArgument, flags: Flags<typeof deleteChannelFlags>): Promise<void> {
    const operations = await this.operations();
    if (flags.dryRun) {
      return printDryRun('delete', await this.withResponseTimeout(operations.count({ channel })), flags);
    }
    // No timeout: it deletes batch by batch until nothing is left.
    const deleted = await operations.deleteChannel(channel, { actor: actorName(flags) });
    if (flags.json) printJson({ deleted });
    else print(`Deleted ${deliveriesInWords(deleted)}.\n`);
  }
}
