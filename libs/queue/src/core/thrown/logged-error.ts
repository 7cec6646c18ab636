import { inspect } from 'node:util';
import { withoutSecrets } from '../../../../options/src';
import { kindPattern } from '../delivery/outcome';
import { causesOf, isError, propertyOf } from './thrown';
import { classOf, safeMessage, statusCandidates } from './describe-thrown';

/** How many characters of each error's stack frames are logged. */
const maxLoggedFramesLength = 2_000;

/**
 * What is logged of a thrown value. The value itself isn't, because clients attach requests, bodies and parameters to
 * their errors.
 */
interface ErrorSummary {
  readonly name: string;
  readonly message: string;
  /** The stack of the error, followed by those of its causes. */
  readonly stack: string;
  /** The error code of the innermost cause that has one. */
  readonly code: string | number | undefined;
  /** The status of the reply that caused the error, such as an HTTP status. */
  readonly status: string | number | undefined;
}

/** A log entry about a thrown value. Nest's logger prints it as text, while structured loggers see its fields. */
export class LoggedError {
  /** The log line without the stack, in the field that pino takes for the message. */
  readonly msg: string;
  /** The summary of the error, in the field that pino takes for errors. */
  readonly err: ErrorSummary;
  /** The log line with the stack and the causes. */
  readonly #text: string;

  /**
   * @param prefix the beginning of the message
   * @param fields further properties for structured loggers
   */
  constructor(prefix: string, thrown: unknown, fields: object) {
    const chain = causesOf(thrown);
    const code = chain.map((error) => propertyOf(error, 'code')).findLast(isLoggableCode);
    const status = chain.flatMap(statusCandidates).find(isLoggableCode);
    const facts = Object.entries({ code, status }).filter(([, value]) => value !== undefined);
    const suffix = facts.length > 0 ? ` (${facts.map((fact) => fact.join(' ')).join(', ')})` : '';
    const causes = chain.slice(1).map((cause) => `\nCaused by ${formatHeadline(cause)}${loggableFrames(cause)}`);
    const headline = formatHeadline(thrown);
    const trace = loggableFrames(thrown) + causes.join('');
    this.msg = `${prefix}: ${headline}${suffix}`;
    this.#text = this.msg + trace;
    Object.assign(this, fields);
    const stack = headline + trace;
    const summary: ErrorSummary = { name: classOf(thrown), message: loggableMessage(thrown), stack, code, status };
    // pino takes an error's type from its constructor, and only without one from its name.
    this.err = Object.defineProperty(summary, 'constructor', { value: undefined });
  }

  /**
   * The value to pass to the logger: this object if `structuredErrors` is on, and otherwise its text.
   *
   * @param handlers the option of that name
   */
  entryFor(handlers: { readonly structuredErrors?: boolean | undefined } | undefined): this | string {
    return handlers?.structuredErrors ? this : this.#text;
  }

  /** The log line with the stack, in the field that winston takes for the message. */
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

/** Whether an error's code or status may be logged: a number or a short identifier, but no free text. */
const isLoggableCode = (value: unknown): value is string | number =>
  typeof value === 'number' || (typeof value === 'string' && kindPattern.test(value));

/** Replaces the control characters in a text for the log, except line breaks and tabs. */
const replaceControlCharacters = (text: string): string => text.replaceAll(/[^\P{Cc}\n\t]/gu, '\uFFFD');
/** The first line of an error in the log: its class and its message. */
const formatHeadline = (error: unknown): string => `${classOf(error)}: ${loggableMessage(error)}`;

/**
 * The message of a thrown value for the log. An object without a message may be a response, so only the names of its
 * fields are shown.
 */
function loggableMessage(error: unknown): string {
  const isData =
    typeof error === 'object' && error && !isError(error) && typeof propertyOf(error, 'message') !== 'string';
  try {
    if (!isData) return replaceControlCharacters(safeMessage(error));
    const fields = 'length' in error ? ['length'] : Object.keys(error);
    return replaceControlCharacters(safeMessage(`{ ${fields.slice(0, 20).join(', ')} }`));
  } catch {
    return '';
  }
}

/**
 * The frames of an error's stack for the log, without credentials. They stay as V8 wrote them, since source maps need
 * whole paths and columns.
 */
function loggableFrames(error: unknown): string {
  const stack = propertyOf(error, 'stack');
  if (typeof stack !== 'string') return '';
  const frames = stack.slice(-10 * maxLoggedFramesLength).match(/\n +at .*/g) ?? [];
  return replaceControlCharacters(withoutSecrets(frames.join(''), maxLoggedFramesLength));
}
