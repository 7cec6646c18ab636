import { formatForError, trimAndUnquote } from '../../../../options/src';
import { Schedule } from './schedule';
import { TimeZone } from './time-zone';

/** Throws the error for a problem with a schedule, and names the decorator, option or field that has it. */
export type Refuse = (problem: string) => never;

/** The example of a cron expression that error messages end with. */
export const cronExample = "Write, for example, '0 6 * * *' for 06:00 each day";

/** The example of a time zone that error messages end with. */
export const zoneExample = "Write, for example, { timeZone: 'Europe/Berlin' }";

/** Patterns for the syntax of other schedulers, each with advice for the error message. The first match counts. */
const foreignSyntaxAdvice: readonly (readonly [RegExp, string])[] = [
  [/^(CRON_)?TZ=/i, "Pass the time zone as an option: { timeZone: 'Europe/Berlin' }"],
  [/^["'`].*["'`]$/, 'Remove the quotes inside the text'],
  [/^(@?every\b|rate\(|\d+ ?[a-z]+$)/i, "Write an interval as a step, such as '*/5 * * * *' for every five minutes"],
  [/^@/, 'Use @yearly, @monthly, @weekly, @weekdays, @weekends, @daily, @hourly, @minutely or @secondly'],
  [
    /\b\d*(L|W|LW)\b|\w#\d/i,
    'L, W and # are not supported. Run on all days that may fit, and check `at` in the handler',
  ],
  [
    /\?|^cron\(/i,
    'For Quartz, Spring or AWS, write * instead of ?, leave out the year, and name weekdays, as in MON-FRI',
  ],
  [/\bH\b/, "Write a number instead of Jenkins's H"],
  [/day\b/i, 'Write weekdays with three letters, as in MON-FRI'],
  [/-sun\b/i, 'At the end of a range, write Sunday as 7'],
  [/^(\S+\s+){3,4}0\b\S*\s+\S+$/, 'Months count from 1 to 12'],
];

/** The advice for an invalid cron expression that matches no other scheduler's syntax. */
const cronFieldsAdvice = `The fields are minute, hour, day, month and weekday, with optional seconds first. ${cronExample}`;

/** Validates a cron expression, and returns its schedule in a time zone. */
export function parseSchedule(expression: string, zone: TimeZone, refuse: Refuse): Schedule {
  const text = trimAndUnquote(expression).replaceAll(/\s+/g, ' ');
  const lead = `the cron expression ${formatForError(expression)}`;
  let schedule: Schedule;
  try {
    schedule = new Schedule(text, zone);
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    // An error with a code means that the package `cron` could not be loaded.
    if (code !== undefined) throw error;
    if (message.includes('No execution date')) return refuse(`${lead} never matches. Check its day and its month`);
    const advice = foreignSyntaxAdvice.find(([pattern]) => pattern.test(text))?.[1];
    if (!advice && message.includes('invalid range')) {
      return refuse(`${lead} has a range that runs backwards. Split it, as in 22-23,0-2`);
    }
    return refuse(advice ? `${lead} is invalid. ${advice}` : `${lead} is invalid: ${message}. ${cronFieldsAdvice}`);
  }
  checkSteps(text, (problem) => refuse(`${lead} ${problem}`));
  return schedule;
}

/**
 * The number of values in each field of a cron expression, from the last field to the first, because the seconds are
 * optional.
 */
const fieldSizes = Object.entries({ weekdays: 7, months: 12, days: 31, hours: 24, minutes: 60, seconds: 60 });

/**
 * Rejects a cron expression with a step that is larger than its field. `cron` accepts a step of 90 minutes, and then
 * ticks every hour.
 *
 * @param text a valid expression
 */
function checkSteps(text: string, refuse: Refuse): void {
  const fieldsFromLast = text.split(' ').toReversed();
  for (const [index, [unit, size]] of fieldSizes.entries()) {
    const step = fieldsFromLast[index]?.match(/(?<=\/)\d+/g)?.find((digits) => Number(digits) > size);
    if (step === undefined) continue;
    refuse(
      `has a step of ${step} ${unit}, but that field starts again after ${size}. Put the step in a larger field, as in ` +
        "'0 */2 * * *' for every two hours, or run more often and check `at` in the handler",
    );
  }
}

/** Validates the name of a time zone. */
export function parseZone(timeZone: unknown, refuse: Refuse): TimeZone {
  const name = trimAndUnquote(String(timeZone));
  // Node reads BST as Bangladesh, ART (Argentina) as Egypt, and EST as a zone without summer time.
  if (/^([a-z]ST|ACT|ART|ECT)$/i.test(name)) {
    refuse(`the time zone ${formatForError(timeZone)} is ambiguous. ${zoneExample}`);
  }
  try {
    return TimeZone.named(name);
  } catch {
    return refuse(`the time zone ${formatForError(timeZone)} is unknown. ${zoneExample}`);
  }
}
