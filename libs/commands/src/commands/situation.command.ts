import type { Command } from 'commander';
import { firstLine, plainLine } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { exitCodes, printJson, printLines } from '../output';

/** `situation`: says what is wrong, the worst first. */
export class SituationCommand extends OperationsCommand {
  protected readonly usage = 'situation';
  protected readonly description = 'Say what is wrong, the worst first';

  protected override addOptions(command: Command): void {
    command.option('--strict', 'exit with 1 for a warning too, such as a failing handler');
  }

  protected async perform(_args: string[], options: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    const situation = await this.withResponseTimeout(operations.situation());
    const lines = [situation, ...situation.further].map((row) => plainLine(firstLine(row)));
    if (options.json) printJson({ line: lines[0], ...situation });
    else printLines(...lines);
    const { severity } = situation;
    if (severity === 'critical' || (options.strict && severity === 'warning')) process.exitCode = exitCodes.failed;
  }
}
