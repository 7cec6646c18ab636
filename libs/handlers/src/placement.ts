import { types } from 'node:util';
import { InvalidDraftError, priorities } from '../../queue/src';
import type { Handler } from './find-handlers';

/** The keys, tenant, priority and start time that a handler's functions have returned for one payload. */
export interface Placement {
  /** The key that `latestOnly` or `orderingKey` has returned. */
  readonly key?: string | undefined;
  readonly dedupeKey?: string | undefined;
  readonly tenant?: string | undefined;
  readonly priority?: number | undefined;
  readonly notBefore?: Date | undefined;
}

/** The most characters in the name of a handler's tenant. Together with the handler's name, it must fit the column. */
export const maxTenantLength = 150;

/** Throws an `InvalidDraftError` that names the rule which a function's result has broken. */
type Refuse = (rule: string) => never;

/**
 * Calls one of a handler's option functions with the payload, and validates the result. It returns undefined if the
 * handler doesn't have that function, or if the function returns nothing.
 *
 * @throws InvalidDraftError
 */
type OptionCaller<T> = (handler: Handler, payload: () => unknown) => T | undefined;

/** Creates the function that calls a handler's `option`, such as `tenant`, and validates the result with `check`. */
const optionCaller =
  <T>(
    option: 'latestOnly' | 'dedupeKey' | 'tenant' | 'priority' | 'notBefore',
    check: (value: unknown, refuse: Refuse) => T,
  ): OptionCaller<T> =>
  (handler, payload) => {
    const invalid = (rule: string): Error => new InvalidDraftError(option, rule, `Handler "${handler.name}"`);
    let value: unknown;
    try {
      value = handler[option]?.(payload());
    } catch (cause) {
      // The cause's message is left out, because it may quote the payload.
      throw Object.assign(invalid(`threw ${types.isNativeError(cause) ? cause.name : typeof cause}`), { cause });
    }
    if (value === undefined || value === null) return undefined;
    // An unhandled rejection would end the process.
    if (types.isPromise(value)) value.catch(() => undefined);
    return check(value, (rule) => {
      throw invalid(rule);
    });
  };

/**
 * Calls a handler's `orderingKey`. Unlike with the other options, any text or number is accepted, and an error of the
 * function is passed on unchanged. Applications rely on both.
 */
const orderingKey: OptionCaller<string> = (handler, payload) => {
  const key = handler.orderingKey?.(payload());
  if (key === undefined || key === null) return undefined;
  if (typeof key === 'string' || typeof key === 'number') return String(key);
  throw new InvalidDraftError(
    'orderingKey',
    `must return text or a number; got ${typeof key}`,
    `Handler "${handler.name}"`,
  );
};

/** The functions that call a handler's `orderingKey`, `tenant` and similar options, and validate their results. */
export const callOption = {
  orderingKey,
  latestOnly: optionCaller('latestOnly', toStorableText),
  dedupeKey: optionCaller('dedupeKey', toStorableText),
  tenant: optionCaller('tenant', (value, refuse) => {
    const text = toStorableText(value, refuse);
    return text.length <= maxTenantLength
      ? text
      : refuse(`must return at most ${maxTenantLength} characters; got ${text.length}`);
  }),
  priority: optionCaller('priority', (value, refuse) => {
    const { first, last } = priorities;
    if (typeof value === 'number' && Number.isInteger(value) && value >= first && value <= last) return value;
    const got = typeof value === 'number' ? value : describeType(value);
    return refuse(
      `must return a whole number from ${first} (first) to ${last}, or null for ${priorities.usual}; got ${got}`,
    );
  }),
  notBefore: optionCaller('notBefore', (value, refuse) => {
    if (!types.isDate(value)) {
      return refuse(`must return a Date, such as new Date(event.startsAt); got ${describeType(value)}`);
    }
    if (Number.isNaN(value.getTime())) return refuse('must return a valid Date; got Invalid Date');
    const year = value.getUTCFullYear();
    return year < 10_000 ? new Date(value) : refuse(`must return a Date before the year 10000; got one in ${year}`);
  }),
};

/**
 * Validates the key or tenant that a handler's function has returned, and converts it to text that PostgreSQL can
 * store.
 */
function toStorableText(value: unknown, refuse: Refuse): string {
  if (typeof value === 'number') {
    return Number.isFinite(value) ? String(value) : refuse(`must return a finite number; got ${value}`);
  }
  if (typeof value !== 'string') return refuse(`must return text or a number; got ${describeType(value)}`);
  if (value === '') return refuse('must not return empty text; null stands for none');
  const isStorable = !value.includes('\0') && !/\p{Surrogate}/u.test(value);
  return isStorable ? value : refuse('must return text without U+0000 or half of a surrogate pair');
}

/** Names the type of an invalid result for an error message. */
const describeType = (value: unknown): string => (types.isPromise(value) ? 'a promise' : typeof value);
