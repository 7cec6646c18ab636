// The rules for options that hold a single value.
import { formatForError, hideTexts } from './format-value';
import type { Rule } from './rule';
import {
  parseBoolean,
  matchChoice,
  trimAndUnquote,
  type Duration,
  isObject,
  milliseconds,
  parseNumber,
} from './values';

/** Creates a rule that accepts a value unchanged if it passes a test. */
export const like = <T>(isValid: (value: any) => boolean, rule: string, advice: string): Rule<T, T> => ({
  read: (value, at) => (isValid(value) ? (value as T) : at.refuse(value, rule, advice)),
});

/** Creates a rule that accepts a value if it passes a test, and hides its text in errors because it may be a secret. */
export const secretLike = <T>(isValid: (value: any) => boolean, rule: string, advice: string): Rule<T, T> => ({
  read: (value, at) => (isValid(value) ? (value as T) : at.refuse(hideTexts(value), rule, advice)),
});

/** Creates a rule for a string that matches a pattern. */
export const text = (pattern: RegExp, rule: string, advice: string): Rule<string, string> =>
  like((value) => typeof value === 'string' && pattern.test(value), rule, advice);

/** The rule for a boolean option. It also accepts texts such as `'true'` and `'off'`. */
export const flag: Rule<boolean, boolean> = {
  read: (value, at) => parseBoolean(value) ?? at.refuse(value, 'must be true or false', 'Set it to one of them'),
};

/** Creates a rule for a number that passes a test. It also accepts the number as text. */
export const numberLike = (
  isValid: (value: number) => boolean,
  rule: string,
  advice: string,
): Rule<number, number> => ({
  read(value, at) {
    const number = parseNumber(value);
    if (number !== undefined && isValid(number)) return number;
    const isUnreadable = number === undefined && typeof value === 'string';
    return at.refuse(value, rule, isUnreadable ? 'Write it in digits, without a unit or separators' : advice);
  },
});

/** Creates a rule for a whole number from `min` to `max`. */
export const count = (min: number, max: number): Rule<number, number> =>
  numberLike(
    (value) => Number.isInteger(value) && value >= min && value <= max,
    `must be a whole number from ${min} to ${max}`,
    'Choose one in that range',
  );

/** Creates a rule for one of a fixed set of strings, in any letter case. */
export const oneOf = <const T extends string>(...known: readonly T[]): Rule<T, T> => ({
  read: (value, at) =>
    known.find((choice) => isSpelling(value, choice)) ??
    at.refuse(value, `must be one of ${known.map(formatForError).join(', ')}`, 'Choose one of them'),
});

/** Whether a value is the literal, or a text that means it, such as `'off'` for `false`. */
export function isSpelling(value: unknown, literal: unknown): boolean {
  if (typeof value !== 'string') return value === literal;
  if (typeof literal === 'boolean') return parseBoolean(value) === literal;
  return matchChoice(value, [String(literal)]) !== undefined;
}

/** Creates a rule for a duration from `min` to `max`, which it converts to whole milliseconds. */
export const duration = (min: Duration, max: Duration): Rule<Duration, number> => {
  const minMs = milliseconds(min)!;
  const maxMs = milliseconds(max)!;
  return {
    read(value, at) {
      const ms = milliseconds(value);
      if (ms !== undefined && ms >= minMs && ms <= maxMs) return Math.round(ms);
      const advice =
        ms === undefined && typeof value === 'string' && /\d,\d/.test(value)
          ? 'Write it without a comma'
          : "Write milliseconds or a string such as '10s', '5m', '1h' or '7d'";
      return at.refuse(value, `must be a duration from ${minMs} ms to ${maxMs} ms`, advice);
    },
  };
};

/** Creates a rule for a list of names. It also accepts one text with commas, as in an environment variable. */
export const names = (rule: string, advice: string): Rule<readonly string[], readonly string[]> => ({
  read(value, at) {
    const given = trimAndUnquote(value);
    // An empty text is more likely a missing variable than an empty list.
    const isText = typeof given === 'string' && /^[\w.:-]+(\s*,\s*[\w.:-]+)*$/.test(given);
    const list: unknown = isText ? given.split(/\s*,\s*/) : value;
    const isValid = Array.isArray(list) && list.every((name) => typeof name === 'string');
    return isValid ? list : at.refuse(value, rule, advice);
  },
});

/** Creates a rule for an instance of a class. Errors show nothing of the value. */
export const instanceOf = <T>(type: (abstract new (...args: never[]) => T) & { readonly name: string }): Rule<T, T> =>
  secretLike((value) => value instanceof type, `must be a ${type.name}`, `Write new ${type.name}(…)`);

/** Creates a rule for an object that is passed on unchanged. */
export const object = <T extends object>(advice: string): Rule<T, T> => ({
  read(value, at) {
    at.refuseMap(value);
    return secretLike<T>(isObject, 'must be an object', advice).read(value, at);
  },
});
