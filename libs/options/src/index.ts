import { Logger } from '@nestjs/common';
import { closest } from 'fastest-levenshtein';
import { types } from 'node:util';
import { excerpt } from './excerpt';
import { booleanIn, choiceIn, cleaned, type Duration, milliseconds, numberIn } from './values';

export { recognizeAcrossCopies, warnOfOtherCopy } from './copies';
export { excerpt } from './excerpt';
export { healthResult, isOurHealthDetail } from './health-result';
export { keepNames } from './keep-names';
export { type FieldKinds, type FieldOptions, type Fields, InputReader, isTracking } from './input-reader';
export { continueWithout, installAdvice } from './optional-packages';
export { undiciProblem, warnOfOutdatedPeers } from './versions';
export { printable } from './printable';
export {
  booleanIn,
  choiceIn,
  cleaned,
  didYouMean,
  type Duration,
  milliseconds,
  numberIn,
  pasted,
  serverUrlIn,
  similarTo,
  uuidIn,
  visible,
} from './values';

// Options are declared once, as an object of rules with comments. Types, defaults, checks and the options tables of the
// docs are derived from it.
//
// An object that spreads another file's options needs a type of the form `typeof theirs & typeof own`: without it, the
// comments of the spread options are missing in the published types.
//
// A schema library would only replace the walk over the objects: the rules, the advice in the errors and the protection
// of secrets would still be written here. For the same checks, the modules have their own `forRootAsync`: that of
// Nest's `ConfigurableModuleBuilder` accepts unknown options.

/** Checks and converts one option. `G` is the type that users write, `V` the type that the code gets. */
export interface Rule<G = any, V = any> {
  /** @param lower for a group: the values of the options that it leaves out */
  readonly read: (value: unknown, at: OptionPath, lower?: V) => V;
  /** The default, as users would write it. It is checked and converted like a given value. */
  readonly byDefault?: G;
  readonly isRequired?: true;
  /** Only carries the type; never set. */
  readonly given?: G;
}

export type Shape = Readonly<Record<string, Rule>>;

type WithDefault<G, V> = Rule<G, V> & { readonly byDefault: G };
type Required<G, V> = Rule<G, V> & { readonly isRequired: true };
type RequiredNames<S extends Shape> = {
  [K in keyof S]: S[K] extends { readonly isRequired: true } ? K : never;
}[keyof S];
type GivenValues<S extends Shape> = { readonly [K in keyof S]: S[K] extends Rule<infer G> ? G : never };

/** The options as users write them. `Pick` keeps their comments. */
export type Given<S extends Shape> = Partial<Pick<GivenValues<S>, Exclude<keyof S, RequiredNames<S>>>> &
  Pick<GivenValues<S>, RequiredNames<S>>;

/** The options as the code gets them: with defaults, and durations in ms. */
export type Resolved<S extends Shape> = {
  readonly [K in keyof S]:
    | ReturnType<S[K]['read']>
    | (S[K] extends { readonly byDefault: {} } | { readonly isRequired: true } ? never : undefined);
};

const reportedMaps = new WeakSet<object>();

/** The location of an option. Errors contain the option, the rule, the given value and what to do. */
export class OptionPath {
  constructor(
    private readonly subject: string,
    private readonly Failure: new (message: string) => Error,
    private readonly path = '',
  ) {}

  /**
   * Checks `given` and adds defaults. Rejects null, which usually comes from a missing configuration value.
   *
   * @param lower values for options that are not given. Default: their defaults
   * @param others further known options, which are read elsewhere
   */
  read<S extends Shape>(
    shape: S,
    given: unknown,
    lower: Resolved<S> = this.defaultsOf(shape),
    others: readonly string[] = [],
  ): Resolved<S> {
    const here = this.path === '' ? this.subject : `${this.subject}: ${this.path}`;
    if (!isObject(given)) {
      throw new this.Failure(`${here}: options must be an object; got ${shown(withoutText(given))}. Write { … }.`);
    }
    this.warnIfMap(given);
    const known = [...Object.keys(shape), ...others];
    const unknownName = Object.keys(given).find((name) => !known.includes(name));
    if (unknownName !== undefined) {
      const unknown = excerpt(unknownName);
      const longer = known.filter((name) => unknown.length > 4 && name.toLowerCase().includes(unknown.toLowerCase()));
      const nearest = closest(unknown, longer.length > 0 ? longer : known);
      throw new this.Failure(
        `${here}: there is no option "${unknown}"; the nearest is "${nearest}". Known are: ${known.join(', ')}.`,
      );
    }
    const values = Object.entries(shape).map(([name, rule]) => {
      const value: unknown = (given as Record<string, unknown>)[name];
      if (value === null) this.at(name).refuse(value, 'must have a value', 'Give it one, or leave it out');
      const isLeftOut = value === undefined && !rule.isRequired;
      return [name, isLeftOut ? lower[name] : rule.read(value, this.at(name), lower[name])];
    });
    return Object.fromEntries(values) as Resolved<S>;
  }

  /** A `Map` has no own properties, so it reads like an empty object. Earlier releases accepted it, so this is no error. */
  warnIfMap(given: unknown): void {
    if (!types.isMap(given) || given.size === 0 || reportedMaps.has(given)) {
      return;
    }
    reportedMaps.add(given);
    new Logger('Deliveries').warn(
      `${this.subject}: ${this.path || 'the object of options'} is a Map, so its entries are ignored. Pass a plain object, such as Object.fromEntries(map).`,
    );
  }

  /** Rejects options in the result of a factory that Nest must know before. TypeScript doesn't report them. */
  refuseLate(fromFactory: object, names: readonly string[]): void {
    for (const name of names) {
      const value: unknown = (fromFactory as Readonly<Record<string, unknown>> | undefined)?.[name];
      if (value === undefined) continue;
      this.at(name).refuse(value, 'must be known before the factory of forRootAsync runs', 'Put it next to useFactory');
    }
  }

  refuse(value: unknown, rule: string, advice: string): never {
    throw new this.Failure(`${this.subject}: ${this.path} ${rule}; got ${shown(value)}. ${advice}.`);
  }

  /**
   * Rejects a value that may contain a secret.
   *
   * @param problem such as `is empty`
   */
  refuseUnseen(problem: string, advice: string): never {
    throw new this.Failure(`${this.subject}: ${this.path} ${problem}. ${advice}.`);
  }

  /** The location of an option inside this one. */
  at(name: string): OptionPath {
    return new OptionPath(this.subject, this.Failure, this.path === '' ? name : `${this.path}.${name}`);
  }

  private defaultsOf<S extends Shape>(shape: S): Resolved<S> {
    const values = Object.entries(shape).map(([name, { byDefault: value, read }]) => [
      name,
      value === undefined ? undefined : read(value, this.at(name)),
    ]);
    return Object.fromEntries(values) as Resolved<S>;
  }
}

/** The default of each option, as users would write it. Undefined if it depends on other things. */
export const defaultsOf = <S extends Shape>(shape: S): { readonly [K in keyof S]: S[K]['byDefault'] } =>
  Object.fromEntries(Object.entries(shape).map(([name, { byDefault: value }]) => [name, value])) as never;

export const byDefault = <G, V>(value: NoInfer<G>, rule: Rule<G, V>): WithDefault<G, V> => ({
  ...rule,
  byDefault: value,
});

export const required = <G, V>(rule: Rule<G, V>): Required<G, V> => ({ ...rule, isRequired: true });

/** A value that passes a test. */
export const like = <T>(fits: (value: any) => boolean, rule: string, advice: string): Rule<T, T> => ({
  read: (value, at) => (fits(value) ? (value as T) : at.refuse(value, rule, advice)),
});

/** The same for a value that may contain a secret: errors don't show it. */
export const secretLike = <T>(fits: (value: any) => boolean, rule: string, advice: string): Rule<T, T> => ({
  read: (value, at) => (fits(value) ? (value as T) : at.refuse(withoutText(value), rule, advice)),
});

export const text = (pattern: RegExp, rule: string, advice: string): Rule<string, string> =>
  like((value) => typeof value === 'string' && pattern.test(value), rule, advice);

export const flag: Rule<boolean, boolean> = {
  read: (value, at) => booleanIn(value) ?? at.refuse(value, 'must be true or false', 'Set it to one of them'),
};

/** A number, or its text, that passes a test. */
export const numberLike = (fits: (value: number) => boolean, rule: string, advice: string): Rule<number, number> => ({
  read(value, at) {
    const number = numberIn(value);
    if (number !== undefined && fits(number)) return number;
    const isUnreadable = number === undefined && typeof value === 'string';
    return at.refuse(value, rule, isUnreadable ? 'Write it in digits, without a unit or separators' : advice);
  },
});

export const count = (min: number, max: number): Rule<number, number> =>
  numberLike(
    (value) => Number.isInteger(value) && value >= min && value <= max,
    `must be a whole number from ${min} to ${max}`,
    'Choose one in that range',
  );

export const oneOf = <const T extends string>(...known: readonly T[]): Rule<T, T> => ({
  read: (value, at) =>
    known.find((each) => isSpelling(value, each)) ??
    at.refuse(value, `must be one of ${known.map(shown).join(', ')}`, 'Choose one of them'),
});

/** Whether a value is the literal, or a text that means it. */
function isSpelling(value: unknown, literal: unknown): boolean {
  if (typeof value !== 'string') return value === literal;
  if (typeof literal === 'boolean') return booleanIn(value) === literal;
  return choiceIn(value, [String(literal)]) !== undefined;
}

export const duration = (min: Duration, max: Duration): Rule<Duration, number> => {
  const [least, most] = [milliseconds(min)!, milliseconds(max)!];
  return {
    read(value, at) {
      const ms = milliseconds(value);
      if (ms !== undefined && ms >= least && ms <= most) return Math.round(ms);
      const advice =
        ms === undefined && typeof value === 'string' && /\d,\d/.test(value)
          ? 'Write it without a comma'
          : "Write milliseconds or a string such as '10s', '5m', '1h' or '7d'";
      return at.refuse(value, `must be a duration from ${least} ms to ${most} ms`, advice);
    },
  };
};

/** A list of names, or one text with commas between them, as in an environment variable. */
export const names = (rule: string, advice: string): Rule<readonly string[], readonly string[]> => ({
  read(value, at) {
    const given = cleaned(value);
    // An empty text is more likely a missing variable than an empty list.
    const isText = typeof given === 'string' && /^[\w.:-]+(\s*,\s*[\w.:-]+)*$/.test(given);
    const list: unknown = isText ? given.split(/\s*,\s*/) : value;
    const fits = Array.isArray(list) && list.every((name) => typeof name === 'string');
    return fits ? list : at.refuse(value, rule, advice);
  },
});

/** An instance of a class. Errors show nothing of it. */
export const instanceOf = <T>(type: (abstract new (...args: never[]) => T) & { readonly name: string }): Rule<T, T> =>
  secretLike((value) => value instanceof type, `must be a ${type.name}`, `Write new ${type.name}(…)`);

/** An object that is passed on unchanged. */
export const object = <T extends object>(advice: string): Rule<T, T> => ({
  read(value, at) {
    at.warnIfMap(value);
    return secretLike<T>(isObject, 'must be an object', advice).read(value, at);
  },
});

/** Nested options that stay undefined unless they are given. */
export const nested = <S extends Shape>(shape: S): Rule<Given<S>, Resolved<S>> => ({
  read: (value, at, lower) => at.read(shape, value, lower),
});

/** Nested options with their defaults. */
export const group = <S extends Shape>(shape: S): WithDefault<Given<S>, Resolved<S>> => ({
  ...nested(shape),
  byDefault: Object.fromEntries(
    Object.entries(shape).flatMap(([name, { byDefault: value }]) => (value === undefined ? [] : [[name, value]])),
  ) as Given<S>,
});

/** Accepts a literal value, or what the rule accepts. */
export const either = <const T, G, V>(literal: T, { read }: Rule<G, V>): Rule<T | G, T | V> => ({
  read: (value, at) => (isSpelling(value, literal) ? literal : read(value, at)),
});

/** A list of 1 to `most` elements that pass the rule. */
export const listOf = <G, V>({ read }: Rule<G, V>, most: number): Rule<readonly G[], readonly V[]> => ({
  read: (value, at) =>
    Array.isArray(value) && value.length >= 1 && value.length <= most
      ? value.map((each, index) => read(each, at.at(String(index))))
      : at.refuse(value, `must be a list of 1 to ${most} elements`, 'Write […]'),
});

/** The option of libraries that belong to one `DeliveriesModule`. */
export const deliveriesOption = {
  /** Name of the `DeliveriesModule` to use. Default: the unnamed module. */
  deliveries: text(/./, 'must be the name of a DeliveriesModule', 'Leave it out for the one without a name'),
};

export const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const hidden = Symbol('text');

/** For errors about a value that may contain a password: text is replaced by the word "text". */
const withoutText = (value: unknown): unknown =>
  typeof value === 'string' ? hidden : Array.isArray(value) ? value.map(withoutText) : value;

/** Formats a value for an error. Objects and functions are only named, and credentials in URLs are left out. */
export function shown(value: unknown): string {
  if (value === hidden) return 'text';
  if (Array.isArray(value)) return `[${excerpt(value.map(shown).join(', '))}]`;
  if (typeof value === 'string') return JSON.stringify(excerpt(value.replace(/\/\/.*@/s, '//…@')));
  if (typeof value === 'function') return 'a function';
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
export { integerAsText } from './integer-as-text';
