import { parseBoolean, isObject, recognizeAcrossCopies, formatForError, trimAndUnquote } from '../../options/src';
import { adviceForJobOption, Schedule, TimeZone } from '../../queue/src';
import type { Handled } from './delivery-event';

/** The arguments of {@link scheduled}. They are checked at startup, when an error can name the handler. */
export class Scheduled {
  constructor(
    readonly expression: unknown,
    readonly options: unknown,
  ) {}
}
recognizeAcrossCopies(Scheduled, 'Scheduled');

/**
 * Runs a handler at the times of a cron expression, once among all processes. Pass it to `@DeliveryHandler` or
 * `@EmailHandler` instead of an event. The handler gets the planned time as `at`, in ISO form.
 *
 * @example
 *   scheduled('0 6 * * *', { timeZone: 'Europe/Berlin' });
 *
 * @param expression as for `@Cron()`: five fields, or six with the seconds first
 * @param options.timeZone default: UTC. A host that is not on UTC needs it, if the expression fixes an hour or a day
 * @param options.disabled with true, this process records no ticks. It still runs the handler, as after _Run now_
 */
export function scheduled(
  expression: string,
  options: { readonly timeZone?: string | undefined; readonly disabled?: boolean | undefined } = {},
): Handled<{ at: string }> {
  return new Scheduled(expression, options) as Handled<{ at: string }>;
}

/** Throws the error for a problem with a schedule, and names the decorator or option that has it. */
type Refuse = (problem: string) => never;

/** The example of a cron expression that error messages end with. */
const cronExample = "Write, for example, '0 6 * * *' for 06:00 each day";

/** The example of a time zone that error messages end with. */
const zoneExample = "Write, for example, { timeZone: 'Europe/Berlin' }";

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

/** Options of handlers that a schedule excludes, with the reason and what to do. */
const conflictingOptions = {
  delay: 'the expression says when it runs. Change the expression instead',
  notBefore: 'the expression says when it runs. Change the expression instead',
  latestOnly: 'a tick already replaces one that waits. Remove it',
  batchSize: 'only one tick waits at a time. Remove it',
  tenant: 'a tick belongs to no tenant. Let the handler record an event for each tenant',
  recipient: 'a tick is about no person. Let the handler record an event for each recipient',
};

/**
 * Validates the arguments of `scheduled` and the handler's options that conflict with it, and returns the parsed
 * schedule.
 */
export function readSchedule(
  { expression, options }: Scheduled,
  handlerOptions: object,
  refuse: Refuse,
): { schedule: Schedule; hasTimeZone: boolean; isDisabled: boolean | undefined } {
  for (const [option, reason] of Object.entries(conflictingOptions)) {
    const value: unknown = Reflect.get(handlerOptions, option);
    if (value === undefined || value === null) continue;
    const optionText = typeof value === 'function' ? option : `${option}: ${formatForError(value)}`;
    refuse(`${optionText} cannot be combined with scheduled(…), because ${reason}`);
  }
  if (typeof expression !== 'string') {
    const advice =
      expression === undefined
        ? 'Decorators run before ConfigModule reads .env, so write a default here, and override it with schedule in handlers.byName'
        : cronExample;
    return refuse(`scheduled(…) needs a cron expression; got ${formatForError(expression)}. ${advice}`);
  }
  const schedule = parseSchedule(expression, readZone(options, refuse), refuse);
  const { timeZone, disabled } = options as Record<string, unknown>;
  return { schedule, hasTimeZone: timeZone !== undefined, isDisabled: readDisabled(disabled, refuse) };
}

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

/** Validates the option `disabled` of `scheduled`. */
function readDisabled(disabled: unknown, refuse: Refuse): boolean | undefined {
  if (disabled === undefined) return undefined;
  return (
    parseBoolean(disabled) ??
    refuse(`disabled of scheduled(…) must be true or false; got ${formatForError(disabled)}. Set it to one of them`)
  );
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

/** Validates the options of `scheduled`, and returns their time zone. The default is UTC. */
function readZone(options: unknown, refuse: Refuse): TimeZone {
  if (!isObject(options)) {
    refuse(`the options of scheduled(…) must be an object; got ${formatForError(options)}. ${zoneExample}`);
  }
  const { timeZone = 'UTC', disabled: _disabled, ...others } = options as Record<string, unknown>;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    const instead = unknown === 'name' ? "Put it into the handler's options" : adviceForJobOption(unknown);
    refuse(
      `scheduled(…) has no option ${formatForError(unknown)}, only timeZone and disabled. ${instead ?? zoneExample}`,
    );
  }
  return parseZone(timeZone, refuse);
}

/** Validates the name of a time zone. */
export function parseZone(timeZone: unknown, refuse: Refuse): TimeZone {
  const name = trimAndUnquote(String(timeZone));
  // Node reads BST as Bangladesh, ART (Argentina) as Egypt, and EST as a zone without summer time.
  if (/^([a-z]ST|ACT|ART|ECT)$/i.test(name)) {
    refuse(`the time zone ${formatForError(timeZone)} is ambiguous. ${zoneExample}`);
  }
  try {
    return new TimeZone(name);
  } catch {
    return refuse(`the time zone ${formatForError(timeZone)} is unknown. ${zoneExample}`);
  }
}
