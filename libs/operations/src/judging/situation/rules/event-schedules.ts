import { formatForError } from '../../../../../options/src';
import { everyChannel } from '../../../../../queue/src';
import type { ScheduleTrouble } from '../../../reading/schedule/schedules.sql';
import type { Facts } from '../facts/facts';
import { defaultLateAfterMs } from '../thresholds';
import type { Finding } from './finding';

/** How many failing schedules of one event type `event_schedule_troubles` counts. */
const maxCountedSchedules = 1_000;

/** Returns warnings about schedules of `recorder.schedule` that fail, or whose ticks no process records. */
export function eventScheduleFindings({ scheduleTroubles = [], pauses, now }: Facts): Finding[] {
  const isAllPaused = pauses.some(({ channel }) => channel === everyChannel);
  const failing = scheduleTroubles.filter((trouble) => trouble.failing > 0);
  const overdue = isAllPaused ? [] : scheduleTroubles.filter(({ overdueMs }) => overdueMs >= defaultLateAfterMs);
  return [...failing.map((each) => failingFinding(each, now)), ...overdue.map((each) => overdueFinding(each, now))];
}

function failingFinding({ event, failing, failingMs, error }: ScheduleTrouble, now: Date): Finding {
  const count = failing >= maxCountedSchedules ? 'at least 1,000' : failing;
  return {
    ...scheduleWarning('schedule_fails', now, failingMs!),
    reason: {
      type: 'reported',
      problem: `The event ${formatForError(event)} cannot be recorded for ${count} of its schedules.\n${error!.replace(/\.?$/, '.')}`,
      action:
        'Workers keep trying. Correct the code or the schedule. "npx nest-deliveries event-schedules" lists them.',
    },
  };
}

const overdueFinding = ({ event, overdueMs }: ScheduleTrouble, now: Date): Finding => ({
  ...scheduleWarning('schedule_overdue', now, overdueMs),
  reason: {
    type: 'reported',
    problem: `No process records the ticks of ${formatForError(event)}.`,
    action:
      'Start a worker that has a handler of this event, and not handlers: { schedules: false }. If the event is no longer used, remove its schedules.',
  },
});

const scheduleWarning = (error: string, now: Date, ageMs: number): Finding => ({
  kind: 'obstacle',
  severity: 'warning',
  harm: 'late',
  since: new Date(now.getTime() - ageMs),
  error,
  actions: [],
});
