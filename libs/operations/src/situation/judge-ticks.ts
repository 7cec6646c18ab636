import { hasLanePerHandler } from '../../../queue/src';
import type { OverdueTick } from '../schedule/schedules.sql';
import type { Facts } from './facts';
import { about, type Finding, usuallyLateAfter } from './finding';

/** The `error` of the finding about a tick that no process has recorded. */
export const tickOverdue = 'tick_overdue';

/** An overdue tick is late work, although it has no delivery yet. A handler that is already reported as late gets no second line. */
export function withOverdueTicks(found: readonly Finding[], { overdueTicks, now }: Facts): Finding[] {
  const isLate = ({ since, lateAfter }: OverdueTick): boolean =>
    now.getTime() - since.getTime() >= (lateAfter ?? usuallyLateAfter);
  const isTold = ({ channel, handler }: OverdueTick): boolean =>
    found.some((each) => each.channel === channel && each.handler === handler && each.harm === 'late');
  return [...found, ...overdueTicks.filter((tick) => isLate(tick) && !isTold(tick)).map(tickFinding)];
}

const tickFinding = ({ channel, handler, since, application, isPaused }: OverdueTick): Finding => ({
  kind: 'behind',
  severity: 'warning',
  harm: 'late',
  channel,
  handler,
  since,
  error: tickOverdue,
  advice: isPaused
    ? 'It gets no ticks while it is paused. Resume it.'
    : `No worker of ${application} has recorded it. Check that one is running, and that its options run and workers allow it.`,
  actions: [],
  ...(hasLanePerHandler(channel) && { ...about({ channel, lane: handler }), actions: ['see_receiver'] }),
});
