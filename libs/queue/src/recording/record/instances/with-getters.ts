import { types } from 'node:util';
import { InvalidDraftError } from '../../../core/errors';
import { isExcludedGetter } from './class-rules';
import { refuseHiddenFields } from './hidden-fields';
import { getterNamesOf, hasToJson, isClassInstance } from './reflection';
import { type JsonRules, strictJson } from '../strict-json';

/** Ends the check of a getter's value that is certainly too large for an event. */
class TooLargeError extends Error {}

/** The rules by which a getter's value counts as JSON. The limit only bounds the work. */
const getterRules: JsonRules = {
  limit: 1_024 * 1_024,
  refuse: () => {
    throw new TypeError('The value is not JSON.');
  },
  tooLarge: () => {
    throw new TooLargeError();
  },
  mayLeaveOut: true,
  isJsonb: true,
  // The check of the whole payload refuses an instance that hides a field. Here, its getter would be left out.
  replaceInstance: (instance) => instance,
};

/**
 * Returns an event's payload with the values of its class's getters as fields, because handlers get it as JSON. It
 * leaves out getters that have `@Exclude()`, throw or return no JSON, and those of nested objects.
 *
 * @throws InvalidDraftError if the class hides a field
 */
export function withGetters(payload: unknown): unknown {
  if (!isClassInstance(payload) || hasToJson(payload)) return payload;
  const names = getterNamesOf(payload).filter((name) => !isExcludedGetter(payload, name));
  if (names.length === 0) return payload;
  // The check of the whole payload sees only the copy, which has no class.
  refuseHiddenFields(payload, 'event.payload', (path, rule) => {
    throw new InvalidDraftError(path, rule, 'Event');
  });
  return { ...payload, ...Object.fromEntries(names.map((name) => [name, readJson(payload, name)])) };
}

/** Returns a getter's value, or undefined if it has none that is JSON. */
function readJson(payload: object, name: string): unknown {
  let value: unknown;
  try {
    value = Reflect.get(payload, name);
    // An unhandled rejection would end the process.
    if (types.isPromise(value)) value.catch(() => undefined);
    // A getter that shortens a text may cut an emoji in half.
    if (typeof value === 'string') value = value.replaceAll(/\p{Surrogate}/gu, '\ufffd');
    strictJson(value, name, getterRules);
    return value;
  } catch (error) {
    // The check of the whole payload then refuses a value that is too large.
    return error instanceof TooLargeError ? value : undefined;
  }
}
