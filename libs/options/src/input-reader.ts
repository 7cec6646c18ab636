import { dayMs } from '../../utils/src';
import { excerpt } from './excerpt';
import { parseTime } from './times';
import { parseBoolean, matchChoice, didYouMean, milliseconds, parseNumber, cleanPasted, parseUuid } from './values';

/** The type that each kind of field is read as. A field of kind `any` is checked later, by the call that gets it. */
interface ValuesByKind {
  readonly any: never;
  readonly text: string;
  readonly flag: boolean;
  readonly time: Date;
  readonly id: string;
  readonly ids: string[];
  readonly number: number;
  readonly duration: number;
}

/** Declares the fields of an input: for each name, its kind or the list of its allowed values. */
export type FieldKinds = Readonly<Record<string, keyof ValuesByKind | readonly string[] | MultipleChoice>>;

/** The kind of a field that accepts one or several values from a list. */
interface MultipleChoice {
  readonly someOf: readonly string[];
}

/** The parsed fields of an input with the declared kinds. Each field is optional. */
export type Fields<K extends FieldKinds> = {
  readonly [Name in keyof K]?: K[Name] extends keyof ValuesByKind
    ? ValuesByKind[K[Name]]
    : K[Name] extends readonly string[]
      ? K[Name][number]
      : string | string[];
};

/** Settings for one call of `InputReader.fields`, which apply to all fields of the input. */
export interface ReadFieldsOptions {
  /** The IANA time zone of times that don't name one. */
  readonly zone?: string;
  /**
   * Whether empty values are checked instead of left out. In scripts, an empty value usually comes from a missing
   * variable, and leaving it out would select more.
   */
  readonly keepEmpty?: boolean;
}

/** Whether a query parameter is one that chats, mail programs and sites append to links, such as `utm_source`. */
export const isTrackingParameter = (name: string): boolean =>
  /^(utm_\w+|(fb|g|d|ms|tw)clid|msclkid|mc_[ce]id|_hs(enc|mi)|mkt_tok|_gl|_ga)$/.test(name);

/** The earliest accepted time, in ms since 1970. PostgreSQL's timestamps start earlier. */
const minTimeMs = -6e13;

/** The first time that is too late, in ms since 1970. The tables only allow years up to 9999. */
const timeLimitMs = Date.UTC(10_000, 0);

/** The longest accepted duration. With a longer one, `now() - duration` would be out of range in PostgreSQL. */
const maxDurationMs = 1_000 * 365 * dayMs;

/** Groups of words for the same delivery state, because operators, customers and the tables use different ones. */
const synonyms: readonly (readonly string[])[] = [
  ['pending', 'waiting'],
  ['succeeded', 'delivered', 'accepted'],
  ['cancelled', 'canceled'],
  ['not_sent', 'not sent', 'not-sent'],
];

/** The pairs of field names that give the start and the end of a time span. */
const timeSpanFields = [
  ['from', 'until'],
  ['createdAfter', 'createdBefore'],
  ['createdFrom', 'createdUntil'],
] as const;

/**
 * Reads the values of requests, forms and command lines. Each method returns the clean value, or throws the error of
 * the library that uses it. Errors never repeat the value, which may be a secret in the wrong field.
 */
export class InputReader {
  /** @param createError gets the name of the field, and a rule that begins with "must" */
  constructor(private readonly createError: (name: string, rule: string) => Error) {}

  /** Throws the error for a field whose value breaks a rule. */
  refuse(name: string, rule: string): never {
    throw this.createError(excerpt(name), rule);
  }

  /** Returns the text unchanged: tenants, keys and subjects are compared exactly. */
  text(value: unknown, name: string): string {
    if (typeof value === 'number') return this.refuse(name, 'must be text, not a number');
    if (typeof value !== 'string') return this.refuse(name, 'must be text');
    // PostgreSQL rejects both, which would abort the transaction.
    const isStorable = !value.includes('\0') && !/\p{Surrogate}/u.test(value);
    return isStorable ? value : this.refuse(name, 'must not contain NUL or half of a surrogate pair');
  }

  flag(value: unknown, name: string): boolean {
    return parseBoolean(value) ?? this.refuse(name, 'must be true or false');
  }

  /** Reads the id of a delivery or message, and returns it as a UUID in lower case with hyphens. */
  id(value: unknown, name: string): string {
    return parseUuid(value) ?? this.refuse(name, 'must be an id: a UUID, or msg_ and 32 hexadecimal digits');
  }

  /** Reads up to 1,000 ids from a list, or from a text with commas or white space between them. */
  ids(value: unknown, name: string): string[] {
    const list =
      typeof value === 'string'
        ? cleanPasted(value)
            .split(/[\s,;]+/)
            .filter(Boolean)
        : value;
    const ids = Array.isArray(list) && list.length <= 1_000 ? Array.from(list, parseUuid) : [undefined];
    return ids.map((id) => id ?? this.refuse(name, 'must be a list of at most 1000 ids of deliveries'));
  }

  number(value: unknown, name: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
    const number = parseNumber(value);
    if (number !== undefined && number >= min && number <= max) return number;
    const range = max === Number.MAX_SAFE_INTEGER ? '' : ` from ${min} to ${max}`;
    return this.refuse(name, `must be a number${range}${separatorAdvice(value)}`);
  }

  /** Reads a whole number from `min` to `max`. */
  wholeNumber(value: unknown, name: string, min: number, max: number): number {
    const number = parseNumber(value);
    if (number !== undefined && Number.isInteger(number) && number >= min && number <= max) return number;
    return this.refuse(name, `must be a whole number from ${min} to ${max}${separatorAdvice(value)}`);
  }

  /** Reads a duration such as `500` or `'10s'`, and returns it in milliseconds. */
  duration(value: unknown, name: string): number {
    const ms = milliseconds(value);
    if (ms !== undefined) return ms <= maxDurationMs ? ms : this.refuse(name, 'must be at most 1000 years');
    return this.refuse(name, `must be milliseconds or a string such as '10s', '1h' or '7d'${separatorAdvice(value)}`);
  }

  /**
   * Reads a point in time from a `Date` or a text.
   *
   * @param zone the IANA zone of times that name none, as in forms. Without it, such times are refused, and a day
   *   begins in UTC
   */
  time(value: unknown, name: string, zone?: string): Date {
    if (value instanceof Date && Number.isNaN(value.getTime())) return this.refuse(name, 'must be a valid Date');
    const text = typeof value === 'string' && value.length <= 200 ? value : '';
    const at = value instanceof Date ? value : parseTime(text, zone, (rule) => this.refuse(name, rule));
    const fits = at.getTime() >= minTimeMs && at.getTime() < timeLimitMs;
    return fits ? at : this.refuse(name, 'must have the whole year, such as 2026, and be before the year 10000');
  }

  /** Refuses a time span that ends before it begins. */
  span(
    from: Date | undefined,
    until: Date | undefined,
    [first, last]: readonly [string, string] = timeSpanFields[0],
  ): void {
    if (from && until && from > until) this.refuse(first, `must not be later than ${last}`);
  }

  /** Reads one of the known values, in any letter case or as a synonym. The error suggests a similar value. */
  choice<T extends string>(value: unknown, name: string, known: readonly T[]): T {
    const synonymGroup = synonyms.find((words) => matchChoice(value, words));
    const found = matchChoice(value, known) ?? known.find((candidate) => synonymGroup?.includes(candidate));
    if (found !== undefined) return found;
    const listed = known.length > 12 ? `${known.slice(0, 12).join(', ')}, …` : known.join(', ');
    return this.refuse(name, `must be one of ${listed}${didYouMean(value, known)}`);
  }

  /** Reads one choice, or several as a list or separated by commas. Several are returned in the order of `known`. */
  someOf<T extends string>(value: unknown, name: string, known: readonly T[]): T | T[] {
    const given: unknown[] = typeof value === 'string' ? cleanPasted(value).split(',') : [value].flat();
    const chosen = new Set(given.map((candidate) => this.choice(candidate, name, known)));
    return chosen.size > 1 ? known.filter((candidate) => chosen.has(candidate)) : this.choice(given[0], name, known);
  }

  /**
   * Reads a query, a form or a JSON body. Empty values are left out, because forms send empty fields. Unknown names are
   * refused: if a misspelled filter were ignored, an action would affect too much.
   */
  fields<const K extends FieldKinds>(given: unknown, kinds: K, { zone, keepEmpty }: ReadFieldsOptions = {}): Fields<K> {
    const kindsByName = new Map(Object.entries(kinds));
    const names = [...kindsByName.keys()];
    const entries = this.listEntries(given).filter(
      ([name, value]) => value !== undefined && !isTrackingParameter(name),
    );
    const fields: Record<string, unknown> = {};
    for (const [name, value] of entries) {
      const kind = kindsByName.get(name);
      if (kind === undefined) {
        const known = names.length === 0 ? 'no fields are known here' : `known are ${names.join(', ')}`;
        this.refuse(name, `must be left out, because it is unknown${didYouMean(name, names)}; ${known}`);
      }
      const isEmpty = kind === 'text' ? value === '' : typeof value === 'string' && value.trim() === '';
      const isMultiple = typeof kind === 'object' && 'someOf' in kind;
      if (kind === 'any') fields[name] = value;
      else if (Array.isArray(value) && kind !== 'ids' && !isMultiple) this.refuse(name, 'must be given once');
      else if (isEmpty && !keepEmpty) continue;
      else if (isMultiple) fields[name] = this.someOf(value, name, kind.someOf);
      else if (typeof kind !== 'string') fields[name] = this.choice(value, name, kind);
      else fields[name] = kind === 'time' ? this.time(value, name, zone) : this[kind](value, name);
    }
    for (const span of timeSpanFields) this.checkSpan(fields, Object.fromEntries(entries), span);
    return fields as Fields<K>;
  }

  /** Refuses a pair of time fields that is in the wrong order, or that is empty because both name the same day. */
  private checkSpan(
    fields: Record<string, unknown>,
    given: Record<string, unknown>,
    span: readonly [string, string],
  ): void {
    const [startName, endName] = span;
    const from = fields[startName];
    const until = fields[endName];
    if (!(from instanceof Date && until instanceof Date)) return;
    this.span(from, until, span);
    const end = given[endName];
    if (from < until || typeof end !== 'string' || end.includes(':')) return;
    this.refuse(endName, `must be later than ${startName}: a day means its start, so give the next day`);
  }

  /** Lists the names and values of an input. A repeated name gets a list, as in Express and Fastify. */
  private listEntries(given: unknown): [string, unknown][] {
    if (given instanceof URLSearchParams) {
      const byName = new Map<string, string | string[]>();
      for (const [name, value] of given) {
        const earlier = byName.get(name);
        byName.set(name, earlier === undefined ? value : [earlier, value].flat());
      }
      return [...byName];
    }
    const isObject = given === undefined || (typeof given === 'object' && !Array.isArray(given));
    return isObject ? Object.entries(given ?? {}) : this.refuse('body', 'must be a JSON object');
  }
}

/** Returns advice for the end of an error message if a number was written with separators, or else an empty text. */
const separatorAdvice = (value: unknown): string =>
  typeof value === 'string' && /\d(,\d|\.000\b|[ '’]\d)/.test(value)
    ? ', without a comma or a separator for thousands'
    : '';
