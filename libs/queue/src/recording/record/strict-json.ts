import { excerpt } from '../../../../options/src';
import { storableInstance } from './instances/hidden-fields';
import { hasToJson, isClassInstance } from './instances/reflection';

/**
 * The maximum nesting depth of a JSON value. It is far above any real payload, and far below what overflows the stack
 * here or in PostgreSQL's parser.
 */
export const maxDepth = 200;

/** Throws the caller's error for the value at the path `at`, which breaks `rule`. */
type Refuse = (at: string, rule: string) => never;

/** The limits that {@link strictJson} enforces, and the functions that throw its errors. */
export interface JsonRules {
  /** The maximum size of the JSON text, in bytes. */
  readonly limit: number;
  /** Throws the caller's error. The rule begins with "must". */
  readonly refuse: Refuse;
  /** Throws the caller's error for a value above the limit. The size is `'more'` if the check stopped early. */
  readonly tooLarge: (size: number | 'more') => never;
  /** Whether to leave out properties that are undefined, instead of refusing them. */
  readonly mayLeaveOut: boolean;
  /**
   * Whether the text goes into a jsonb column, which refuses U+0000 and would replace a lone surrogate. The tables take
   * twice the limit, measured as PostgreSQL writes it: with a space after each comma and colon, and without exponents,
   * so that `1e308` has 309 digits.
   */
  readonly isJsonb: boolean;
  /**
   * Returns what to serialize instead of an instance of a class, or the instance itself. By default, an instance whose
   * class hides a field is refused.
   */
  readonly replaceInstance?: (instance: object, path: string, refuse: Refuse) => unknown;
}

/**
 * Serializes `value`, and throws if JSON would change a part of it. The work is bounded by the limit, however large the
 * value is.
 *
 * `JSON.stringify` drops functions and symbols, and changes other values (NaN becomes null, a Map becomes `{}`). Dates
 * and other values with a `toJSON` are serialized as what that returns. Symbols as keys are left out, because libraries
 * such as Prisma mark their objects with them.
 *
 * @param path how errors name the value, for example `payload`
 */
export function strictJson(value: unknown, path: string, rules: JsonRules): string {
  const traversal: Traversal = { rules, ancestors: new Set(), remainingBytes: rules.limit, extraStoredBytes: 0 };
  const text = JSON.stringify(copyValue(value, path, traversal));
  const size = Buffer.byteLength(text);
  if (size > rules.limit) return rules.tooLarge(size);
  const stored = size + traversal.extraStoredBytes;
  if (!rules.isJsonb || stored <= 2 * rules.limit) return text;
  return rules.refuse(
    path,
    `must be at most ${2 * rules.limit} bytes of JSON with its numbers written out; got ${stored}`,
  );
}

/** The state of one traversal of a value by {@link strictJson}. */
interface Traversal {
  readonly rules: JsonRules;
  /** The objects that contain the current value. They reveal cycles, and their number is the depth. */
  readonly ancestors: Set<object>;
  /**
   * An upper bound of the bytes that are left. Without it, sixty lists that each contain the next one twice would take
   * forever.
   */
  remainingBytes: number;
  /** The number of bytes that PostgreSQL adds to the output of `JSON.stringify`. */
  extraStoredBytes: number;
}

/** Throws if `bytes` more bytes of JSON would exceed the size limit. */
function requireBytesLeft(traversal: Traversal, bytes: number): void {
  if (bytes > traversal.remainingBytes) traversal.rules.tooLarge('more');
}

/** Counts `bytes` of JSON against the size limit, and throws if they exceed it. */
function countBytes(traversal: Traversal, bytes: number): void {
  requireBytesLeft(traversal, bytes);
  traversal.remainingBytes -= bytes;
}

/** Returns a copy of `value` that JSON represents unchanged, or throws for the first part that it can't. */
function copyValue(value: unknown, path: string, traversal: Traversal): unknown {
  const { refuse, isJsonb } = traversal.rules;
  if (typeof value === 'object' && value !== null) return copyObject(value, path, traversal);
  // Users of Prisma often give BigInt a `toJSON`.
  if (typeof value === 'bigint' && 'toJSON' in BigInt.prototype) return copyObject(Object(value), path, traversal);
  countBytes(traversal, typeof value === 'string' ? value.length : 1);
  switch (typeof value) {
    case 'string':
      return isJsonb ? storableText(value, path, refuse) : value;
    case 'number':
      if (!Number.isFinite(value)) return refuse(path, `must be a finite number; got ${value}`);
      return isJsonb ? countExpandedDigits(value, traversal) : value;
    case 'boolean':
    case 'object': // null
      return value;
    default:
      return refuse(
        path,
        `must be JSON; got ${typeof value === 'undefined' ? 'undefined (use null for no value)' : `a ${typeof value}`}`,
      );
  }
}

/** Adds the zeros that PostgreSQL writes instead of a number's exponent to the stored size, and returns the number. */
function countExpandedDigits(value: number, traversal: Traversal): number {
  if (Number.isSafeInteger(value)) return value;
  const text = String(value);
  const [, digits, exponent] = /^-?([\d.]+)e([+-]\d+)$/.exec(text) ?? [];
  if (digits === undefined) return value;
  const power = Number(exponent);
  const length = power > 0 ? power + 1 : digits.replace('.', '').length + 1 - power;
  traversal.extraStoredBytes += length + (value < 0 ? 1 : 0) - text.length;
  return value;
}

/** Validates and copies an object or array for JSON. It refuses cycles, excessive depth and invalid dates. */
function copyObject(value: object, path: string, traversal: Traversal): unknown {
  const { ancestors } = traversal;
  const { refuse } = traversal.rules;
  if (ancestors.has(value)) return refuse(path, 'must not contain itself');
  if (ancestors.size >= maxDepth) return refuse(path, `must not nest deeper than ${maxDepth} levels`);
  if (value instanceof Date && Number.isNaN(value.getTime())) return refuse(path, 'must be a valid date');
  ancestors.add(value);
  const copy = copyMembers(value, path, traversal);
  ancestors.delete(value);
  return copy;
}

/**
 * The empty prototype of copied objects, with which `__proto__` is an ordinary key. Objects without any prototype are
 * slower to fill and to serialize.
 */
const emptyPrototype = Object.create(null) as object;

/** Validates and copies the elements or properties of an object, or the result of its `toJSON`. */
function copyMembers(value: object, path: string, traversal: Traversal): unknown {
  const { refuse, mayLeaveOut, isJsonb, replaceInstance = storableInstance } = traversal.rules;
  // The length is checked before `toJSON`, which turns each byte of a Buffer into an element.
  if (Array.isArray(value) || Buffer.isBuffer(value)) requireBytesLeft(traversal, value.length);
  const replacement = isClassInstance(value) ? replaceInstance(value, path, refuse) : value;
  if (replacement !== value) return copyValue(replacement, path, traversal);
  if (hasToJson(value)) return copyValue(value.toJSON(''), path, traversal);
  countBytes(traversal, 1);
  if (Array.isArray(value)) {
    traversal.extraStoredBytes += Math.max(0, value.length - 1);
    return Array.from(value, (element, index) => copyValue(element, `${path}[${index}]`, traversal));
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== null && Object.prototype.toString.call(value) !== '[object Object]') {
    return refuse(path, `must be a plain object or an array; got a ${value.constructor?.name ?? 'special object'}`);
  }
  const copy = Object.create(emptyPrototype) as Record<string, unknown>;
  let properties = 0;
  for (const key of Object.keys(value)) {
    const element = (value as Record<string, unknown>)[key];
    if (element === undefined && mayLeaveOut) continue;
    countBytes(traversal, key.length);
    const isName = /^[A-Za-z_$][\w$]*$/.test(key);
    const shownKey = excerpt(key);
    if (!isName && isJsonb) storableText(key, `the key ${JSON.stringify(shownKey)} in ${path}`, refuse);
    copy[key] = copyValue(element, isName ? `${path}.${shownKey}` : `${path}[${JSON.stringify(shownKey)}]`, traversal);
    properties += 1;
  }
  traversal.extraStoredBytes += Math.max(0, 2 * properties - 1);
  return copy;
}

/** Refuses text that PostgreSQL can't store unchanged. */
export function storableText(text: string, path: string, refuse: Refuse): string {
  if (text.includes('\0')) refuse(path, 'must not contain U+0000, which PostgreSQL cannot store');
  if (/\p{Surrogate}/u.test(text)) refuse(path, 'must not contain half of a surrogate pair');
  return text;
}
