import { parseBoolean, isObject, recognizeAcrossCopies, formatForError } from '../../options/src';
import {
  adviceForJobOption,
  cronExample,
  parseSchedule,
  parseZone,
  type Refuse,
  type Schedule,
  type TimeZone,
  zoneExample,
} from '../../queue/src';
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

/** Validates the option `disabled` of `scheduled`. */
function readDisabled(disabled: unknown, refuse: Refuse): boolean | undefined {
  if (disabled === undefined) return undefined;
  return (
    parseBoolean(disabled) ??
    refuse(`disabled of scheduled(…) must be true or false; got ${formatForError(disabled)}. Set it to one of them`)
  );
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
