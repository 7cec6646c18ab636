import type { Command } from 'commander';
import { actorOption } from './shared-flags';
import { OperationsCommand } from './operations-command';
import { type KnownNames, resolvePauseTarget } from './pause-target';

/** Base class of `pause` and `resume`, which both take a channel, a lane or a handler. */
export abstract class TargetCommand extends OperationsCommand {
  protected override addOptions(command: Command): void {
    command.option('--handler <name>', 'only this handler; its name also works in place of the channel');
    command.option('--lane <lane>', 'only this lane, or the receiver with this name');
    command.option('--all', 'all channels');
    command.option(...actorOption);
  }

  /** Resolves the command's argument and flags to the channel and lane to pause or resume. */
  protected resolveTarget([argument]: string[], options: object): ReturnType<typeof resolvePauseTarget> {
    return resolvePauseTarget({ ...options, argument }, () => this.knownNames());
  }

  /** Reads the names of all channels and handlers from the database. */
  protected async knownNames(): Promise<KnownNames> {
    return this.withResponseTimeout((await this.operations()).knownNames());
  }
}
