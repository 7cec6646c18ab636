import { everyChannel, handlersChannel } from '../../../../../queue/src';
import type { Judgement } from '../rules/finding';
import type { Overrun, Pace } from '../rules/reason';
import { countText, formatDuration } from './line-parts';
import type { Wording } from './wording';

// The words for work that waits because of a limit, a replay or a pause.

/** Describes a handler's backlog that its settings or a replay cause. Once it is late, the headline says that instead. */
export function wordPlannedBacklog({ handler, harm }: Judgement, pace: Pace | null, overrun: Overrun | null): Wording {
  const advice = overrun && overrunAdvice(overrun);
  if (!pace) return { advice };
  return harm === 'late'
    ? { headline: `${handler} is late`, details: `It ${paceText(pace)}.`, advice }
    : { headline: `${handler} ${paceText(pace)}`, advice };
}

/** Completes a sentence whose subject is a handler. */
function paceText(pace: Pace): string {
  if (pace.type === 'global_limit') return `is limited to ${countText(pace.runs, 'run', 'runs')} at once`;
  if (pace.type === 'rate_limit') return `is limited to ${runRateText(pace.perSecond)}`;
  if (pace.type === 'tenant_rate_limit') {
    return `is limited to ${runRateText(pace.perSecond)} for each tenant, which ${countText(pace.tenants, 'tenant has', 'tenants have')} reached`;
  }
  const events = `${pace.capped ? 'at least ' : ''}${countText(pace.events, 'event', 'events')}`;
  const limit = pace.perSecond === null ? '' : `, limited to ${runRateText(pace.perSecond)}`;
  return `is working through a replay of ${events}${limit}`;
}

const overrunAdvice = ({ limit, limitMs, option }: Overrun): string =>
  limit === 'maxAge'
    ? `At this pace, some will fail at its maxAge of ${formatDuration(limitMs)}. Raise ${option} or maxAge.`
    : `At this pace, some wait longer than its lateAfter of ${formatDuration(limitMs)}. Raise ${option}, or lateAfter if that is planned.`;

/** Formats a rate limit, such as `10 runs per minute`. */
function runRateText(perSecond: number): string {
  const runsPer = (unit: string, seconds: number): string =>
    `${countText(perSecond * seconds, 'run', 'runs')} per ${unit}`;
  if (perSecond >= 1) return runsPer('second', 1);
  return perSecond * 60 >= 1 ? runsPer('minute', 60) : runsPer('hour', 3_600);
}

/** Says that work waits because this channel is paused. */
export function waitsForPauseText(channel: string): string {
  if (channel === everyChannel) return 'It waits because everything is paused.';
  return `It waits because ${channel === handlersChannel ? 'all handlers are' : `the channel ${channel} is`} paused.`;
}
