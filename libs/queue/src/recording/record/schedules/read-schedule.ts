import {
  didYouMean,
  formatForError,
  InputReader,
  integerAsText,
  isObject,
  milliseconds,
} from '../../../../../options/src';
import { dayMs, minuteMs, secondMs } from '../../../../../utils/src';
import { cronExample, parseSchedule, parseZone, type Refuse, zoneExample } from '../../../core/calendar/parse';
import { Interval } from '../../../core/calendar/recurrence';
import type { Schedule } from '../../../core/calendar/schedule';
import { builtInEventKey } from '../../../core/delivery/built-in-event';
import type { DeliveryEvent } from '../../../core/delivery/delivery';
import { InvalidRequestError } from '../../../core/errors';
import { checkEvent, jsonText, maxPayloadBytes, maxRecipientBytes } from '../check-draft';
import { withGetters } from '../instances/with-getters';

const optionNames = ['key', 'cron', 'timeZone', 'every', 'minInterval', 'payload', 'recipient'];
/** The most characters in the event type of a schedule, and in its key. */
const maxIdLength = 200;
/** The most characters in a cron expression. One that lists every value of every field has about 550. */
const maxExpressionLength = 1_000;
/** The longest `every` and `minInterval`, in days. */
const maxIntervalDays = 3_660;

const read: InputReader = new InputReader((name, rule) => new InvalidRequestError(name, rule));

/** Identifies a schedule of `recorder.schedule`. */
export interface EventScheduleId {
  readonly type: string;
  readonly key: string;
}

/** The validated arguments of `recorder.schedule`. The payload and the recipient are JSON. */
export interface NewSchedule extends EventScheduleId {
  readonly times: Schedule | Interval;
  readonly payload: string;
  readonly recipient: string | null;
}

/**
 * Validates the event type and the key of a schedule.
 *
 * @throws InvalidRequestError
 */
export function readEventScheduleId(type: unknown, key: unknown): EventScheduleId {
  return { type: readIdPart(type, 'event'), key: readIdPart(integerAsText(key), 'key') };
}

function readIdPart(value: unknown, name: string): string {
  const text = read.text(value, name);
  const isValid = text.length > 0 && text.length <= maxIdLength;
  return isValid ? text : read.refuse(name, `must have 1 to ${maxIdLength} characters; got ${text.length}`);
}

/**
 * Returns the type of the argument `event`.
 *
 * @throws InvalidRequestError unless it is one of the application's events, as `deliveryEvent` returns it
 */
export function readEventType(event: unknown): string {
  const { type } = Object(event) as { type?: unknown };
  if (typeof event !== 'function' || typeof type !== 'string') {
    return read.refuse('event', `must be what deliveryEvent(…) returns, not called; got ${formatForError(event)}`);
  }
  return builtInEventKey in event ? read.refuse('event', 'must not be an event of nest-deliveries') : type;
}

/**
 * Validates the arguments of `recorder.schedule`.
 *
 * @throws InvalidRequestError, InvalidDraftError
 */
export function readNewSchedule(event: unknown, options: unknown): NewSchedule {
  const type = readEventType(event);
  if (!isObject(options)) read.refuse('options', "must be an object, such as { key: accountId, every: '15m' }");
  const given = options as Record<string, unknown>;
  const unknown = Object.keys(given).find((name) => !optionNames.includes(name));
  if (unknown !== undefined) {
    read.refuse(unknown, `is not one of the options ${optionNames.join(', ')}${didYouMean(unknown, optionNames)}`);
  }
  const { key, payload, recipient } = given;
  const subject = `Schedule of ${formatForError(type)}`;
  return {
    ...readEventScheduleId(type, key),
    times: readTimes(given),
    payload: readPayload(event as (payload: unknown) => DeliveryEvent, payload, subject),
    recipient:
      recipient === undefined || recipient === null
        ? null
        : jsonText(recipient, 'recipient', maxRecipientBytes, subject, { mayLeaveOut: false }),
  };
}

/** Whether an option has no value. A form or a nullable column gives the unused ones as `''` or null. */
const isMissing = (value: unknown): boolean => value === undefined || value === null || value === '';

/** Validates `cron` with `timeZone`, or `every`, and compares them with `minInterval`. */
function readTimes({ cron, timeZone, every, minInterval }: Record<string, unknown>): Schedule | Interval {
  const minMs = isMissing(minInterval) ? minuteMs : readIntervalMs(minInterval, 'minInterval', secondMs);
  if (!isMissing(every)) {
    if (!isMissing(cron)) read.refuse('every', 'cannot be combined with cron');
    if (!isMissing(timeZone)) read.refuse('timeZone', 'is only for cron, because every counts from the call');
    return new Interval(readIntervalMs(every, 'every', minMs));
  }
  if (isMissing(cron)) read.refuse('cron', `is required, unless every is set. ${cronExample}`);
  if (isMissing(timeZone)) read.refuse('timeZone', `is required with cron. ${zoneExample}`);
  const expression = read.text(cron, 'cron');
  if (expression.length > maxExpressionLength) read.refuse('cron', 'must have at most 1,000 characters');
  const zone = parseZone(read.text(timeZone, 'timeZone'), refuserOf('timeZone'));
  const schedule = parseSchedule(expression, zone, refuserOf('cron'));
  const gapMs = schedule.findGapBelow(minMs, Date.now());
  if (gapMs === undefined) return schedule;
  const rule = `has ticks that are ${intervalText(gapMs)} apart, but they must be at least ${intervalText(minMs)} apart`;
  return read.refuse('cron', `${formatForError(expression)} ${rule}`);
}

/** Returns the function that refuses a field. The field's name replaces the noun with which a problem begins. */
const refuserOf =
  (field: string): Refuse =>
  (problem) =>
    read.refuse(field, problem.replace(/^the (cron expression|time zone) /, ''));

/** Validates a duration, and returns it in whole ms. */
function readIntervalMs(value: unknown, name: string, minMs: number): number {
  const got = `got ${formatForError(value)}`;
  const ms = milliseconds(value) ?? read.refuse(name, `must be a duration, such as '15m', '6h' or '1d'; ${got}`);
  if (ms < minMs) read.refuse(name, `must be at least ${intervalText(minMs)}; ${got}`);
  if (ms > maxIntervalDays * dayMs) read.refuse(name, `must be at most ${maxIntervalDays}d; ${got}`);
  return Math.round(ms);
}

/** Writes a duration in its largest whole unit, such as `90m`. */
export function intervalText(ms: number): string {
  const units = Object.entries({ d: dayMs, h: 60 * minuteMs, m: minuteMs, s: secondMs });
  const [unit, unitMs] = units.find(([, size]) => ms % size === 0) ?? ['ms', 1];
  return `${ms / unitMs}${unit}`;
}

/** Serializes the payload, and creates a tick from it, so that a mistake shows now and not at the first tick. */
function readPayload(createEvent: (payload: unknown) => DeliveryEvent, payload: unknown, subject: string): string {
  const json = jsonText(withGetters(payload ?? {}), 'payload', maxPayloadBytes, subject);
  if (!json.startsWith('{')) read.refuse('payload', `must be an object; got ${formatForError(payload)}`);
  const stored = JSON.parse(json) as object;
  if ('at' in stored) read.refuse('payload.at', 'must be left out, because each tick sets it to its planned time');
  checkEvent(createEvent({ ...stored, at: new Date().toISOString() }));
  return json;
}
