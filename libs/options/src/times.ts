// `new Date(text)` can't be used: it turns February 31 into March 3, guesses the order of day and month, and uses the
// server's zone.
import { dayMs, minuteMs, secondMs } from '../../utils/src';
import { cleanPasted } from './values';

/** The valid time that error messages show as an example. */
const exampleTime = '2026-03-01T08:30:00Z';
const monthNames = 'january february march april may june july august september october november december'.split(' ');

/** The pattern of a clock time such as `8:30`, `08:30:15.250` or `8:30 pm`. */
const clockPattern = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?: ?(?<half>[ap])m)?`;
/** The pattern of the optional clock time and zone after a date. */
const timeOfDayPattern = String.raw`(?:(?:t|,? | at )${clockPattern}(?<zone>.*))?`;
/** The pattern of the optional weekday before a date. */
const weekdayPattern = '(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?';

/** The accepted formats of a date with a time. They match text in lower case. */
const dateFormats = [
  // ISO 8601, PostgreSQL, and the output of the commands
  String.raw`(?<year>\d{4})[-/](?<month>\d\d?)[-/](?<day>\d\d?)${timeOfDayPattern}`,
  // HTTP, email, and the pages
  String.raw`${weekdayPattern}(?<day>\d\d?) (?<month>[a-z]{3,9}),? (?<year>\d{4})${timeOfDayPattern}`,
  // JavaScript, and American English
  String.raw`${weekdayPattern}(?<month>[a-z]{3,9}) (?<day>\d\d?),? (?<year>\d{4})${timeOfDayPattern}`,
  // The command `date`
  String.raw`${weekdayPattern}(?<month>[a-z]{3}) (?<day>\d\d?) ${clockPattern}(?<zone> \S+) (?<year>\d{4})`,
].map((format) => new RegExp(`^${format}$`));

/**
 * Parses a date with an optional time. A day without a time means its start, in UTC unless there is a zone.
 *
 * @param zone the IANA zone of times that name none. Without it, such times are refused
 * @param refuse gets the rule that the text breaks
 */
export function parseTime(input: string, zone: string | undefined, refuse: (rule: string) => never): Date {
  const text = cleanPasted(input)
    .toLowerCase()
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[\u2010-\u2015\u2212]/g, '-')
    // In a query string, an unescaped plus sign arrives as a space.
    .replace(/(\dt[\d:.]+) (\d\d:?\d\d)$/, '$1+$2');
  const parts = dateFormats.map((format) => format.exec(text)?.groups).find(Boolean);
  if (!parts) {
    const isYearLast = /^\d\d?[./-]\d\d?[./-]\d{2,4}\b/.test(text);
    return refuse(
      isYearLast
        ? 'must begin with the year, such as 2026-03-01, because the order of day and month is ambiguous'
        : `must be a time such as ${exampleTime}, or a day such as 2026-03-01`,
    );
  }
  const wallClockMs = parseDateMs(parts, refuse) + parseTimeOfDayMs(parts, refuse);
  if (parts.zone) return new Date(wallClockMs - parseOffsetMs(parts.zone, refuse));
  if (zone === undefined) {
    return parts.hour === undefined
      ? new Date(wallClockMs)
      : refuse(`must have a time zone, such as Z or +01:00: ${exampleTime}`);
  }
  // The offset may differ between the two instants on the day when the clocks change.
  return new Date(wallClockMs - zoneOffsetMs(wallClockMs - zoneOffsetMs(wallClockMs, zone), zone));
}

/** The named groups of a matched date format, such as `year`, `hour` and `zone`. */
type DateParts = Readonly<Record<string, string | undefined>>;

/** Checks that the matched date exists, and returns its midnight in UTC, in ms since 1970. */
function parseDateMs(parts: DateParts, refuse: (rule: string) => never): number {
  const year = Number(parts.year);
  const day = Number(parts.day);
  const month = Number(parts.month) || monthNames.findIndex((name) => name.startsWith(parts.month!)) + 1;
  if (year < 1000) refuse('must have the whole year, such as 2026');
  if (month < 1 || month > 12) refuse('must have a month from 1 to 12, written after the year, such as 2026-03-01');
  const days = new Date(Date.UTC(year, month, 0)).getUTCDate();
  if (day < 1 || day > days) refuse(`must be a day that exists: that month has ${days} days`);
  return Date.UTC(year, month - 1, day);
}

/** Checks the matched clock time, and returns it in ms since midnight. */
function parseTimeOfDayMs(parts: DateParts, refuse: (rule: string) => never): number {
  const { hour = '0', minute = '0', second = '0', fraction = '', half } = parts;
  const halfDayHours = half === 'p' ? 12 : 0;
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + halfDayHours;
  const seconds = (hours * 60 + Number(minute)) * 60 + Number(second);
  const ms = seconds * secondMs + Number(fraction.padEnd(3, '0').slice(0, 3));
  const exists = ms <= dayMs && Number(minute) < 60 && Number(second) < 60 && !(half && Number(hour) > 12);
  return exists ? ms : refuse('must have a time of day from 00:00 to 24:00');
}

/**
 * Parses the zone after a time, and returns its offset from UTC in ms, positive east of Greenwich. Abbreviations are
 * refused, because `CST` and `IST` each name several zones.
 */
function parseOffsetMs(text: string, refuse: (rule: string) => never): number {
  const zone = text.replace(/ \([^()]*\)$/, '').trim();
  if (/^(z|utc|gmt)$/.test(zone)) return 0;
  const [, sign, hours, minutes = '0'] =
    /^(?:utc|gmt)? ?([+-])(\d\d?)(?::?([0-5]\d))?(?: [a-z]{3,5})?$/.exec(zone) ?? [];
  if (sign === undefined || Number(hours) > 23) {
    refuse('must end with Z, UTC or an offset such as +01:00 as its time zone');
  }
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * minuteMs;
}

/** Returns the offset from UTC, in ms, that an IANA time zone has at an instant. */
function zoneOffsetMs(at: number, timeZone: string): number {
  const parts = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }).formatToParts(at);
  const name = parts.find(({ type }) => type === 'timeZoneName')!.value;
  const [, sign, hours = '0', minutes = '0'] = /([+-])(\d\d):(\d\d)/.exec(name) ?? [];
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * minuteMs;
}
