import type { Command } from 'commander';
import { firstLine, plainLine } from '../../operations/src';
import { OperationsCommand } from './operations';
import { exitCodes, print, printJson, printLines, printTable } from './output';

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

/** `receivers`: lists receivers, those that fail first. */
export class ReceiversCommand extends OperationsCommand {
  protected readonly usage = 'receivers';
  protected readonly description = 'List receivers, those that fail first';

  protected override addOptions(command: Command): void {
    command.option('--channel <name>', 'only of this channel');
    command.option('--failing', 'only those that fail now');
    command.option('--limit <number>', 'maximum number, up to 1000; default: 100');
  }

  protected async perform(_args: string[], { channel, failing, limit, json }: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    const filter = channel === undefined ? {} : { channel: channel as string };
    const receivers = await this.withResponseTimeout(
      operations.receivers({ ...filter, failing: failing === true, limit: limit as number }),
    );
    if (json) return printJson(receivers);
    if (receivers.length === 0) return print('No receiver matches.\n');
    printTable(
      ['RECEIVER', 'CHANNEL', 'LANE', 'FAILING SINCE', 'ERROR', 'WAITING', 'FAILED', 'LAST SUCCESS'],
      receivers.map((row) => [
        row.name,
        row.channel,
        row.lane,
        row.failingSince,
        row.failingSince && row.lastError,
        row.waiting,
        row.failed,
        row.lastSuccessAt,
      ]),
    );
  }
}
