import { printable } from '../../options/src';

/** Escaped HTML. Only `html` and `raw` create it. */
export class Html {
  constructor(private readonly source: string) {}

  toString(): string {
    return this.source;
  }
}

/** `false`, `null` and `undefined` render nothing, so that `condition && html\`…\`` works. */
export type HtmlValue = Html | string | number | bigint | false | null | undefined | readonly HtmlValue[];

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Escapes all values except nested `Html`, and shows their control characters. Quote attributes: `<a href="${url}">`. */
export function html(strings: TemplateStringsArray, ...values: readonly HtmlValue[]): Html {
  const isFormValue = formValuesOf(strings);
  return new Html(strings.reduce((text, part, at) => text + render(values[at - 1], isFormValue[at - 1]!) + part));
}

/** HTML that is trusted as it is, such as an icon. Never pass data. */
export const raw = (source: string): Html => new Html(source);

function render(value: HtmlValue, isFormValue: boolean): string {
  if (value instanceof Html) return value.toString();
  if (value === undefined || value === null || value === false) return '';
  if (typeof value === 'object') return value.map((each) => render(each, isFormValue)).join('');
  const text = String(value);
  const isSafe = isFormValue || !acting.test(text);
  return (isSafe ? text : shown(text)).replace(/[&<>"']/g, (character) => entities[character]!);
}

/** Control characters other than white space, and characters that set the direction of the text after them. */
const acting = /[^\P{Cc}\t\n\r]|[\u202a-\u202e\u2066-\u2069]/u;
/** Translations need these pairs. They end where they began, so they change nothing around them. */
const closed =
  /[\u2066-\u2068][^\p{Cc}\u2028-\u202e\u2066-\u2069]*\u2069|[\u202a\u202b][^\p{Cc}\u2028-\u202e\u2066-\u2069]*\u202c/u;
const closedOrActing = new RegExp(`(${closed.source})|${acting.source}`, 'gu');

const shown = (text: string): string =>
  text.replaceAll(closedOrActing, (found, pair?: string) => pair ?? printable(found));

const formValues = new WeakMap<TemplateStringsArray, readonly boolean[]>();

/**
 * For each value of a template, whether a form sends it back, so that its control characters must stay as they are.
 * Only the template's own text decides this, because a value could imitate the start of an attribute.
 */
function formValuesOf(template: TemplateStringsArray): readonly boolean[] {
  let found = formValues.get(template);
  if (!found) {
    found = template.map((_part, at) =>
      /(\svalue="[^"]*|<textarea[^<]*>[^<]*)$/.test(template.slice(0, at + 1).join('')),
    );
    formValues.set(template, found);
  }
  return found;
}
