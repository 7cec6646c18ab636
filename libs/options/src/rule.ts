// Each option is declared once, as a rule with a comment. Its type, default, check and row in the docs are derived from
// that declaration.
//
// `null` is an error, because it usually comes from a missing configuration value. An unknown option is an error too,
// and the message names the nearest known one.
import { closest } from 'fastest-levenshtein';
import { types } from 'node:util';
import { excerpt } from './excerpt';
import { formatForError, hideTexts } from './format-value';
import { isObject } from './values';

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
  /**
   * Checks a given value and returns its converted form.
   *
   * @param fallback for nested options: the values of those that the user leaves out
   */
  readonly read: (value: unknown, at: OptionPath, fallback?: V) => V;
  /** The default, as users would write it. It is checked and converted like a given value. */
  readonly byDefault?: G;
  readonly isRequired?: true;
  /** A phantom field that carries the type `G` for inference. It is never set. */
  readonly given?: G;
}

/** The declaration of an object of options: one rule for each option's name. */
export type Shape = Readonly<Record<string, Rule>>;

/** The names of the options that users must set. */
type RequiredNames<S extends Shape> = {
  [K in keyof S]: S[K] extends { readonly isRequired: true } ? K : never;
}[keyof S];

/** Maps each option to the type that users write. */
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

/**
 * The location of an option, such as `session.guards` of a module. It checks the values there, and throws errors that
 * name the option, the rule, the given value and what to do.
 */
export class OptionPath {
  constructor(
    private readonly subject: string,
    private readonly ErrorClass: new (message: string) => Error,
    private readonly path = '',
  ) {}

  /**
   * Checks an object of options and adds defaults. Rejects null, which usually comes from a missing configuration
   * value.
   *
   * @param fallback values for options that are not given. Default: their defaults
   * @param otherNames further known options, which are read elsewhere
   */
  read<S extends Shape>(
    shape: S,
    given: unknown,
    fallback: Resolved<S> = this.readDefaults(shape),
    otherNames: readonly string[] = [],
  ): Resolved<S> {
    if (!isObject(given)) {
      throw new this.ErrorClass(
        `${this.location()}: options must be an object; got ${formatForError(hideTexts(given))}. Write { … }.`,
      );
    }
    this.refuseMap(given);
    this.refuseUnknownNames(given, [...Object.keys(shape), ...otherNames]);
    const values = Object.entries(shape).map(([name, rule]) => {
      const value: unknown = (given as Record<string, unknown>)[name];
      if (value === null) this.at(name).refuse(value, 'must have a value', 'Give it one, or leave it out');
      const isLeftOut = value === undefined && !rule.isRequired;
      return [name, isLeftOut ? fallback[name] : rule.read(value, this.at(name), fallback[name])];
    });
    return Object.fromEntries(values) as Resolved<S>;
  }

  /** Throws if options are passed as a `Map`, which has no own properties and so would read like an empty object. */
  refuseMap(given: unknown): void {
    if (!types.isMap(given)) return;
    throw new this.ErrorClass(
      `${this.subject}: ${this.path || 'the object of options'} is a Map. Pass a plain object, such as Object.fromEntries(map).`,
    );
  }

  /**
   * Throws if the factory of `forRootAsync` has returned an option that Nest must know before the factory runs.
   * TypeScript doesn't report such options.
   */
  refuseFromFactory(fromFactory: object, names: readonly string[]): void {
    for (const name of names) {
      const value: unknown = (fromFactory as Readonly<Record<string, unknown>> | undefined)?.[name];
      if (value === undefined) continue;
      this.at(name).refuse(value, 'must be known before the factory of forRootAsync runs', 'Put it next to useFactory');
    }
  }

  /**
   * Throws the error for an invalid value of this option, and shows the value in it.
   *
   * @param rule what the value breaks, such as `must be true or false`
   */
  refuse(value: unknown, rule: string, advice: string): never {
    throw new this.ErrorClass(`${this.subject}: ${this.path} ${rule}; got ${formatForError(value)}. ${advice}.`);
  }

  /**
   * Throws the error for an invalid value of this option without showing the value, which may contain a secret.
   *
   * @param problem such as `is empty`
   */
  refuseSecret(problem: string, advice: string): never {
    throw new this.ErrorClass(`${this.subject}: ${this.path} ${problem}. ${advice}.`);
  }

  /** The location of an option inside this one. */
  at(name: string): OptionPath {
    return new OptionPath(this.subject, this.ErrorClass, this.path === '' ? name : `${this.path}.${name}`);
  }

  /** The start of an error message: the module or call, and the path of the option inside it. */
  private location(): string {
    return this.path === '' ? this.subject : `${this.subject}: ${this.path}`;
  }

  /** Throws if the options contain an unknown name, and suggests the nearest known one. */
  private refuseUnknownNames(options: object, known: readonly string[]): void {
    const unknownName = Object.keys(options).find((name) => !known.includes(name));
    if (unknownName === undefined) return;
    const unknown = excerpt(unknownName);
    const longerNames = known.filter(
      (name) => unknown.length > 4 && name.toLowerCase().includes(unknown.toLowerCase()),
    );
    const nearest = closest(unknown, longerNames.length > 0 ? longerNames : known);
    throw new this.ErrorClass(
      `${this.location()}: there is no option "${unknown}"; the nearest is "${nearest}". Known are: ${known.join(', ')}.`,
    );
  }

  /** Checks and converts the default of each option. */
  private readDefaults<S extends Shape>(shape: S): Resolved<S> {
    const values = Object.entries(shape).map(([name, { byDefault: value, read }]) => [
      name,
      value === undefined ? undefined : read(value, this.at(name)),
    ]);
    return Object.fromEntries(values) as Resolved<S>;
  }
}

/** Returns the default of each option as users would write it, or undefined for an option without a fixed default. */
export const declaredDefaults = <S extends Shape>(shape: S): { readonly [K in keyof S]: S[K]['byDefault'] } =>
  Object.fromEntries(Object.entries(shape).map(([name, { byDefault: value }]) => [name, value])) as never;
