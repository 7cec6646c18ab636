import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';
import { type Flags, parsedByService } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const receiversFlags = {
  '--channel <name>': 'only of this channel',
  '--failing': 'only those that fail now',
  '--limit <number>': 'maximum number, up to 1000; default: 100',
  ...jsonFlag,
};

/** `receivers`: lists receivers, those that fail first. */
export class ReceiversCommand extends OperationsCommand {
  protected readonly usage = 'receivers';
  protected readonly description = 'List receivers, those that fail first';
  protected readonly flags = receiversFlags;

  protected async perform(
    _args: string[],
    { channel, failing, limit, json }: Flags<typeof receiversFlags>,
  ): Promise<void> {
    const operations = await this.operations();
    const filter = channel === undefined ? {} : { channel: channel };
    const receivers = await this.withResponseTimeout(
      operations.receivers({ ...filter, failing: failing === true, limit: parsedByService(limit) }),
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
