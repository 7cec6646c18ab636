import type { HandlerView } from '../../../operations/src';
import { anyObject, described, flag, listOf, modelOf, number, oneOf, orNull, text, time } from '../../../pages/src';
import { pauseModel } from './api-model';
import { scheduleModel } from './schedule-model';

/** The numbers of a handler's successful and failed attempts in one interval of ten minutes. */
const runsModel = modelOf('RunsModel', {
  succeeded: number,
  failed: number,
});

/** A handler with its settings, health, counts of deliveries and recent runs. */
export const handlerModel = modelOf<HandlerView>('HandlerModel', {
  name: text,
  channel: text,
  application: orNull(text),
  /** The event types that the handler runs on. */
  events: listOf(text),
  senders: described(listOf(text), 'Of the inbox'),
  schedule: orNull(scheduleModel),
  subscribed: flag,
  subscribedFor: described(orNull(text), 'The application for whose events it has subscribed automatically'),
  /** Whether a live process reports that it runs the handler. */
  hasWorker: flag,
  settings: described(anyObject, 'Its options, with durations in ms'),
  severity: oneOf(['critical', 'warning', 'note', 'ok']),
  label: described(text, 'For people; the words may change'),
  pauses: listOf(pauseModel),
  running: number,
  due: number,
  retrying: number,
  scheduled: number,
  failed: number,
  blocked: described(number, 'Those of `due` that wait behind a failure'),
  capped: described(flag, 'Whether the counts are estimates'),
  /** When the handler's longest running attempt began. */
  runningSince: orNull(time),
  nextRetryAt: orNull(time),
  nextScheduledAt: orNull(time),
  lastHour: described(listOf(runsModel), 'Attempts per ten minutes'),
  /** The mean duration of the handler's attempts in the last hour, or else of its latest ones. */
  averageMs: orNull(number),
  lastRunAt: orNull(time),
});
