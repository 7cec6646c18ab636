import { setTimeout as sleep } from 'node:timers/promises';
import {
  type DeliveryOperations,
  previewText,
  read,
  type Replay,
  type ReplayRequest,
  replayText,
} from '../../../operations/src';
import { handlerChannels } from '../../../queue/src';
import {
  actorName,
  checkDryRun,
  readOverOption,
  actorFlag,
  dryRunFlag,
  jsonFlag,
  overFlag,
} from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { exitCodes, printJson, printLines, printNote } from '../output';
import type { Flags } from '../base/flags';

/** How long `replay` waits for the matching events to be counted. */
const countTimeoutMs = 30_000;
/** How often `replay` polls its progress. */
const progressIntervalMs = 200;

const replayFlags = {
  '--handler <name>': 'the handler that gets the events',
  '--channel <name>': `${handlerChannels.join(' or ')}, if both have a handler of this name`,
  '--from <instant>': 'recorded at this time or later, such as 2026-03-01; default: all stored events',
  '--until <instant>': 'recorded before this time; default: now',
  '--subject <text>': 'only events with this subject',
  '--event-id <id>': 'only this event, whose id the command show prints',
  '--again': 'also those that the handler already got, which repeats its writes and emails',
  ...overFlag,
  ...dryRunFlag,
  ...actorFlag,
  ...jsonFlag,
};

/** `replay`: gives stored events to a handler. */
export class ReplayCommand extends OperationsCommand {
  protected readonly usage = 'replay';
  protected readonly description = 'Give stored events to a new or repaired handler';
  protected readonly flags = replayFlags;

  protected async perform(_args: string[], flags: Flags<typeof replayFlags>): Promise<void> {
    const { handler, channel, subject, eventId, again, from, until } = flags;
    const kinds = { subject: 'any', eventId: 'any', from: 'time', until: 'time' } as const;
    const selection = read.fields({ subject, eventId, from, until }, kinds, { keepEmpty: true });
    const request = { handler, channel, again, ...selection } as ReplayRequest;
    checkDryRun(flags);
    const operations = await this.operations();
    if (flags.dryRun) {
      const preview = await this.withResponseTimeout(operations.previewReplay(request), countTimeoutMs);
      if (flags.json) return printJson(preview);
      return printLines(previewText(preview), ...preview.warnings, 'Nothing was changed.');
    }
    const begun = await this.withResponseTimeout(
      operations.replay(request, { actor: actorName(flags), ...readOverOption(flags) }),
      countTimeoutMs,
    );
    if (!flags.json) {
      printLines(...begun.warnings, `The replay has begun. To stop it: npx nest-deliveries replays ${begun.id} --stop`);
    }
    const replay = flags.over === undefined ? await this.waitForEnd(operations, begun) : begun;
    if (replay.status === 'stopped') process.exitCode = exitCodes.failed;
    if (flags.json) printJson({ ...replay, warnings: begun.warnings });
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
