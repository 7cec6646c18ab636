import { html, type Html, type HtmlValue, raw } from '../../../pages/src';
import { english } from './english';

type English = typeof english;

/** The key of one of the portal's texts. */
export type PhraseName = keyof English;

/** A text for each plural category of the language, such as `one`, `few` and `other`. */
export type PluralTexts = Readonly<Partial<Record<Intl.LDMLPluralRule, string>> & { other: string }>;

/** The texts of one language. Missing ones stay English. */
export type PortalTranslation = {
  readonly [Name in PhraseName]?: English[Name] extends string ? string : PluralTexts;
};

/** The language of a visitor's pages. */
export interface Language {
  /** The language tag with which times and numbers are formatted. */
  readonly locale: string;
  readonly direction: 'ltr' | 'rtl';
  readonly texts: PortalTranslation;
}

/** The names of the `{placeholders}` in a text. */
type NamesIn<Text extends string> = Text extends `${string}{${infer Name}}${infer Rest}` ? Name | NamesIn<Rest> : never;

/** The names of the values that a text needs. A text with plural forms also needs `count`. */
type NeededBy<Text> = Text extends string
  ? NamesIn<Text>
  : Text extends { other: string }
    ? 'count' | NamesIn<Text['other']>
    : never;

/** The values that a text needs, by name. */
type ValuesOf<Name extends PhraseName> = [NeededBy<English[Name]>] extends [never]
  ? []
  : [values: { readonly [Each in NeededBy<English[Name]>]: Each extends 'count' ? number : HtmlValue }];

/** The keys of the texts that have no placeholders. */
export type PlainPhraseName = { [Name in PhraseName]: ValuesOf<Name> extends [] ? Name : never }[PhraseName];

/** The function `t`, which returns one of the portal's texts in the visitor's language. */
export interface Phrases {
  /** Returns a text with its values, escaped. */
  <Name extends PhraseName>(name: Name, ...values: ValuesOf<Name>): Html;
  /** Returns a text as an unescaped string, for parts that escape it themselves. Its values must not be HTML. */
  plain<Name extends PhraseName>(name: Name, ...values: ValuesOf<Name>): string;
}

/** Matches a placeholder such as `{count}` in a text, and captures its name. */
const placeholderPattern = /\{(\w+)\}/;

const englishPlurals = new Intl.PluralRules('en');

/**
 * The Unicode character that starts an isolate, which keeps the direction of a text from reordering what is around it.
 * Unlike `bdi`, it works in attributes.
 */
const isolateStart = raw('\u2068');

/** The Unicode character that ends a directional isolate. */
const isolateEnd = raw('\u2069');

/** Creates the function `t` for a language. Missing texts fall back to English. */
export function createPhrases({ texts, locale, direction }: Language): Phrases {
  const plurals = new Intl.PluralRules(locale);
  const numbers = new Intl.NumberFormat(locale);
  const isolated = (parts: HtmlValue[], isNeeded: boolean): HtmlValue[] =>
    direction === 'rtl' && isNeeded ? [isolateStart, ...parts, isolateEnd] : parts;
  const textParts = (name: PhraseName, values: Readonly<Record<string, HtmlValue>> = {}): HtmlValue[] => {
    const isTranslated = texts[name] !== undefined;
    const text: string | PluralTexts = texts[name] ?? english[name];
    const rules = isTranslated ? plurals : englishPlurals;
    const chosen = typeof text === 'string' ? text : (text[rules.select(values.count as number)] ?? text.other);
    // Every second part is the name of a value.
    const parts = chosen.split(placeholderPattern).flatMap((part, at) => {
      if (at % 2 === 0) return [part];
      const value = values[part];
      return typeof value === 'number' ? [numbers.format(value)] : isolated([value], isTranslated);
    });
    return isolated(parts, !isTranslated);
  };
  type Given = Parameters<typeof textParts>;
  return Object.assign((...args: Given) => html`${textParts(...args)}`, {
    plain: (...args: Given) => (textParts(...args) as string[]).join(''),
  }) as Phrases;
}

/** Checks a translation, and returns its first problem, such as `has the unknown value {cuont} in accepted`. */
export function findTranslationProblem(texts: PortalTranslation): string | undefined {
  const unknownNames = Object.keys(texts).filter((name) => !Object.hasOwn(english, name));
  if (unknownNames.length > 0) {
    return `has the unknown ${unknownNames.length === 1 ? 'text' : 'texts'} ${unknownNames.join(', ')}`;
  }
  for (const [name, text] of Object.entries(texts)) {
    const original: string | PluralTexts = english[name as PhraseName];
    const isPlural = typeof original !== 'string';
    if (isPlural ? typeof Object(text).other !== 'string' : typeof text !== 'string') {
      return `needs ${isPlural ? 'an object such as { one: "…", other: "…" }' : 'a string'} for ${name}`;
    }
    const known = placeholderNames(original);
    const unknown = placeholderNames(text).find((each) => !known.includes(each));
    if (unknown !== undefined) return `has the unknown value {${unknown}} in ${name}`;
  }
  return undefined;
}

/** Lists the names of the placeholders in a text, in all its plural forms. */
const placeholderNames = (text: string | PluralTexts): string[] =>
  Object.values(typeof text === 'string' ? [text] : text).flatMap((each: string) =>
    [...each.matchAll(new RegExp(placeholderPattern, 'g'))].flatMap((match) => match.slice(1)),
  );
