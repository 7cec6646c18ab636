/** Removes control characters, except tabs and line breaks. Other separators of lines become line breaks. */
export const stripControlCharacters = (text: string): string =>
  text.replaceAll(/[\v\f\u0085\u2028\u2029]/g, '\n').replaceAll(/[^\P{Cc}\t\r\n]/gu, '');

/** Replaces tabs and line breaks with spaces, so that the text can't add a header. */
export const toSingleLine = (text: string): string => stripControlCharacters(text).replaceAll(/\r\n|[\t\r\n]/g, ' ');
