import { excerpt } from './excerpt';

/** The placeholder for a string that an error must not show. It is formatted as the word "text". */
const hiddenText = Symbol('text');

/** Replaces the strings in a value with a placeholder, for errors about a value that may contain a password. */
export function hideTexts(value: unknown): unknown {
  if (typeof value === 'string') return hiddenText;
  return Array.isArray(value) ? value.map(hideTexts) : value;
}

/** Formats a value for an error. Objects and functions are only named, and credentials in URLs are left out. */
export function formatForError(value: unknown): string {
  if (value === hiddenText) return 'text';
  if (Array.isArray(value)) return `[${excerpt(value.map(formatForError).join(', '))}]`;
  if (typeof value === 'string') return JSON.stringify(excerpt(value.replace(/\/\/.*@/s, '//…@')));
  if (typeof value === 'function') return 'a function';
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
