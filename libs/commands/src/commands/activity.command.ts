import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';
import { type Flags, parsedByService } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const activityFlags = {
  '--window <duration>': 'how far back, 10m to 7d; default: 1h',
  '--channel <name>': 'only of this channel',
  '--lane <lane>': 'only of this lane, or the handler or receiver with this name',
  ...jsonFlag,
};

/** `activity`: prints the numbers of the dashboard's chart. */
export class ActivityCommand extends OperationsCommand {
  protected readonly usage = 'activity';
  protected readonly description = 'Count attempts over time, and list the outages of receivers';
  protected readonly flags = activityFlags;

  protected async perform(_args: string[], flags: Flags<typeof activityFlags>): Promise<void> {
    const { window, channel, lane } = flags;
    const operations = await this.operations();
    const chart = await this.withResponseTimeout(
      operations.chart({ window: parsedByService(window), ...(await this.withChannel({ channel, lane })) }),
    );
    if (flags.json) return printJson(chart);
    const busy = chart.buckets.filter(({ succeeded, retried, failed }) => succeeded + retried + failed > 0);
    if (busy.length === 0) print(`No attempts since ${chart.from.toISOString()}.\n`);
    else {
      printTable(
        ['FROM', 'SUCCEEDED', 'RETRIED', 'FAILED', 'AVERAGE MS'],
        busy.map((row) => [row.from, row.succeeded, row.retried, row.failed, row.averageMs?.toFixed(0)]),
      );
    }
    if (chart.outages.length === 0) return;
    print('\n');
    printTable(
      ['OUTAGE OF', 'CHANNEL', 'FROM', 'UNTIL', 'ERROR', 'FAILED'],
      chart.outages.map((row) => [row.name, row.channel, row.from, row.until, row.error, row.failed]),
    );
  }
}
