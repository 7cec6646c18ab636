import type { OverdueTick } from '../../../reading/schedule/schedules.sql';
import type { Facts } from '../facts/facts';
import { defaultLateAfterMs } from '../thresholds';
import { ageMs, type Finding, receiverFields } from './finding';

/** The `error` of the finding about a tick that no process has recorded. */
export const tickOverdue = 'tick_overdue';

/** The `error` of the finding about a tick that was missed by more than `maxAge`. */
export const tickSkipped = 'tick_skipped';

/**
 * Adds warnings about the ticks (the runs of a schedule) that are overdue or were skipped. An overdue tick is late
 * work, although it has no delivery yet. A handler that is already reported as late gets no second line.
 */
export function withOverdueTicks(found: readonly Finding[], { overdueTicks, now }: Facts): Finding[] {
  const isLate = ({ since, lateAfter }: OverdueTick): boolean => ageMs(since, now) >= (lateAfter ?? defaultLateAfterMs);
  const isReported = ({ channel, handler }: OverdueTick): boolean =>
    found.some((finding) => finding.channel === channel && finding.handler === handler && finding.harm === 'late');
  const overdue = overdueTicks.filter((tick) => isLate(tick) && !isReported(tick));
  const skipped = overdueTicks.filter((tick) => tick.skippedAt !== null && !overdue.includes(tick));
  return [...found, ...overdue.map(overdueTickFinding), ...skipped.map(skippedTickFinding)];
}

const skippedTickFinding = (tick: OverdueTick): Finding => ({
  ...overdueTickFinding(tick),
  since: tick.skippedAt,
  error: tickSkipped,
  reason: { type: 'tick_skipped' },
});

const overdueTickFinding = (tick: OverdueTick): Finding => ({
  kind: 'behind',
  severity: 'warning',
  harm: 'late',
  handler: tick.handler,
  since: tick.since,
  error: tickOverdue,
  reason: { type: 'tick_overdue', tick },
  ...receiverFields({ channel: tick.channel, lane: tick.handler }),
  actions: ['see_receiver'],
});
