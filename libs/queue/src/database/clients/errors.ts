import { TransactionRequiredError } from '../../core/errors';
import { causesOf, propertyOf } from '../../core/thrown/thrown';
import type { ErrorSigns } from './adapter';
import type { Fate } from './application-pool';
import { adapters } from './registry';

/** Collects the signs by which the adapters recognize one kind of client error. */
const collectErrorSigns = (kind: 'ended' | 'committed' | 'rolledBack' | 'poolTimeout'): ErrorSigns[] =>
  adapters.flatMap(({ errors }) => errors?.[kind] ?? []);

/** Whether an error's name or message matches the signs. */
function matchesSigns(error: unknown, signs: ErrorSigns): boolean {
  return (['name', 'message'] as const).some((part) => {
    const text = propertyOf(error, part);
    return typeof text === 'string' && signs[part]?.test(text);
  });
}

/** Whether a client has refused a statement because the transaction has ended. */
export function isEndedError(error: unknown): boolean {
  const code = propertyOf(error, 'code');
  const cause = propertyOf(error, 'cause');
  // Some clients wrap the module's own refusal.
  if (cause instanceof TransactionRequiredError) return true;
  // Errors of PostgreSQL have an SQLSTATE, and their text doesn't count.
  if (/^[0-9A-Z]{5}$/.test(String(code))) return collectErrorSigns('ended').some((signs) => signs.code === code);
  return collectErrorSigns('ended').some((signs) => matchesSigns(error, signs)) || (!!cause && isEndedError(cause));
}

/** Returns how a transaction has ended, if the error with which a client refused a statement reveals that. */
export function fateInError(error: unknown): Fate | undefined {
  const says = (kind: 'committed' | 'rolledBack'): boolean =>
    causesOf(error).some((cause) => collectErrorSigns(kind).some((signs) => matchesSigns(cause, signs)));
  if (says('committed')) return 'committed';
  return says('rolledBack') ? 'rolled back' : undefined;
}

/** Whether a client's pool had no connection in time. It doesn't look at the error's cause. */
export const isPoolTimeoutError = (error: unknown): boolean =>
  collectErrorSigns('poolTimeout').some((signs) => matchesSigns(error, signs));

/** Whether PostgreSQL has answered with this SQLSTATE, however the client has wrapped its error. */
export const hasSqlState = (error: unknown, state: string): boolean =>
  [error, propertyOf(error, 'cause')].some((candidate) => propertyOf(candidate, 'code') === state) ||
  adapters.some(({ errors }) => errors?.hasSqlState?.(error, state));

/** Whether an error is PostgreSQL's "current transaction is aborted" (25P02, `in_failed_sql_transaction`). */
export const isAbortedError = (error: unknown): boolean => hasSqlState(error, '25P02');

/** Whether an error is a serialization failure (40001) or a deadlock (40P01), after which applications retry. */
export const isConflictError = (error: unknown): boolean => hasSqlState(error, '40001') || hasSqlState(error, '40P01');
