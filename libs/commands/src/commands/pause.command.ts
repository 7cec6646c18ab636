import { read } from '../../../operations/src';
import { didYouMean } from '../../../options/src';
import { InvalidRequestError } from '../../../queue/src';
import { actorName, jsonFlag } from '../base/shared-flags';
import { print, printJson, printNote } from '../output';
import { distinctNames } from '../base/pause-target';
import { TargetCommand, targetFlags } from '../base/target-command';
import type { Flags } from '../base/flags';

const pauseFlags = {
  ...targetFlags,
  '--until <instant>': 'resume automatically then, such as 2026-03-01T08:30:00Z',
  '--for <duration>': 'resume automatically after this long, such as 30m',
  ...jsonFlag,
};

/** `pause`: pauses a handler, a channel or one of its lanes. */
export class PauseCommand extends TargetCommand {
  protected readonly usage = 'pause [channel]';
  protected readonly description = 'Pause a handler, a channel, or one of its lanes';
  protected readonly flags = pauseFlags;

  protected async perform(args: string[], flags: Flags<typeof pauseFlags>): Promise<void> {
    const end = readPauseEnd(flags);
    const operations = await this.operations();
    const target = await this.resolveTarget(args, flags);
    const pausing = operations.pause(target, { actor: actorName(flags), ...end });
    const paused = await this.withResponseTimeout(pausing).catch((error: unknown) =>
      this.suggestHandler(error, target.channel),
    );
    if (flags.json) printJson(paused);
    else {
      const whom = paused.receiverName === undefined ? '' : ` ${paused.receiverName}`;
      print(`Paused${whom} until ${paused.until?.toISOString() ?? 'it is resumed'}.\n`);
    }
    if (paused.warning !== undefined && !flags.json) printNote(paused.warning);
  }

  /**
   * Rethrows an error of `pause`. An unknown channel may be a misspelled handler, so the nearest handler's name is
   * suggested.
   */
  private async suggestHandler(error: unknown, name: string): Promise<never> {
    const isUnknown = error instanceof InvalidRequestError && error.path === 'channel';
    const suggestion = isUnknown && didYouMean(name, distinctNames((await this.knownNames()).handlers));
    throw suggestion ? new InvalidRequestError('channel', `must be a channel or a handler${suggestion}`) : error;
  }
}

/** Validates `--until` and `--for`, and returns when the pause ends. */
function readPauseEnd(flags: Flags<typeof pauseFlags>): { until?: Date; for?: number } {
  if (flags.until !== undefined) {
    if (flags.for !== undefined) throw new InvalidRequestError('for', 'and --until cannot be combined');
    return { until: read.time(flags.until, 'until') };
  }
  return flags.for === undefined ? {} : { for: read.duration(flags.for, 'for') };
}
