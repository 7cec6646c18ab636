import { inspect } from 'node:util';
import { kindPattern } from '../delivery/outcome';
import { causesOf, isError, originalCodeOf, propertyOf } from '../process/thrown';
import { classOf, messageOf, statusesOf } from './describe-thrown';
import { withoutSecrets } from './without-secrets';

/** Of the frames of each error, in characters. */
const longestFrames = 2_000;

/**
 * What is logged of a thrown value. The value itself isn't, because clients attach requests, bodies and parameters to
 * their errors.
 */
interface ErrorSummary {
  readonly name: string;
  readonly message: string;
  /** With those of its causes. */
  readonly stack: string;
  /** Of the innermost cause that has one. */
  readonly code: string | number | undefined;
  readonly status: string | number | undefined;
}

/** A log entry about a thrown value. Nest's logger prints it as text, while structured loggers see its fields. */
export class LoggedError {
  /** The fields that pino takes for the message and the error. */
  readonly msg: string;
  readonly err: ErrorSummary;
  readonly #text: string;

  /** @param lead begins the message */
  constructor(lead: string, thrown: unknown, fields: object) {
    const chain = causesOf(thrown);
    const code = chain.map(originalCodeOf).findLast(isName);
    const status = chain.flatMap(statusesOf).find(isName);
    const facts = Object.entries({ code, status }).filter(([, value]) => value !== undefined);
    const suffix = facts.length > 0 ? ` (${facts.map((fact) => fact.join(' ')).join(', ')})` : '';
    const causes = chain.slice(1).map((cause) => `\nCaused by ${headOf(cause)}${framesOf(cause)}`);
    const [head, rest] = [headOf(thrown), framesOf(thrown) + causes.join('')];
    this.msg = `${lead}: ${head}${suffix}`;
    this.#text = this.msg + rest;
    Object.assign(this, fields);
    const summary: ErrorSummary = { name: classOf(thrown), message: textOf(thrown), stack: head + rest, code, status };
    // pino takes an error's type from its constructor, and only without one from its name.
    this.err = Object.defineProperty(summary, 'constructor', { value: undefined });
  }

  /**
   * What the logger gets.
   *
   * @param handlers the option of that name
   */
  entryFor(handlers: { readonly structuredErrors?: boolean | undefined } | undefined): this | string {
    return handlers?.structuredErrors ? this : this.#text;
  }

  /** Where winston looks for the text. */
  get message(): string {
    return this.#text;
  }

  toString(): string {
    return this.#text;
  }

  [inspect.custom](): string {
    return this.#text;
  }
}

const isName = (value: unknown): value is string | number =>
  typeof value === 'number' || (typeof value === 'string' && kindPattern.test(value));

const printable = (text: string): string => text.replaceAll(/[^\P{Cc}\n\t]/gu, '\uFFFD');
const headOf = (error: unknown): string => `${classOf(error)}: ${textOf(error)}`;

/** An object without a message may be a response, so only the names of its fields are shown. */
function textOf(error: unknown): string {
  const isData =
    typeof error === 'object' && error && !isError(error) && typeof propertyOf(error, 'message') !== 'string';
  try {
    if (!isData) return printable(messageOf(error));
    const fields = 'length' in error ? ['length'] : Object.keys(error);
    return printable(messageOf(`{ ${fields.slice(0, 20).join(', ')} }`));
  } catch {
    return '';
  }
}

/** As V8 wrote them, since source maps need whole paths and columns. */
function framesOf(error: unknown): string {
  const stack = propertyOf(error, 'stack');
  if (typeof stack !== 'string') return '';
  const frames = stack.slice(-10 * longestFrames).match(/\n +at .*/g) ?? [];
  return printable(withoutSecrets(frames.join(''), longestFrames));
}
