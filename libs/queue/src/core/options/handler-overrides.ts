import { count, duration, flag, type Given, like, numberLike, object, type Rule } from '../../../../options/src';
import { requireBoundsInOrder, settingsOfChannel } from './channel-settings';

/** The rule for a number of attempts per second. */
const rateRule = numberLike(
  (value) => value >= 0.0001 && value <= 10_000,
  'must be a number from 0.0001 to 10000',
  'Write, for example, 5, or 10 / 60 for ten a minute',
);

/**
 * The rules for the limits that both `@DeliveryHandler` and `handlers.byName` take, apart from those that channels have
 * too.
 */
export const handlerLimits = {
  perSecond: rateRule,
  perSecondPerTenant: rateRule,
  globalConcurrency: numberLike(
    (value) => Number.isInteger(value) && value >= 1 && value <= 100,
    'must be a whole number from 1 to 100',
    'Leave it out for no limit. For more than 100, set concurrency, which applies to each process. To stop a handler, pause it',
  ),
  lateAfter: duration('1s', '3650d'),
};

/** What an entry of `handlers.byName` overrides in `scheduled(…)`. `undefined` overrides nothing. */
interface ScheduleOverrides {
  /** The cron expression. */
  readonly cron?: string | undefined;
  readonly timeZone?: string | undefined;
  /** With true, or text such as `'true'`, this process records no ticks. */
  readonly disabled?: boolean | string | undefined;
}

const isText = (value: unknown): boolean => typeof value === 'string';

/** The rules for the fields of `schedule`. Their texts are parsed later, together with those of the decorator. */
const scheduleShape = {
  cron: like<string>(isText, 'must be a cron expression', "Write, for example, '0 6 * * *'"),
  timeZone: like<string>(isText, 'must be the name of a time zone', "Write, for example, 'Europe/Berlin'"),
  disabled: flag,
};

const scheduleRule: Rule<ScheduleOverrides, ScheduleOverrides> = {
  read: (value, at) => at.read(scheduleShape, object("Write, for example, { cron: '0 6 * * *' }").read(value, at)),
};

const { sendTimeout, maxAttempts, retry, maxAge } = settingsOfChannel;
/** The rules for the fields of one entry of `handlers.byName`. */
const shape = {
  /**
   * Maximum number of the handler's attempts that this process runs at once. With 0, it records for the handler but
   * never runs it.
   */
  concurrency: count(0, 10_000),
  sendTimeout,
  maxAttempts,
  retry,
  maxAge,
  ...handlerLimits,
  /** Overrides the arguments of the handler's `scheduled(…)`, also those of an email handler. */
  schedule: scheduleRule,
};

/** What an entry of `handlers.byName` overrides in `@DeliveryHandler`. `undefined` overrides nothing. */
export type HandlerOverrides = { readonly [Name in keyof typeof shape]?: Given<typeof shape>[Name] | undefined };

/** The option `handlers.byName`: overrides for the options of handlers, by handler name. */
export type OverridesByName = Readonly<Record<string, HandlerOverrides | undefined>>;

/** The key in `handlers.byName` of the entry for all handlers that have no entry by name. */
export const otherHandlers = '*';

/** Checks that `handlers.byName` is an object, before its entries are read. */
const byNameObjectRule = object<OverridesByName>('Write, for example, byName: { video: { concurrency: 2 } }');

/** Checks `handlers.byName`. An entry keeps only what it overrides, with texts read as numbers. */
export const overridesByName: Rule<OverridesByName, OverridesByName> = {
  read(value, at) {
    const checked = Object.entries(byNameObjectRule.read(value, at)).map(([name, entry]) => {
      if (entry === undefined) return [name, undefined];
      const read = at.at(name).read(shape, entry);
      requireBoundsInOrder(at.at(name), entry, read);
      if (name === otherHandlers && read.schedule) {
        const advice = 'To switch all schedules off, set handlers: { schedules: false }';
        at.at(`${name}.schedule`).refuse(entry.schedule, "needs a handler's name instead of *", advice);
      }
      // A bound of `retry` that the entry leaves out comes from the decorator, not from the defaults.
      const hasRetry = Object.values(entry.retry ?? {}).some((bound) => bound !== undefined);
      const given = Object.entries(read).filter(([option]) => Reflect.get(entry, option) !== undefined);
      return [name, { ...Object.fromEntries(given), retry: hasRetry ? entry.retry : undefined }];
    });
    return Object.fromEntries(checked) as OverridesByName;
  },
};
