import { excerpt } from './excerpt';
import { timeIn } from './times';
import { booleanIn, choiceIn, didYouMean, milliseconds, numberIn, pasted, uuidIn } from './values';

/** What each kind of field gives. `any` is checked by the call that gets it. */
interface Values {
  readonly any: never;
  readonly text: string;
  readonly flag: boolean;
  readonly time: Date;
  readonly id: string;
  readonly ids: string[];
  readonly number: number;
  readonly duration: number;
}

/** The kind of each field, or its choices. */
export type FieldKinds = Readonly<Record<string, keyof Values | readonly string[] | SomeOf>>;

/** One of these choices, or several. */
interface SomeOf {
  readonly someOf: readonly string[];
}

export type Fields<K extends FieldKinds> = {
  readonly [Name in keyof K]?: K[Name] extends keyof Values
    ? Values[K[Name]]
    : K[Name] extends readonly string[]
      ? K[Name][number]
      : string | string[];
};

export interface FieldOptions {
  /** IANA name, for times that name none. */
  readonly zone?: string;
  /** For scripts, where an empty value is rather a missing variable: leaving it out would select more. */
  readonly keepEmpty?: boolean;
}

/** Whether it is a parameter that chats, mail programs and sites append to links. */
export const isTracking = (name: string): boolean =>
  /^(utm_\w+|(fb|g|d|ms|tw)clid|mc_[ce]id|_hs(enc|mi)|mkt_tok|_gl|_ga)$/.test(name);

/** PostgreSQL's timestamps start earlier, but the tables only allow years up to 9999. */
const [earliest, latest] = [-6e13, Date.UTC(10_000, 0)];

/** For longer durations, `now() - duration` would be out of range in PostgreSQL. */
const longest = 1_000 * 365 * 86_400_000;

/** Operators, customers and the tables have different words for a state. */
const synonyms: readonly (readonly string[])[] = [
  ['pending', 'waiting'],
  ['succeeded', 'delivered', 'accepted'],
  ['cancelled', 'canceled'],
  ['not_sent', 'not sent', 'not-sent'],
];

const spans = [
  ['from', 'until'],
  ['createdAfter', 'createdBefore'],
] as const;

/**
 * Reads the values of requests, forms and command lines. Each method returns the clean value, or throws the error of
 * the library that uses it. Errors never repeat the value, which may be a secret in the wrong field.
 */
export class InputReader {
  /** @param failure gets the name of the field, and a rule that begins with "must" */
  constructor(private readonly failure: (name: string, rule: string) => Error) {}

  refuse(name: string, rule: string): never {
    throw this.failure(excerpt(name), rule);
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
    return booleanIn(value) ?? this.refuse(name, 'must be true or false');
  }

  /** Returns a UUID in lower case, with hyphens. */
  id(value: unknown, name: string): string {
    return uuidIn(value) ?? this.refuse(name, 'must be an id: a UUID, or msg_ and 32 hexadecimal digits');
  }

  /** Reads a list, or a text with commas or white space between the ids. */
  ids(value: unknown, name: string): string[] {
    const list =
      typeof value === 'string'
        ? pasted(value)
            .split(/[\s,;]+/)
            .filter(Boolean)
        : value;
    const ids = Array.isArray(list) && list.length <= 1_000 ? Array.from(list, uuidIn) : [undefined];
    return ids.map((id) => id ?? this.refuse(name, 'must be a list of at most 1000 ids of deliveries'));
  }

  number(value: unknown, name: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
    const number = numberIn(value);
    if (number !== undefined && number >= min && number <= max) return number;
    const range = max === Number.MAX_SAFE_INTEGER ? '' : ` from ${min} to ${max}`;
    return this.refuse(name, `must be a number${range}${aboutSeparators(value)}`);
  }

  whole(value: unknown, name: string, min: number, max: number): number {
    const number = numberIn(value);
    if (number !== undefined && Number.isInteger(number) && number >= min && number <= max) return number;
    return this.refuse(name, `must be a whole number from ${min} to ${max}${aboutSeparators(value)}`);
  }

  /** Returns milliseconds. */
  duration(value: unknown, name: string): number {
    const ms = milliseconds(value);
    if (ms !== undefined) return ms <= longest ? ms : this.refuse(name, 'must be at most 1000 years');
    return this.refuse(name, `must be milliseconds or a string such as '10s', '1h' or '7d'${aboutSeparators(value)}`);
  }

  /** @param zone IANA name, for times that name none, as in forms. Without it, they are refused, and a day begins in UTC */
  time(value: unknown, name: string, zone?: string): Date {
    if (value instanceof Date && Number.isNaN(value.getTime())) return this.refuse(name, 'must be a valid Date');
    const text = typeof value === 'string' && value.length <= 200 ? value : '';
    const at = value instanceof Date ? value : timeIn(text, zone, (rule) => this.refuse(name, rule));
    const fits = at.getTime() >= earliest && at.getTime() < latest;
    return fits ? at : this.refuse(name, 'must have the whole year, such as 2026, and be before the year 10000');
  }

  /** Refuses a span that ends before it begins. */
  span(from: Date | undefined, until: Date | undefined, [first, last]: readonly [string, string] = spans[0]): void {
    if (from && until && from > until) this.refuse(first, `must not be later than ${last}`);
  }

  choice<T extends string>(value: unknown, name: string, known: readonly T[]): T {
    const same = synonyms.find((words) => choiceIn(value, words));
    const found = choiceIn(value, known) ?? known.find((each) => same?.includes(each));
    if (found !== undefined) return found;
    const listed = known.length > 12 ? `${known.slice(0, 12).join(', ')}, …` : known.join(', ');
    return this.refuse(name, `must be one of ${listed}${didYouMean(value, known)}`);
  }

  /** One choice, or several as a list or separated by commas. Several are returned in the order of `known`. */
  someOf<T extends string>(value: unknown, name: string, known: readonly T[]): T | T[] {
    const given: unknown[] = typeof value === 'string' ? pasted(value).split(',') : [value].flat();
    const chosen = new Set(given.map((each) => this.choice(each, name, known)));
    return chosen.size > 1 ? known.filter((each) => chosen.has(each)) : this.choice(given[0], name, known);
  }

  /**
   * Reads a query, a form or a JSON body. Empty values are left out, because forms send empty fields. Unknown names are
   * refused: if a misspelled filter were ignored, an action would affect too much.
   */
  fields<const K extends FieldKinds>(given: unknown, kinds: K, { zone, keepEmpty }: FieldOptions = {}): Fields<K> {
    const names = Object.keys(kinds);
    const entries = this.entriesOf(given).filter(([name, value]) => value !== undefined && !isTracking(name));
    const fields: Record<string, unknown> = {};
    for (const [name, value] of entries) {
      if (!names.includes(name)) {
        const known = names.length === 0 ? 'no fields are known here' : `known are ${names.join(', ')}`;
        this.refuse(name, `must be left out, because it is unknown${didYouMean(name, names)}; ${known}`);
      }
      const kind = kinds[name]!;
      const isEmpty = kind === 'text' ? value === '' : typeof value === 'string' && value.trim() === '';
      const isSome = typeof kind === 'object' && 'someOf' in kind;
      if (kind === 'any') fields[name] = value;
      else if (Array.isArray(value) && kind !== 'ids' && !isSome) this.refuse(name, 'must be given once');
      else if (isEmpty && !keepEmpty) continue;
      else if (isSome) fields[name] = this.someOf(value, name, kind.someOf);
      else if (typeof kind !== 'string') fields[name] = this.choice(value, name, kind);
      else fields[name] = kind === 'time' ? this.time(value, name, zone) : this[kind](value, name);
    }
    for (const span of spans) this.checkSpan(fields, Object.fromEntries(entries), span);
    return fields as Fields<K>;
  }

  private checkSpan(
    fields: Record<string, unknown>,
    given: Record<string, unknown>,
    span: readonly [string, string],
  ): void {
    const [from, until] = [fields[span[0]], fields[span[1]]];
    if (!(from instanceof Date && until instanceof Date)) return;
    this.span(from, until, span);
    const end = given[span[1]];
    if (from < until || typeof end !== 'string' || end.includes(':')) return;
    this.refuse(span[1], `must be later than ${span[0]}: a day means its start, so give the next day`);
  }

  /** A repeated name gets a list, as from the parsers of Express and Fastify. */
  private entriesOf(given: unknown): [string, unknown][] {
    if (given instanceof URLSearchParams) {
      const byName = new Map<string, string | string[]>();
      for (const [name, value] of given) byName.set(name, byName.has(name) ? [byName.get(name)!, value].flat() : value);
      return [...byName];
    }
    const isObject = given === undefined || (typeof given === 'object' && !Array.isArray(given));
    return isObject ? Object.entries(given ?? {}) : this.refuse('body', 'must be a JSON object');
  }
}

const aboutSeparators = (value: unknown): string =>
  typeof value === 'string' && /\d(,\d|\.000\b|[ '’]\d)/.test(value)
    ? ', without a comma or a separator for thousands'
    : '';
