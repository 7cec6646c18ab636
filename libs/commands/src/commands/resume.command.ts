import { actorName, jsonFlag } from '../base/shared-flags';
import { print, printJson } from '../output';
import { TargetCommand, targetFlags } from '../base/target-command';
import type { Flags } from '../base/flags';

const resumeFlags = { ...targetFlags, ...jsonFlag };

/** `resume`: resumes a handler, a channel or one of its lanes. */
export class ResumeCommand extends TargetCommand {
  protected readonly usage = 'resume [channel]';
  protected readonly description = 'Resume a paused handler, channel or lane';
  protected readonly flags = resumeFlags;

  protected async perform(args: string[], flags: Flags<typeof resumeFlags>): Promise<void> {
    const operations = await this.operations();
    const { target } = await this.resolveTarget(args, flags);
    const resumed = await this.withResponseTimeout(operations.resume(target, { actor: actorName(flags) }));
    if (flags.json) printJson(resumed);
    else print(resumed.length === 0 ? 'It was not paused.\n' : 'Resumed.\n');
  }
}
