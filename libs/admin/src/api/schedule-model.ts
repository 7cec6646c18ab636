import type { ExtraRun, ScheduleView } from '../../../operations/src';
import { described, flag, modelOf, optional, orNull, text, time, uuid } from '../../../pages/src';
import type { RequestBody } from './api-model';

/** The cron schedule of a handler, with the times of its last and next run. */
export const scheduleModel = modelOf<ScheduleView>('ScheduleModel', {
  channel: text,
  handler: text,
  expression: { ...text, example: '0 6 * * *' },
  timeZone: { ...text, example: 'Europe/Berlin' },
  /** The planned time of the schedule's last recorded run; null before the first. `runNow` doesn't change it. */
  lastAt: orNull(time),
  nextAt: described(time, 'In the past if it is overdue'),
  paused: flag,
  off: optional(described(flag, 'Set if it is switched off in all processes')),
  skippedAt: optional(described(time, 'A tick that was missed by more than maxAge, until a run succeeds')),
});

/** The request to run a scheduled handler outside its schedule. */
export const runNowBody: RequestBody = {
  schema: modelOf('RunNowBody', {
    handler: text,
    channel: optional(described(text, 'Only if two channels have it')),
  }),
  example: { handler: 'daily-report' },
};

/** The response to queuing a run of a scheduled handler outside its schedule. */
export const extraRunModel = modelOf<ExtraRun>('ExtraRunModel', {
  channel: text,
  handler: text,
  deliveryId: uuid,
  warning: optional(described(text, 'Why the run has to wait')),
});
