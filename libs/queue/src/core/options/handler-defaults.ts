import { count, flag, like, type Rule } from '../../../../options/src';
import type { AroundHandler, RequestOfHandler } from './around-handler';
import { type ChannelSettings, requireBoundsInOrder, settingsOfChannel } from './channel-settings';
import { type OverridesByName, overridesByName } from './handler-overrides';

/** The rule for `handlers.around`, the function that wraps each attempt. */
const aroundRule = like<AroundHandler>(
  (value) => typeof value === 'function',
  'must be a function',
  'Write, for example, around: (attempt, run) => cls.run(run)',
);
/** The rule for `handlers.request`, the function that supplies the fields of `REQUEST`. */
const requestRule = like<RequestOfHandler>(
  (value) => typeof value === 'function',
  'must be a function',
  'Write, for example, request: ({ payload }) => ({ user: { id: payload.userId } })',
);
const { sendTimeout, maxAttempts, retry, maxAge } = settingsOfChannel;
/** The rules for the fields of the module's option `handlers`. */
const handlersOptionRules = {
  sendTimeout,
  maxAttempts,
  retry,
  maxAge,
  concurrency: count(1, 10_000),
  around: aroundRule,
  request: requestRule,
  subscribe: flag,
  structuredErrors: flag,
  byName: overridesByName,
  schedules: flag,
};

/** The module's option `handlers`: defaults and overrides for all handlers. */
type HandlersOption = Pick<ChannelSettings, 'sendTimeout' | 'maxAttempts' | 'retry' | 'maxAge' | 'concurrency'> & {
  /** Wraps each attempt of every handler, also of email handlers, before its transaction begins. */
  readonly around?: AroundHandler | undefined;
  /**
   * Returns fields of `REQUEST`, such as `user` and `headers`, for each attempt of a request-scoped handler. It gets
   * what `around` gets.
   */
  readonly request?: RequestOfHandler | undefined;
  /**
   * Whether this application's handlers also get the events that applications without their code record. With true,
   * they get them at once from their first start, and with false never. By default, a handler subscribes once it misses
   * such an event, in production 15 minutes after its first start, and then gets all that it has missed.
   */
  readonly subscribe?: boolean | undefined;
  /**
   * Logs what a handler throws as an object with fields such as `err` and `handler`, instead of a string. Default:
   * false.
   */
  readonly structuredErrors?: boolean | undefined;
  /**
   * Overrides the options of `@DeliveryHandler`, by the handler's name: `{ video: { concurrency: 2 } }`. The entry
   * `'*'` applies to the handlers that have none. With `concurrency: 0`, this process records for a handler but never
   * runs it.
   */
  readonly byName?: OverridesByName | undefined;
  /**
   * Whether this process records the ticks of scheduled handlers. With false, it still runs them, as after _Run now_.
   * Default: true.
   */
  readonly schedules?: boolean | undefined;
};

/** Checks the option `handlers`, and keeps it as given: what it leaves out comes from the module's options. */
export const handlerDefaults: Rule<HandlersOption, HandlersOption> = {
  read(value, at) {
    const read = at.read(handlersOptionRules, value);
    requireBoundsInOrder(at, value as HandlersOption, read);
    const { subscribe, structuredErrors, byName, schedules } = read;
    return { ...(value as HandlersOption), subscribe, structuredErrors, byName, schedules };
  },
};
