import type { Command } from 'commander';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';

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
