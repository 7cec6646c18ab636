import type { Command } from 'commander';
import { read, replayText } from '../../../operations/src';
import { actorName, actorOption } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { countText, printJson, printLines, printTable } from '../output';

/** `replays`: lists and stops replays. */
export class ReplaysCommand extends OperationsCommand {
  protected readonly usage = 'replays [id]';
  protected readonly description = 'List replays, or show or stop one';

  protected override addOptions(command: Command): void {
    command.option('--stop', 'stop it: events that are already queued still run').option(...actorOption);
  }

  protected async perform([id]: string[], options: Record<string, unknown>): Promise<void> {
    if (id === undefined && options.stop) read.refuse('id', 'must be given');
    const operations = await this.operations();
    if (id !== undefined) {
      const replay = await this.withResponseTimeout(
        options.stop ? operations.stopReplay(id, { actor: actorName(options) }) : operations.replayProgress(id),
      );
      return options.json ? printJson(replay) : printLines(replayText(replay));
    }
    const all = await this.withResponseTimeout(operations.replays());
    if (options.json) return printJson(all);
    if (all.length === 0) return printLines('There were no replays.');
    printTable(
      ['STARTED', 'HANDLER', 'STATUS', 'QUEUED', 'OF', 'BY', 'ID'],
      all.map((row) => [
        row.startedAt,
        row.handler,
        row.stalled ? 'stalled' : row.status,
        row.queued,
        countText({ count: row.expected, capped: row.capped }),
        row.actor,
        row.id,
      ]),
    );
  }
}
