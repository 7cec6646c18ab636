import { cleanUpInWords } from '../../../queue/src';
import { exitCodes, print, printJson, printNote } from '../output';
import { OperationsCommand } from '../base/operations-command';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** `clean-up`: runs one clean-up pass. */
export class CleanUpCommand extends OperationsCommand {
  protected readonly usage = 'clean-up';
  protected readonly description = 'Delete what is past its retention';
  protected readonly flags = jsonFlag;
  override readonly needsChannels = true;

  protected async perform(_args: string[], flags: Flags<typeof jsonFlag>): Promise<void> {
    const cleaner = await this.cleaner();
    // No timeout for the whole pass: each of its statements has one.
    const report = await cleaner.runOnce();
    if (flags.json) printJson(report);
    else print(`${cleanUpInWords(report) || 'nothing to delete'}\n`);
    if (report.complete) return;
    printNote('another process is already cleaning up.');
    process.exitCode = exitCodes.failed;
  }
}
