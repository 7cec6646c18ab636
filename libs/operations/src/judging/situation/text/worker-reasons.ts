import { missingHandlerAdvice } from '../../../../../monitoring/src';
import { handlersChannel, type Mismatch, shutdownHooksAdvice } from '../../../../../queue/src';
import type { OverdueTick } from '../../../reading/schedule/schedules.sql';
import type { LoopFacts, RunnerFacts } from '../facts/facts';
import { minLoopLength } from '../facts/loops.sql';
import type { Judgement } from '../rules/finding';
import { formatNumber, listText } from './line-parts';
import type { Wording } from './wording';

// The words for workers that crash, loop, disagree or are missing.

/** Describes crashes for which no single handler can be blamed yet. */
export function wordCrashes(suspects: readonly string[], lacksHooks: boolean): Wording {
  if (lacksHooks) {
    return {
      headline: `Workers without shutdown hooks were restarted, or crashed, while they ran ${listText(suspects)}`,
      advice: `${shutdownHooksAdvice} If there were no restarts, look in the log of the workers for the cause.`,
    };
  }
  const test =
    suspects.length === 1 ? 'pause it and see whether the crashes end' : 'pause these and resume them one at a time';
  return {
    headline: `Workers keep crashing while they run ${listText(suspects)}`,
    advice: `Look in the log of the workers for the cause, such as a lack of memory. To find out what is at fault, ${test}.`,
  };
}

/** Blames crashes on one handler or channel. */
export const wordCulprit = ({ handler, channel }: Judgement, lacksHooks: boolean): Wording => ({
  headline: `${handler ?? channel} crashes its process${lacksHooks ? ', or restarts keep interrupting it' : ''}`,
  details: 'That also interrupts all other work.',
  advice:
    (lacksHooks ? `${shutdownHooksAdvice} If there were no restarts, the crashes are real. ` : '') +
    `Pause ${channel === handlersChannel ? 'it' : channel}, look in the log for the cause, such as a lack of memory, and resume it after the fix.`,
});

export const wordLoop = ({ handlers, type }: LoopFacts): Wording => ({
  headline: `${listText(handlers)} ${handlers.length === 1 ? 'keeps triggering itself' : 'keep triggering each other'}`,
  details: `For over ${formatNumber(minLoopLength)} runs in a row, each run has recorded the event of the next (${type}).`,
  advice: `Unless that is intended, pause ${handlers[0]}, give it a condition to stop, and resume it.`,
});

/** Returns the headline for a disagreement between processes. */
export function mismatchHeadline({ kind, channel, handler, successors = [] }: Mismatch): string {
  if (kind === 'renamed_handler') return `${handler} seems renamed to ${successors.join(' or ')}`;
  return kind === 'missed_events' ? `${handler ?? channel} misses events` : 'Two environments share these tables';
}

/** Returns the advice for due deliveries that no worker claims. */
export const stoppedWorkersAdvice = (isForHandlers: boolean): string =>
  `Check that the processes are running, and that one of them ${isForHandlers ? 'runs handlers (options run, workers and handlers.byName)' : 'sends this channel (options run and workers)'}.`;

/**
 * Returns advice that fits what became of a handler's last worker. It suggests cancelling only if the handler may be
 * gone.
 */
export function runnerAdvice(runner: RunnerFacts | undefined, missing: Mismatch | undefined): string {
  if (!runner) return missing?.action ?? stoppedWorkersAdvice(true);
  const { application, channel, host, state } = runner;
  const worker = `Its last worker, ${application} on ${host},`;
  // A worker that has restarted without running the handler looks like another process of its application.
  const ifRestarted = `If it has already restarted, check that its option run includes ${channel}, and that workers and handlers.byName allow the handler.`;
  if (state === 'stopped') return `${worker} was shut down. Start it again. ${ifRestarted}`;
  if (state === 'silent') {
    return `${worker} was killed, hangs or has lost the database. Look at its log, and start it again. ${ifRestarted}`;
  }
  if (state === 'drained') return `${worker} has not drained for an hour. Check its schedule.`;
  return `Newer processes of ${application} lack it. ${missing?.action ?? missingHandlerAdvice}`;
}

export function overdueTickAdvice({ application, isPaused, mayBeOff }: OverdueTick): string {
  if (isPaused) return 'It gets no ticks while it is paused. Resume it.';
  const lead = `No worker of ${application} has recorded it.`;
  return mayBeOff
    ? `${lead} The live processes have its schedule off, so start the worker that has it on. If it is meant to be off everywhere, start that worker with the schedule's option disabled instead of handlers.schedules, or pause the handler.`
    : `${lead} Check that one is running, and that its options run, workers and handlers.byName allow it.`;
}
