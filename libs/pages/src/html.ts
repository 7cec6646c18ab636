// Markup comes only from `html` and `raw`. The tag escapes every value except nested `Html`. Always quote attributes,
// and never pass a user's text to `raw`.
import { printable } from '../../options/src';

/** Escaped HTML. Only `html` and `raw` create it. */
export class Html {
  constructor(private readonly source: string) {}

  toString(): string {
    return this.source;
  }
}

/**
 * A value that can be put into a template. `false`, `null` and `undefined` render nothing, so that conditions with `&&`
 * work.
 */
export type HtmlValue = Html | string | number | bigint | false | null | undefined | readonly HtmlValue[];

/** The HTML entity for each character that must be escaped. */
const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/**
 * The template tag that builds markup. It escapes all values except nested `Html`, and makes their control characters
 * visible. Always quote attributes: `<a href="${url}">`.
 */
export function html(strings: TemplateStringsArray, ...values: readonly HtmlValue[]): Html {
  const isFormValue = findFormValues(strings);
  let source = '';
  for (const [index, staysUnchanged] of isFormValue.entries()) {
    // No value follows the last part, so `render` gets undefined there.
    source += strings[index] + render(values[index], staysUnchanged);
  }
  return new Html(source);
}

/** Marks a string as trusted HTML, such as an icon. Never pass data. */
export const raw = (source: string): Html => new Html(source);

/** Converts a template's value to escaped HTML. A form value keeps its control characters. */
function render(value: HtmlValue, isFormValue: boolean): string {
  if (value instanceof Html) return value.toString();
  if (value === undefined || value === null || value === false) return '';
  if (typeof value === 'object') return value.map((item) => render(item, isFormValue)).join('');
  const text = String(value);
  const isSafe = isFormValue || !controlCharacter.test(text);
  return (isSafe ? text : revealControlCharacters(text)).replace(/[&<>"']/g, (character) => entities[character]!);
}

/** Control characters other than white space, and characters that set the direction of the text after them. */
const controlCharacter = /[^\P{Cc}\t\n\r]|[\u202a-\u202e\u2066-\u2069]/u;
/**
 * Matches a text between an opening direction mark and its closing mark. Translations need such pairs, and they change
 * nothing around them.
 */
const balancedDirectionMarks =
  /[\u2066-\u2068][^\p{Cc}\u2028-\u202e\u2066-\u2069]*\u2069|[\u202a\u202b][^\p{Cc}\u2028-\u202e\u2066-\u2069]*\u202c/u;
/** Matches a balanced pair of direction marks as its first group, or else a single control character. */
const balancedMarksOrControl = new RegExp(`(${balancedDirectionMarks.source})|${controlCharacter.source}`, 'gu');

/** Writes control characters as visible escapes, but keeps balanced pairs of direction marks. */
const revealControlCharacters = (text: string): string =>
  text.replaceAll(balancedMarksOrControl, (found, pair?: string) => pair ?? printable(found));

/** Caches for each template which of its values a form sends back. */
const formValueCache = new WeakMap<TemplateStringsArray, readonly boolean[]>();

/**
 * Finds out for each value of a template whether a form sends it back, so that its control characters must stay as they
 * are. The template's own text alone decides this, because a value could imitate the start of an attribute.
 */
function findFormValues(template: TemplateStringsArray): readonly boolean[] {
  let found = formValueCache.get(template);
  if (!found) {
    found = template.map((_part, at) =>
      /(\svalue="[^"]*|<textarea[^<]*>[^<]*)$/.test(template.slice(0, at + 1).join('')),
    );
    formValueCache.set(template, found);
  }
  return found;
}
