/** Control characters, line and paragraph separators, and characters that set the direction of the text after them. */
const controlCharacters = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Escapes control and direction characters as in JSON (`\u001b`), so that a user's text can't change the text around it
 * in a terminal or on a page.
 */
export const printable = (text: string): string =>
  text.replaceAll(controlCharacters, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
