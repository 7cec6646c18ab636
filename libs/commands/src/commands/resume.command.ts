import type { PauseTarget, PauseView } from '../../../operations/src';
import { matchChoice } from '../../../options/src';
import { everyChannel } from '../../../queue/src';
import { actorName, jsonFlag } from '../base/shared-flags';
import { printJson, printLines, shellQuoted } from '../output';
import { TargetCommand, targetFlags } from '../base/target-command';
import type { Flags } from '../base/flags';

const resumeFlags = { ...targetFlags, ...jsonFlag };

/** How many of the remaining pauses are named. */
const maxListedPauses = 5;

/** `resume`: resumes a handler, a channel or one of its lanes. */
export class ResumeCommand extends TargetCommand {
  protected readonly usage = 'resume [channel]';
  protected readonly description = 'Resume a paused handler, channel or lane';
  protected readonly flags = resumeFlags;

  protected async perform(args: string[], flags: Flags<typeof resumeFlags>): Promise<void> {
    const operations = await this.operations();
    const target = await this.resolveTarget(args, flags);
    const resumed = await this.withResponseTimeout(operations.resume(target, { actor: actorName(flags) }));
    if (flags.json) return printJson(resumed);

    const remaining = pausesAffecting(target, await this.withResponseTimeout(operations.pauses()));
    const unchanged = remaining.length > 0 ? 'It had no separate pause.' : 'It was not paused.';
    printLines(resumed.length > 0 ? 'Resumed.' : unchanged, ...remaining.slice(0, maxListedPauses).map(describePause));
    const unlistedCount = remaining.length - maxListedPauses;
    if (unlistedCount > 0) printLines(`Further pauses that still hold: ${unlistedCount}.`);
  }
}

/**
 * Returns the pauses that stop all of a target or a part of it, the widest first. It leaves out the holds of lanes,
 * which end by themselves.
 */
function pausesAffecting(target: PauseTarget, pauses: readonly PauseView[]): PauseView[] {
  const affects = ({ channel, lane, actor }: PauseView): boolean => {
    if (channel === everyChannel) return true;
    if (target.channel !== everyChannel && matchChoice(target.channel, [channel]) === undefined) return false;
    return lane === null || (target.lane === undefined && actor !== null);
  };
  const rank = ({ channel, lane }: PauseView): number => Number(channel !== everyChannel) + Number(lane !== null);
  // A channel or lane can be paused for several reasons, which one command ends together.
  const byPlace = new Map(pauses.filter(affects).map((pause) => [`${pause.channel} ${pause.lane ?? ''}`, pause]));
  return [...byPlace.values()].toSorted((one, other) => rank(one) - rank(other));
}

/** Says what a pause stops, and which command ends it. */
function describePause({ channel, lane }: PauseView): string {
  if (channel === everyChannel) return 'All channels are still paused. End that with: resume --all';
  const command = `resume ${shellQuoted(channel)}`;
  if (lane === null) return `The channel ${channel} is still paused. End that with: ${command}`;
  return `The lane ${lane} of ${channel} is still paused. End that with: ${command} --lane ${shellQuoted(lane)}`;
}
