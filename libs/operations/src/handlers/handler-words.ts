import { reactedTo } from '../../../queue/src';
import type { ScheduleView } from '../schedule/schedule';
import type { HandlerView } from './handler';

/** The type itself, or for `gaveUp` a text such as `export giving up on export_asked`. */
export function eventText(type: string): string {
  const failure = reactedTo(type);
  return failure ? `${failure.handler} giving up on ${failure.type}` : type;
}

/** A day or a weekday field that matches every day. */
const [anyDay, anyWeekday] = [/^(\*|1-31)(\/1)?$/, /^(\*|(0|sun)-(6|7|sat)|(1|mon)-7)(\/1)?$/i];

/** Such as `on days 1-7 of the month or on MON`, if an expression restricts both. Many read that as "and". */
export function eitherDayText(expression: string): string | undefined {
  const [day, , weekday] = expression.split(' ').slice(-3);
  if (weekday === undefined || anyDay.test(day!) || anyWeekday.test(weekday)) return undefined;
  return `on ${/^\d+$/.test(day!) ? 'day' : 'days'} ${day} of the month or on ${/\d/.test(weekday) ? 'weekday ' : ''}${weekday}`;
}

/** Such as `daily at 06:00 UTC`. Only the simplest expressions are put into words. */
export function scheduleText({ expression, timeZone }: ScheduleView): string {
  const [, minute, hour] = /^(?:0+ )?(\d\d?) (\d\d?) \* \* \*$/.exec(expression) ?? [];
  if (minute === undefined) {
    return [`cron ${expression} (${timeZone})`, eitherDayText(expression) ?? []].flat().join(', ');
  }
  return `daily at ${hour!.padStart(2, '0')}:${minute.padStart(2, '0')} ${timeZone}`;
}

/** What starts a handler, apart from its events. */
export const otherSourcesOf = ({ senders, schedule }: HandlerView): string[] => [
  ...senders.map((sender) => `messages from ${sender}`),
  ...(schedule ? [scheduleText(schedule)] : []),
];

/** Such as `5/s` or `10/min`. */
export function rateText(perSecond: number): string {
  const [seconds, unit] = perSecond >= 1 ? [1, 's'] : perSecond * 60 >= 1 ? [60, 'min'] : [3_600, 'h'];
  return `${Number((perSecond * seconds).toFixed(2))}/${unit}`;
}

/** A duration such as `90 min`. Unlike a measured time, a setting is never rounded. */
export function settingText(ms: number): string {
  const units = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000 };
  const [name, size] = Object.entries(units).find(([, each]) => ms >= each && ms % each === 0) ?? ['ms', 1];
  return `${ms / size} ${name}`;
}

/** The options that decide when a handler runs. */
export function timingWords({ settings }: HandlerView): string[] {
  const { delay, notBefore, orderingKey, latestOnly, priority, perSecond, globalConcurrency } = settings;
  return [
    delay && `after ${settingText(delay)}`,
    notBefore && 'at a time from the event',
    orderingKey && 'in order',
    latestOnly && 'latest only',
    priority && 'by priority',
    perSecond && `at most ${rateText(perSecond)}`,
    globalConcurrency && `at most ${globalConcurrency} at once`,
  ].filter((each) => typeof each === 'string');
}

/** Such as `8 runs` or `2 of 8 runs failed`. Undefined without runs. */
export function lastHourText({ lastHour }: HandlerView): string | undefined {
  const failed = lastHour.reduce((sum, step) => sum + step.failed, 0);
  const runs = lastHour.reduce((sum, step) => sum + step.succeeded, failed);
  if (runs === 0) return undefined;
  const all = `${runs.toLocaleString('en-GB')} ${runs === 1 ? 'run' : 'runs'}`;
  return failed > 0 ? `${failed.toLocaleString('en-GB')} of ${all} failed` : all;
}
