import type { DynamicModule, FactoryProvider, Type } from '@nestjs/common';

/** A password passed as the value of every option: error messages must not repeat values that may contain secrets. */
export const password = 'hunter2';

/** Invalid values that every option is tested with. */
export const nonsense = {
  null: null,
  'not a number': NaN,
  infinity: Infinity,
  'minus infinity': -Infinity,
  'a negative number': -1,
  'a fraction': 0.5,
  'a huge number': 1e300,
  'a bigint': 5n,
  true: true,
  false: false,
  'no text': '',
  'some text': `ftp://user:${password}@files.example`,
  'an object': { nonsense: 1 },
  'an empty object': {},
  'a list': [null],
  'an empty list': [],
  'a function': () => undefined,
  'a symbol': Symbol('nonsense'),
};

export type Nonsense = keyof typeof nonsense;

export interface OptionRow {
  /** Valid values. */
  readonly takes: readonly unknown[];
  /** The option must be set. */
  readonly required?: true;
  /** The invalid values above that are valid for this option. */
  readonly sense?: readonly Nonsense[];
  /** Values out of range, with a part of the expected error message. */
  readonly refuses?: readonly (readonly [value: unknown, words: string])[];
  /** The value may contain a secret. */
  readonly secret?: true;
}

/** The options of one module or class. */
export interface OptionTable<Name extends string = string> {
  readonly of: string;
  /** The names in the code and in the docs table. */
  readonly names: readonly Name[];
  readonly errors: readonly Type<Error>[];
  /** The minimal valid options. */
  readonly enough: Readonly<Record<string, unknown>>;
  readonly rows: Readonly<Record<Name, OptionRow>>;
  /** Options that are valid separately but not together, with a part of the expected error message. */
  readonly contradictions?: readonly (readonly [options: object, words: string])[];
  /** Reads the options as a start does. */
  readonly start: (options: object) => unknown;
}

/** For options without a list of names in the code: the compiler compares the rows with the type. */
export const namesOf = <Name extends string>(rows: Readonly<Record<Name, OptionRow>>): Name[] =>
  Object.keys(rows) as Name[];

/** Runs the module's providers that only need its options. */
export function readOptionsOf({ providers = [] }: DynamicModule): void {
  const factories = providers.filter((provider): provider is FactoryProvider => 'useFactory' in Object(provider));
  const source = factories.find(({ inject }) => inject === undefined)!;
  const options: unknown = source.useFactory();
  for (const { inject = [], useFactory } of factories) {
    if (inject.length === 1 && inject[0] === source.provide) useFactory(options);
  }
}
