// Accepts translations as translation tools export them.
import { isObject } from '../../../options/src';
import { english } from './english';
import type { PluralTexts, PortalTranslation } from './phrases';

/** Matches `{count}`, `{ count }` and i18next's `{{count}}`, and captures the name. */
const placeholderPattern = /\{\{\s*(\w+)\s*\}\}|\{\s*(\w+)\s*\}/g;

const isEmpty = (text: unknown): boolean =>
  text === null || text === undefined || (typeof text === 'string' && text.trim() === '');

/** Leaves out the texts that are empty, and writes each placeholder as `{name}`. Unknown names stay, for the check. */
export function cleanTranslation(texts: PortalTranslation): PortalTranslation {
  const given = Object.entries<unknown>(texts).filter(
    ([name, text]) => !isMissing(text) || !Object.hasOwn(english, name),
  );
  return Object.fromEntries(given.map(([name, text]) => [name, cleanText(text)]));
}

/** A text with plural forms needs its form `other`. */
const isMissing = (text: unknown): boolean => isEmpty(isObject(text) && 'other' in text ? text.other : text);

function cleanText(text: unknown): unknown {
  if (typeof text === 'string') return text.replaceAll(placeholderPattern, '{$1$2}');
  if (!isObject(text)) return text;
  const forms = Object.entries(text).filter(([, form]) => !isEmpty(form));
  return Object.fromEntries(forms.map(([category, form]) => [category, cleanText(form)]));
}

/** Returns the name of the first text in a clean translation that would show a brace, such as one in ICU's syntax. */
export function findStrayBrace(texts: PortalTranslation): string | undefined {
  const hasStrayBrace = (text: string | PluralTexts): boolean =>
    Object.values(typeof text === 'string' ? [text] : text).some((form: string) =>
      /[{}]/.test(form.replaceAll(/\{\w+\}/g, '')),
    );
  return Object.entries(texts).find(([, text]) => hasStrayBrace(text))?.[0];
}
