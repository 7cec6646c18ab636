import { actorFlag } from './shared-flags';
import { OperationsCommand } from './operations-command';
import { type KnownNames, resolvePauseTarget } from './pause-target';
import type { Flags } from './flags';

export const targetFlags = {
  '--handler <name>': 'only this handler; its name also works in place of the channel',
  '--lane <lane>': 'only this lane, or the receiver with this name',
  '--all': 'all channels',
  ...actorFlag,
};

/** Base class of `pause` and `resume`, which both take a channel, a lane or a handler. */
export abstract class TargetCommand extends OperationsCommand {
  /** Resolves the command's argument and flags to the channel and lane to pause or resume. */
  protected resolveTarget(
    [argument]: string[],
    flags: Flags<typeof targetFlags>,
  ): ReturnType<typeof resolvePauseTarget> {
    return resolvePauseTarget({ ...flags, argument }, () => this.knownNames());
  }

  /** Reads the names of all channels and handlers from the database. */
  protected async knownNames(): Promise<KnownNames> {
    return this.withResponseTimeout((await this.operations()).knownNames());
  }
}
