import type { PauseView } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** `stats`: shows the state of the queue. */
export class StatsCommand extends OperationsCommand {
  protected readonly usage = 'stats';
  protected readonly description = 'Show each channel: delivered in the last hour, waiting, failed';
  protected readonly flags = jsonFlag;

  protected async perform(_args: string[], flags: Flags<typeof jsonFlag>): Promise<void> {
    const operations = await this.operations();
    const channels = await this.withResponseTimeout(operations.channelStates());
    const pauses = await this.withResponseTimeout(operations.pauses());
    if (flags.json) return printJson({ at: new Date(), channels, pauses });
    if (channels.length === 0) return print('There are no channels or deliveries.\n');
    // `npx nest-deliveries` knows no channels.
    const unknown = channels.some(({ known }) => known) ? 'not known here' : null;
    const stateLabel = (state: (typeof channels)[number]): string | null => {
      if (state.pauses.length > 0) return 'paused';
      return state.known ? 'running' : unknown;
    };
    printTable(
      ['CHANNEL', 'DELIVERED', 'WAITING', 'SINCE', 'GONE AT', 'FAILED', 'STATE'],
      channels.map((row) => [
        row.channel,
        row.delivered,
        row.waiting,
        row.oldestWaitingSince,
        row.backlog?.goneAt,
        row.failed,
        stateLabel(row),
      ]),
    );
    if (pauses.length === 0) return;
    print('\n');
    printTable(['PAUSED', 'LANE', 'REASON', 'BY', 'SINCE', 'UNTIL'], pauses.map(pauseRow));
  }
}

/** Returns a pause's cells in the table that `stats` prints. */
const pauseRow = ({ channel, lane, reason, actor, since, until }: PauseView): unknown[] => [
  channel,
  lane,
  reason,
  actor,
  since,
  until ?? 'it is resumed',
];
