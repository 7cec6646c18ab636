import { isNativeError } from 'node:util/types';
import { DeliveriesLogger } from '../../../../options/src';
import { framesOf, frameText } from '../../../../queue/src';

/** How many stack frames of a format's error are logged. */
const maxLoggedFrames = 5;
/** The minimum time between two log lines about the same function of a format. */
const logIntervalMs = 60_000;

/** A mistake in the application's format or `legacyHeaders`. Its message contains no secret, body or header value. */
export class FormatError extends Error {
  /**
   * @param option the faulty option below `endpoints`, such as `formats.acme.body`
   * @param problem such as `threw TypeError`
   * @param frames where the application's code threw
   */
  constructor(
    readonly option: string,
    problem: string,
    readonly frames: readonly string[] = [],
  ) {
    super(`endpoints.${option} ${problem}`);
  }
}

/**
 * Runs a format's function or `legacyHeaders`, and converts what it throws into an error without secrets.
 *
 * @throws FormatError
 */
export function callApplication<T>(option: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    if (error instanceof FormatError) throw error;
    if (!isNativeError(error)) throw new FormatError(option, `threw ${typeof error}`);
    // The error's message is left out, because it can quote a body or a secret, as that of `JSON.parse` does.
    const frames = framesOf(String(error.stack), error.message).slice(0, maxLoggedFrames);
    const className = error.name === 'Error' ? error.constructor.name : error.name;
    throw new FormatError(option, `threw ${className}`, frames.map(frameText));
  }
}

/** Returns an error if a function returned a promise, and keeps that promise's rejection from ending the process. */
export function errorIfPromise(option: string, result: unknown): FormatError | undefined {
  if (typeof Object(result).then !== 'function') return undefined;
  Promise.resolve(result).catch(() => undefined);
  return new FormatError(option, 'returned a promise, but must not be async');
}

/** Logs each faulty function at most once a minute, because it usually fails for every message. */
export class FormatErrorLog {
  private readonly logger = new DeliveriesLogger('Webhooks');
  /** When each faulty option was last logged, in ms since 1970. */
  private readonly loggedAt = new Map<string, number>();

  /**
   * Logs a format's error, unless the same option was logged in the last minute.
   *
   * @param consequence a sentence that says what happened to the message
   */
  add(error: FormatError, about: { readonly type: string; readonly endpointId: string }, consequence: string): void {
    const now = Date.now();
    const lastLoggedAt = this.loggedAt.get(error.option) ?? -Infinity;
    if (Math.abs(now - lastLoggedAt) < logIntervalMs) return;
    this.loggedAt.set(error.option, now);
    const frames = error.frames.map((frame) => `\n    at ${frame}`).join('');
    this.logger.error(`${error.message} (type ${about.type}, endpoint ${about.endpointId}). ${consequence}${frames}`);
  }
}
