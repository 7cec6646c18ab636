// A transport's error travels beside its outcome. Outcomes are stored and logged, so this file keeps the errors apart,
// and only `onSendError` gets them. `EmailSender` also passes it the error of an email that can't be built.
import type { Outcome } from '../../../deliveries/src';
import type { TransportResult } from '../transport';

/**
 * The transport's own errors behind each outcome, for the option `onSendError`. They can't be a field: an outcome is
 * stored and logged, and an error can quote an address. Nor can the result carry them, because an application's
 * transport passes on only the outcome of `outcomeOfSmtpError`.
 */
const errorsByOutcome = new WeakMap<Outcome, readonly unknown[]>();

/** The `error` in a result of `sendMail`, by the exception that was thrown for it. */
const returnedErrors = new WeakMap<object, unknown>();

/** Returns an exception for the `error` in a result of `sendMail`, which may be any value. */
export function exceptionFor(returned: unknown, headers: unknown): Error {
  const fields = typeof returned === 'object' && returned;
  const exception = Object.assign(new Error('sendMail has returned an error.'), { headers }, fields);
  returnedErrors.set(exception, returned);
  return exception;
}

/** Returns an error as the transport has thrown or returned it. */
export const originalError = (error: unknown): unknown => returnedErrors.get(error as object) ?? error;

/** Remembers the errors that have led to a result, and returns that result. */
export function withErrors(result: TransportResult, errors: readonly unknown[]): TransportResult {
  if (errors.length > 0) errorsByOutcome.set(result.outcome, errors);
  return result;
}

/** Returns the errors behind a result. A failure without one, as from an application's transport, gets its code. */
export function errorsOf({ outcome }: TransportResult): readonly unknown[] {
  const known = errorsByOutcome.get(outcome);
  if (known || (outcome?.type !== 'retry' && outcome?.type !== 'failed')) return known ?? [];
  return [Object.assign(new Error(`The transport has not sent the email (${outcome.kind}).`), { code: outcome.kind })];
}

/** Returns an error for each recipient that the result of a `sendMail` lists as rejected. */
export function errorsInReceipt(receipt: unknown): readonly unknown[] {
  const { rejectedErrors, rejected } = Object(receipt) as Readonly<Record<string, unknown>>;
  if (Array.isArray(rejectedErrors) && rejectedErrors.length > 0) return rejectedErrors;
  const recipients: unknown[] = Array.isArray(rejected) ? rejected : [];
  return recipients.map((recipient) =>
    Object.assign(new Error('The transport has rejected a recipient.'), { recipient }),
  );
}
