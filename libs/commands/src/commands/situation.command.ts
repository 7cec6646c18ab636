import { firstLine, plainLine } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { exitCodes, printJson, printLines } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const situationFlags = { '--strict': 'exit with 1 for a warning too, such as a failing handler', ...jsonFlag };

/** `situation`: says what is wrong, the worst first. */
export class SituationCommand extends OperationsCommand {
  protected readonly usage = 'situation';
  protected readonly description = 'Say what is wrong, the worst first';
  protected readonly flags = situationFlags;

  protected async perform(_args: string[], flags: Flags<typeof situationFlags>): Promise<void> {
    const operations = await this.operations();
    const situation = await this.withResponseTimeout(operations.situation());
    const lines = [situation, ...situation.further].map((row) => plainLine(firstLine(row)));
    if (flags.json) printJson({ line: lines[0], ...situation });
    else printLines(...lines);
    const { severity } = situation;
    if (severity === 'critical' || (flags.strict && severity === 'warning')) process.exitCode = exitCodes.failed;
  }
}
