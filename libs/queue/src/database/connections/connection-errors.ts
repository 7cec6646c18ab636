// Classifies the errors of PostgreSQL and its drivers. `clients/errors.ts` has those of the application's clients.
import { DatabaseUnreachableError } from '../../core/errors';
import { classNameOf, isError, propertyOf } from '../../core/thrown/thrown';
import { isRefusedAttempt } from './connection-refusals';
import { isOfPasswordFunction } from './missing-password';

/** Whether an error means that PostgreSQL is unavailable, as opposed to a statement that it refused. */
export function isOutage(error: unknown): boolean {
  const code = propertyOf(error, 'code');
  if (typeof code !== 'string' || code.length !== 5 || isRefusedAttempt(error)) return true;
  if (isOfPasswordFunction(error)) return true;
  // SQLSTATE classes: 08 connection, 28 login, 3D database name, 53 resources, 57 operator intervention (shut-down,
  // crash, cancel), 58 system, XX000 internal. XX001 and XX002 are damaged rows, which concern only the statements that
  // read them.
  return /^(08|28|3D|53|57|58|XX000)/.test(code) || code === 'EPIPE';
}

/**
 * Returns an error's SQLSTATE or system error code, otherwise the name of its class. This is safe to log, unlike a
 * message, which may contain values.
 */
export function codeOf(error: unknown): string {
  const code = propertyOf(error, 'code');
  // A hook of the application may throw an error with any code.
  if (typeof code === 'string' && /^[A-Za-z0-9_.:-]{1,64}$/.test(code)) return code;
  return isError(error) ? (classNameOf(error) ?? 'Error') : typeof error;
}

/** Matches the messages of the errors that drivers throw without a code if a connection fails or is lost. */
const lostConnectionPattern =
  /^(Connection terminated|timeout exceeded when trying to connect|Query read timeout|Client has encountered|server closed the connection|(FATAL: +)?terminating connection)/;

/**
 * Whether a statement failed because its connection was closed, reset or timed out. 08P01 (protocol violation) is left
 * out, because a wrong statement can cause it.
 */
export function isConnectionLost(error: unknown): boolean {
  const code = propertyOf(error, 'code');
  if (typeof code === 'string') return /^(E[A-Z]+$|080|57P0)/.test(code);
  return lostConnectionPattern.test(String(propertyOf(error, 'message')));
}

/** Whether PostgreSQL has refused a statement because the role lacks a right (insufficient_privilege). */
export const isMissingRight = (error: unknown): boolean => propertyOf(error, 'code') === '42501';

/** Whether a statement has run out of time, in PostgreSQL (57014) or in the driver. */
export const isStatementTimeout = (error: unknown): boolean =>
  propertyOf(error, 'code') === '57014' || propertyOf(error, 'message') === 'Query read timeout';

/** Whether an error of a statement on the application's connections means that PostgreSQL could not be reached. */
export function isUnreachable(error: unknown): boolean {
  if (error instanceof DatabaseUnreachableError) return true;
  const { code, message, name } = Object(error) as { code?: unknown; message?: unknown; name?: unknown };
  // TypeORM throws this if the connection was lost between two statements of a transaction.
  if (typeof name === 'string' && name.endsWith('AlreadyReleasedError')) return true;
  // Node's own errors, such as ERR_INVALID_ARG_TYPE, are programming errors.
  if (typeof code === 'string') return !code.startsWith('ERR_') && isOutage(error);
  return typeof message === 'string' && lostConnectionPattern.test(message);
}
