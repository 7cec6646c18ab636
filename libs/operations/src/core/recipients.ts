import { InvalidRequestError } from '../../../queue/src';
import { read } from './read';

/** The maximum nesting of a recipient to purge. `record` accepts no recipient that is nested deeper. */
const maxRecipientDepth = 200;
/** How many numbers a recipient to purge may have. Each one doubles its spellings. */
const maxNumbers = 8;

/**
 * Returns the recipient to purge as JSON, once for each way to write its numbers. An id is often `42` in an event, and
 * `'42'` in a route.
 *
 * Empty objects and lists are rejected, because the containment operator `@>` would match everything. So are undefined
 * properties, because `JSON.stringify` drops them and could leave an empty object.
 *
 * @throws InvalidRequestError
 */
export function recipientSpellings(value: unknown, path = 'recipient', depth = 1): string[] {
  if (typeof value === 'string') {
    read.text(value, path);
    return isNumberText(value) ? [`"${value}"`, value] : [JSON.stringify(value)];
  }
  if (Number.isFinite(value)) return [JSON.stringify(value), `"${JSON.stringify(value)}"`];
  if (value === null || typeof value === 'boolean') return [JSON.stringify(value)];
  const isList = Array.isArray(value);
  const isPlain = typeof value === 'object' && (isList || Object.getPrototypeOf(value) === Object.prototype);
  if (!isPlain) throw new InvalidRequestError(path, 'must be JSON without undefined values');
  if (depth > maxRecipientDepth) {
    throw new InvalidRequestError('recipient', `must not nest deeper than ${maxRecipientDepth} levels`);
  }
  const entries = Object.entries(value as object);
  if (entries.length === 0) throw new InvalidRequestError(path, 'must not be empty, because that would match everyone');

  let spellings: string[][] = [[]];
  for (const [key, inner] of entries) {
    read.text(key, path);
    const label = isList ? '' : `${JSON.stringify(key)}:`;
    const members = recipientSpellings(inner, isList ? `${path}[${key}]` : `${path}.${key}`, depth + 1);
    spellings = spellings.flatMap((earlier) => members.map((member) => [...earlier, label + member]));
    if (spellings.length > 2 ** maxNumbers) {
      const rule = `must have at most ${maxNumbers} numbers. Pass only the fields that identify the person`;
      throw new InvalidRequestError('recipient', rule);
    }
  }
  return spellings.map((members) => (isList ? `[${members.join()}]` : `{${members.join()}}`));
}

/** Whether a text is how a number is written. A `bigint` column can hold integers that JavaScript would round. */
const isNumberText = (text: string): boolean =>
  /^-?[1-9]\d{0,18}$/.test(text) || (Number.isFinite(Number(text)) && String(Number(text)) === text);
