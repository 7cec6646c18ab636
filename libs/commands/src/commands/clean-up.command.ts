import { cleanUpInWords } from '../../../queue/src';
import { exitCodes, print, printJson } from '../output';
import { OperationsCommand } from '../base/operations-command';

/** `clean-up`: runs one clean-up pass. */
export class CleanUpCommand extends OperationsCommand {
  protected readonly usage = 'clean-up';
  protected readonly description = 'Delete what is past its retention';
  override readonly needsChannels = true;

  protected async perform(_args: string[], options: Record<string, unknown>): Promise<void> {
    const cleaner = await this.cleaner();
    // No timeout for the whole pass: each of its statements has one.
    const report = await cleaner.runOnce();
    if (options.json) printJson(report);
    else print(`${cleanUpInWords(report) || 'nothing to delete'}\n`);
    if (report.complete) return;
    process.stderr.write('deliveries: another process is already cleaning up.\n');
    process.exitCode = exitCodes.failed;
  }
}
