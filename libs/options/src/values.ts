// Reads values as people write them in options, variables and arguments. Each function returns undefined for what it
// can't read.
import { closest, distance } from 'fastest-levenshtein';
import { dayMs, hourMs, minuteMs, secondMs } from '../../utils/src';

/**
 * Removes what comes along when a text is pasted or read from a file: white space, a byte order mark, and quotes around
 * it.
 */
export function trimAndUnquote<T>(value: T): T | string {
  if (typeof value !== 'string') return value;
  const text = value.trim();
  return /^(["']).*\1$/s.test(text) ? text.slice(1, -1).trim() : text;
}

/**
 * Characters that chats, word processors and web pages add unseen, such as zero-width spaces, soft hyphens and
 * direction marks.
 */
const invisibleCharacters = /\p{Default_Ignorable_Code_Point}/gu;
/** Matches a text that is enclosed in any kind of quotes, or in angle brackets. */
const quotedPattern = /^(?:["“”„].*["“”]|['‘’‚].*['‘’]|`.*`|<.*>|«.*»)$/s;

/** Removes invisible characters, and white space at both ends. */
export const stripInvisible = (text: string): string => text.replaceAll(invisibleCharacters, '').trim();

/**
 * Removes invisible characters, white space at both ends, and enclosing quotes of any kind. Use it for values that
 * never contain invisible characters or begin with a quote: ids, times, numbers and URLs.
 */
export function cleanPasted(text: string): string {
  const stripped = stripInvisible(text);
  return quotedPattern.test(stripped) ? stripped.slice(1, -1).trim() : stripped;
}

/** The words that are read as true or false. */
const booleanWords = new Map([
  ...['true', '1', 'yes', 'on'].map((word) => [word, true] as const),
  ...['false', '0', 'no', 'off'].map((word) => [word, false] as const),
]);

/** Reads a boolean, or a word such as `yes` or `off`. Returns undefined for anything else. */
export function parseBoolean(value: unknown): boolean | undefined {
  if (typeof value === 'boolean') return value;
  return typeof value === 'string' ? booleanWords.get(cleanPasted(value).toLowerCase()) : undefined;
}

/** Reads a number, or a text of digits with an optional decimal point. Returns undefined for anything else. */
export function parseNumber(value: unknown): number | undefined {
  if (typeof value === 'number') return value;
  // `1.000` may mean a thousand.
  const isPlain = typeof value === 'string' && /^(?![1-9]\d{0,2}\.000$)\d+(\.\d+)?$/.test(cleanPasted(value));
  return isPlain ? Number(cleanPasted(value)) : undefined;
}

/** Reads a UUID in any case, with or without hyphens, braces or `msg_`. Accepts all versions, as PostgreSQL does. */
export function parseUuid(value: unknown): string | undefined {
  if (typeof value !== 'string') return undefined;
  // Punctuation comes along from a sentence or from JSON, and word processors replace hyphens.
  const text = cleanPasted(cleanPasted(value).replace(/[.,;]$/, '')).replaceAll(/[\u2010-\u2015\u2212]/g, '-');
  const digits = text.toLowerCase().replace(/^(?:msg_|urn:uuid:)|^\{(.*)\}$/, '$1');
  return /^([0-9a-f]{8})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{12})$/
    .exec(digits)
    ?.slice(1)
    .join('-');
}

/** Returns the known name that a value spells. Letter case is ignored, unless two names differ only in case. */
export function matchChoice<T extends string>(value: unknown, known: readonly T[]): T | undefined {
  if (typeof value !== 'string') return undefined;
  const text = cleanPasted(value);
  const alike = known.filter((name) => name.toLowerCase() === text.toLowerCase());
  return known.find((name) => name === value || name === text) ?? (alike.length === 1 ? alike[0] : undefined);
}

/** The known name of which a value may be a misspelling. */
export function findSimilarName(value: unknown, known: readonly string[]): string | undefined {
  if (typeof value !== 'string' || value.length > 200 || known.length === 0) return undefined;
  const text = cleanPasted(value).toLowerCase();
  const names = known.map((name) => name.toLowerCase());
  const nearest = closest(text, names);
  return distance(text, nearest) <= Math.max(2, nearest.length / 3) ? known[names.indexOf(nearest)] : undefined;
}

/** The end of an error message that suggests a similar name, or an empty text. */
export function didYouMean(value: unknown, known: readonly string[]): string {
  const similar = findSimilarName(value, known);
  return similar === undefined ? '' : ` (did you mean "${similar}"?)`;
}

/** Milliseconds, or a number and a unit: `500`, `'10s'`, `'1.5h'`, `'7d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;

/** The units of a duration: the spellings of each, and its length in ms. */
const durationUnits: readonly (readonly [spellings: RegExp, ms: number])[] = [
  [/^(ms|msecs?|millis|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, secondMs],
  // `M` may mean months.
  [/^m$/, minuteMs],
  [/^(mins?|minutes?)$/i, minuteMs],
  [/^(h|hrs?|hours?)$/i, hourMs],
  [/^(d|days?)$/i, dayMs],
  [/^(w|wks?|weeks?)$/i, 7 * dayMs],
];

/**
 * Converts a duration to milliseconds: `600000`, `'600000'`, `'10m'`, `'10 min'`, `'1h30m'`, `'1w'` or `'1,5h'`.
 * Returns undefined if it is unreadable, negative or not finite.
 */
export function milliseconds(value: unknown): number | undefined {
  const ms = parseNumber(value) ?? (typeof value === 'string' ? sumDurationParts(cleanPasted(value)) : undefined);
  return ms !== undefined && Number.isFinite(ms) && ms >= 0 ? ms : undefined;
}

/** Adds up the parts of a duration such as `1h30m`, in ms. Returns undefined unless the units descend. */
function sumDurationParts(text: string): number | undefined {
  // A comma before three digits may separate thousands.
  const parts = [...text.matchAll(/(\d+(?:\.\d+|,\d\d?)?)\s*([a-z]+)\s*/giy)];
  if (text === '' || parts.map(([whole]) => whole).join('') !== text) return undefined;
  let totalMs = 0;
  let previousUnitMs = Infinity;
  for (const [, number, name] of parts) {
    if (number === undefined || name === undefined) return undefined;
    const unitMs = durationUnits.find(([spellings]) => spellings.test(name))?.[1];
    if (unitMs === undefined || unitMs >= previousUnitMs) return undefined;
    totalMs += Number(number.replace(',', '.')) * unitMs;
    previousUnitMs = unitMs;
  }
  return totalMs;
}

/**
 * Cleans the URL of a server, and escapes characters in its password that would end the host: `#`, `/` and `?`. A valid
 * URL stays as it is, unless its host would be in the fragment.
 */
export function cleanServerUrl(value: string): string {
  const text = trimAndUnquote(value);
  if (URL.canParse(text) && !/#.*@/.test(text)) return text;
  return text.replace(
    /^(\w+:\/\/[^:/]*:)(.*)(?=@[^@]*$)/,
    (_, start: string, password: string) => start + password.replaceAll(/[#/?]/g, encodeURIComponent),
  );
}

/** Whether a value is an object other than null or an array. */
export const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
