import { parseReactionType, queuedEmailType } from '../../../../queue/src';
import { dayMs, hourMs, minuteMs, secondMs } from '../../../../utils/src';
import type { ScheduleView } from '../../reading/schedule/schedule';
import type { HandlerView } from './handler';

/** Formats an event type for operators. The type of a `gaveUp` event becomes `export giving up on export_asked`. */
export function eventText(type: string): string {
  if (type === queuedEmailType) return 'queued emails';
  const reaction = parseReactionType(type);
  if (!reaction) return type;
  const cause = reaction.type === queuedEmailType ? 'a queued email' : reaction.type;
  if (reaction.trigger === 'gaveUp') return `${reaction.handler} giving up on ${cause}`;
  return `${reaction.handler} sending ${reaction.type === queuedEmailType ? cause : `its email for ${cause}`}`;
}

/** Matches a day-of-month field of a cron expression that allows every day. */
const anyDay = /^(\*|1-31)(\/1)?$/;
/** Matches a weekday field of a cron expression that allows every day. */
const anyWeekday = /^(\*|(0|sun)-(6|7|sat)|(1|mon)-7)(\/1)?$/i;

/**
 * Spells out a cron expression that restricts both the day and the weekday, because many read that as "and". An example
 * is `on days 1-7 of the month or on MON`. Returns undefined for other expressions.
 */
export function eitherDayText(expression: string): string | undefined {
  const [day, , weekday] = expression.split(' ').slice(-3);
  if (day === undefined || weekday === undefined || anyDay.test(day) || anyWeekday.test(weekday)) return undefined;
  return `on ${/^\d+$/.test(day) ? 'day' : 'days'} ${day} of the month or on ${/\d/.test(weekday) ? 'weekday ' : ''}${weekday}`;
}

/** Formats a schedule, such as `daily at 06:00 UTC`. Only the simplest cron expressions are put into words. */
export function scheduleText({ expression, timeZone }: ScheduleView): string {
  const [, minute, hour] = /^(?:0+ )?(\d\d?) (\d\d?) \* \* \*$/.exec(expression) ?? [];
  if (minute === undefined || hour === undefined) {
    return [`cron ${expression} (${timeZone})`, eitherDayText(expression) ?? []].flat().join(', ');
  }
  return `daily at ${hour.padStart(2, '0')}:${minute.padStart(2, '0')} ${timeZone}`;
}

/** Describes what starts a handler apart from its events: the senders of the inbox, and its schedule. */
export const otherTriggerTexts = ({ senders, schedule }: HandlerView): string[] => [
  ...senders.map((sender) => `messages from ${sender}`),
  ...(schedule ? [scheduleText(schedule)] : []),
];

/** Formats a rate limit, such as `5/s` or `10/min`. */
export function rateText(perSecond: number): string {
  const ratePer = (unit: string, seconds: number): string => `${Number((perSecond * seconds).toFixed(2))}/${unit}`;
  if (perSecond >= 1) return ratePer('s', 1);
  return perSecond * 60 >= 1 ? ratePer('min', 60) : ratePer('h', 3_600);
}

/** Formats the duration of a setting, such as `90 min`. Unlike a measured time, a setting is never rounded. */
export function settingText(ms: number): string {
  const units = { d: dayMs, h: hourMs, min: minuteMs, s: secondMs };
  const [name, size] = Object.entries(units).find(([, unitMs]) => ms >= unitMs && ms % unitMs === 0) ?? ['ms', 1];
  return `${ms / size} ${name}`;
}

/** Describes each option that decides when a handler runs, such as `in order` or `after 5 min`. */
export function timingTexts({ settings }: HandlerView): string[] {
  const { delay, notBefore, orderingKey, latestOnly, priority, perSecond, globalConcurrency } = settings;
  return [
    delay && `after ${settingText(delay)}`,
    notBefore && 'at a time from the event',
    orderingKey && 'in order',
    latestOnly && 'latest only',
    settings.dedupeUntil === 'ended' && 'one pending per key',
    priority && 'by priority',
    perSecond && `at most ${rateText(perSecond)}`,
    settings.perSecondPerTenant && `at most ${rateText(settings.perSecondPerTenant)} per tenant`,
    globalConcurrency && `at most ${globalConcurrency} at once`,
  ].filter((text) => typeof text === 'string');
}

/** Sums up a handler's last hour, such as `8 runs` or `2 of 8 runs failed`. Returns undefined if it has not run. */
export function lastHourText({ lastHour }: HandlerView): string | undefined {
  const failed = lastHour.reduce((sum, step) => sum + step.failed, 0);
  const runs = lastHour.reduce((sum, step) => sum + step.succeeded, failed);
  if (runs === 0) return undefined;
  const all = `${runs.toLocaleString('en-GB')} ${runs === 1 ? 'run' : 'runs'}`;
  return failed > 0 ? `${failed.toLocaleString('en-GB')} of ${all} failed` : all;
}
