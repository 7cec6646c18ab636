// Replaces the driver's errors on the connections of `OwnDatabase` with errors that say what to do.
import { DatabaseUnreachableError, RequestTimeoutError } from '../../core/errors';
import { isError, propertyOf } from '../../core/thrown/thrown';
import { isOfPasswordFunction, passwordProblemOf } from './missing-password';
import { obstacleInWords } from './obstacles';
import { tlsProblemOf } from './tls-errors';
import { codeOf } from './connection-errors';

/** How long after the server's timeout the client gives up. A frozen connection never reports the server's timeout. */
export const clientTimeoutMarginMs = 2_000;

/** The time limits of a statement: on the server, in the client, and for its connection. */
interface TimeLimits {
  readonly serverMs: number;
  readonly queryMs: number | undefined;
  readonly connectMs: number;
}

/** Explains an error of a transaction's first round trip, which may have had to open the connection. */
export function explainFirstError(error: unknown, limits: TimeLimits): unknown {
  const password = passwordProblemOf(error);
  // The application may catch the error of its password function by its class.
  if (password && isOfPasswordFunction(error)) return error;
  if (password) return new Error(obstacleInWords(password), { cause: error });
  const tls = tlsProblemOf(error);
  // The driver's message names no setting. The error keeps its class and its code.
  if (tls && isError(error)) error.message = `${error.message}. ${obstacleInWords(tls)}`;
  return explainTimeout(error, limits);
}

/** Replaces a timeout with an error that says what to do, and returns any other error as it is. */
export function explainTimeout(
  error: unknown,
  { serverMs, queryMs = clientTimeoutMarginMs, connectMs }: TimeLimits,
): unknown {
  // 57014: query_canceled
  if (codeOf(error) === '57014') return new RequestTimeoutError(serverMs, { cause: error });
  // The driver's own timeouts have no code.
  const isDriverTimeout =
    isError(error) && propertyOf(error, 'code') === undefined && error.message.includes('timeout');
  if (!isDriverTimeout) return error;
  const waitedMs = error.message.startsWith('Query') ? queryMs : connectMs;
  const message = `PostgreSQL did not respond within ${waitedMs / 1_000} s. Try again when it does.`;
  return new DatabaseUnreachableError(message, { cause: error });
}
