import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import {
  type DeliveryOperations,
  previewText,
  read,
  type Replay,
  type ReplayRequest,
  replayText,
} from '../../operations/src';
import { handlerChannels } from '../../queue/src';
import { actorName, actorOption } from './command-options';
import { checkDryRun, dryRunOption, OperationsCommand, readOverOption, overOption } from './operations';
import { countText, exitCodes, printJson, printLines, printNote, printTable } from './output';

/** How long `replay` waits for the matching events to be counted. */
const countTimeoutMs = 30_000;
/** How often `replay` polls its progress. */
const progressIntervalMs = 200;

/** `replay`: gives stored events to a handler. */
export class ReplayCommand extends OperationsCommand {
  protected readonly usage = 'replay';
  protected readonly description = 'Give stored events to a new or repaired handler';

  protected override addOptions(command: Command): void {
    command
      .option('--handler <name>', 'the handler that gets the events')
      .option('--channel <name>', `${handlerChannels.join(' or ')}, if both have a handler of this name`)
      .option('--from <instant>', 'recorded at this time or later, such as 2026-03-01; default: all stored events')
      .option('--until <instant>', 'recorded before this time; default: now')
      .option('--subject <text>', 'only events with this subject')
      .option('--event-id <id>', 'only this event, whose id the command show prints')
      .option('--again', 'also those that the handler already got, which repeats its writes and emails')
      .option(...overOption)
      .option(...dryRunOption)
      .option(...actorOption);
  }

  protected async perform(_args: string[], options: Record<string, unknown>): Promise<void> {
    const { handler, channel, subject, eventId, again, from, until } = options;
    const period = read.fields({ from, until }, { from: 'time', until: 'time' }, { keepEmpty: true });
    const request = { handler, channel, subject, eventId, again, ...period } as ReplayRequest;
    checkDryRun(options);
    const operations = await this.operations();
    if (options.dryRun) {
      const preview = await this.withResponseTimeout(operations.previewReplay(request), countTimeoutMs);
      if (options.json) return printJson(preview);
      return printLines(previewText(preview), ...preview.warnings, 'Nothing was changed.');
    }
    const begun = await this.withResponseTimeout(
      operations.replay(request, { actor: actorName(options), ...readOverOption(options) }),
      countTimeoutMs,
    );
    if (!options.json) {
      printLines(...begun.warnings, `The replay has begun. To stop it: npx nest-deliveries replays ${begun.id} --stop`);
    }
    const replay = options.over === undefined ? await this.waitForEnd(operations, begun) : begun;
    if (replay.status === 'stopped') process.exitCode = exitCodes.failed;
    if (options.json) printJson({ ...replay, warnings: begun.warnings });
    else {
      printLines(replayText(replay), ...(replay.endedAt ? [] : ['Your application continues it in the background.']));
    }
  }

  /** Polls a replay until it ends, while this process also works on it. It stops waiting if the handler has stalled. */
  private async waitForEnd(operations: DeliveryOperations, replay: Replay): Promise<Replay> {
    while (replay.status === 'running' && !replay.stalled) {
      await sleep(progressIntervalMs);
      const before = replay.queued;
      replay = await this.withResponseTimeout(operations.replayProgress(replay.id));
      if (process.stderr.isTTY && !replay.endedAt && replay.queued > before) printNote(replayText(replay));
    }
    return replay;
  }
}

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
