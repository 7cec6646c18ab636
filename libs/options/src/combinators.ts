// Functions that build a rule from other rules.
import type { Given, Resolved, Rule, Shape } from './rule';
import { isSpelling } from './value-rules';

/** A rule whose option has a default. */
type WithDefault<G, V> = Rule<G, V> & { readonly byDefault: G };

/** A rule whose option users must set. */
type RequiredRule<G, V> = Rule<G, V> & { readonly isRequired: true };

/** Gives a rule the value that applies if the option is left out. */
export const byDefault = <G, V>(value: NoInfer<G>, rule: Rule<G, V>): WithDefault<G, V> => ({
  ...rule,
  byDefault: value,
});

/** Makes a rule's option mandatory. */
export const required = <G, V>(rule: Rule<G, V>): RequiredRule<G, V> => ({ ...rule, isRequired: true });

/** Creates a rule for nested options that stay undefined unless they are given. */
export const nested = <S extends Shape>(shape: S): Rule<Given<S>, Resolved<S>> => ({
  read: (value, at, lower) => at.read(shape, value, lower),
});

/** Creates a rule for nested options that get their defaults even if the whole object is left out. */
export const group = <S extends Shape>(shape: S): WithDefault<Given<S>, Resolved<S>> => ({
  ...nested(shape),
  byDefault: Object.fromEntries(
    Object.entries(shape).flatMap(([name, { byDefault: value }]) => (value === undefined ? [] : [[name, value]])),
  ) as Given<S>,
});

/** Extends a rule so that it also accepts one literal value, such as `false`. */
export const either = <const T, G, V>(literal: T, { read }: Rule<G, V>): Rule<T | G, T | V> => ({
  read: (value, at) => (isSpelling(value, literal) ? literal : read(value, at)),
});

/** Creates a rule for a list of 1 to `maxLength` elements, each of which must pass the given rule. */
export const listOf = <G, V>({ read }: Rule<G, V>, maxLength: number): Rule<readonly G[], readonly V[]> => ({
  read: (value, at) =>
    Array.isArray(value) && value.length >= 1 && value.length <= maxLength
      ? value.map((element, index) => read(element, at.at(String(index))))
      : at.refuse(value, `must be a list of 1 to ${maxLength} elements`, 'Write […]'),
});
