import { actorName } from '../base/shared-flags';
import { print, printJson } from '../output';
import { TargetCommand } from '../base/target-command';

/** `resume`: resumes a handler, a channel or one of its lanes. */
export class ResumeCommand extends TargetCommand {
  protected readonly usage = 'resume [channel]';
  protected readonly description = 'Resume a paused handler, channel or lane';

  protected async perform(args: string[], options: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    const { target } = await this.resolveTarget(args, options);
    const resumed = await this.withResponseTimeout(operations.resume(target, { actor: actorName(options) }));
    if (options.json) printJson(resumed);
    else print(resumed.length === 0 ? 'It was not paused.\n' : 'Resumed.\n');
  }
}
