import { types } from 'node:util';
import { type Outcome, skipped } from '../../../deliveries/src';
import { exceptionFor } from '../answers/send-errors';
import { isSameAddress } from '../compose/address';
import type { MailerOptions } from '../transport';
import { settingsOf } from './mailer-members';

/*
 * `MailerService` of `@nestjs-modules/mailer` has a time limit since version 2. Version 4 also retries, drops
 * suppressed recipients, and wraps the errors of its transports.
 */

/** A `MailerService`, a transporter, or a wrapper or mock of one. */
interface Mailer {
  sendMail(mail: MailerOptions): Promise<unknown>;
}

/** The properties of the result of `sendMail` that show whether a recipient was suppressed. */
interface SuppressionReceipt {
  /** The dropped addresses. The mailer lists them only if no recipient was left. */
  readonly suppressed?: unknown;
  readonly envelope?: { readonly to?: unknown };
}

/** The exports of `@nestjs-modules/mailer` that are used here. */
interface MailerPackage {
  readonly MailerService: Function;
  /** Exists since version 4. */
  readonly MailerError?: Function;
}

/** The result of {@link loadMailerPackage}, because Node doesn't cache that a package is missing. */
let loaded: { readonly mailerPackage: MailerPackage | undefined } | undefined;

/** Returns the exports of `@nestjs-modules/mailer`, if it is installed. */
function loadMailerPackage(): MailerPackage | undefined {
  try {
    loaded ??= { mailerPackage: require('@nestjs-modules/mailer') as MailerPackage };
  } catch {
    loaded = { mailerPackage: undefined };
  }
  return loaded.mailerPackage;
}

/** Returns the class `MailerService`, if its package is installed. */
export const mailerServiceClass = (): Function | undefined => loadMailerPackage()?.MailerService;

/**
 * Calls the mailer's `sendMail` so that it sends at most one copy: without its retries, and without its time limit, at
 * which it rejects but goes on sending.
 *
 * @throws the transport's own error, also if the mailer has wrapped it, or the transport has returned it
 */
export async function sendOnce(mailer: Mailer, mail: MailerOptions): Promise<unknown> {
  const hasTimeLimit = Boolean(mail['timeout'] ?? settingsOf(mailer).sendTimeout);
  try {
    const result = await mailer.sendMail({
      ...mail,
      ...(hasTimeLimit && { timeout: 0 }),
      ...(mayRetry(mailer) && { retry: false }),
    });
    throwReturnedError(result);
    return result;
  } catch (error) {
    throw unwrapError(error);
  }
}

/** Throws the error in a result such as Resend's `{ data: null, error }`, unless that has a sign of acceptance too. */
function throwReturnedError(result: unknown): void {
  const { error, messageId, data, accepted, headers } = Object(result) as Readonly<Record<string, unknown>>;
  const isAccepted = messageId || data || (Array.isArray(accepted) && accepted.length > 0);
  if (isAccepted) return;
  const thrown = [result, error].find(types.isNativeError);
  if (thrown) throw thrown;
  if (error) throw exceptionFor(error, headers);
}

/**
 * Whether the mailer is of version 4 or later, or may be the application's wrapper around one. Earlier versions would
 * hand the option `retry` to their transports.
 */
function mayRetry(mailer: Mailer): boolean {
  return 'retry' in mailer || loadMailerPackage()?.MailerError !== undefined;
}

/** Returns the error that the mailer has wrapped, which has the platform's code or the provider's status. */
function unwrapError(error: unknown): unknown {
  const { name, message, cause } = Object(error) as Partial<Error>;
  const isWrapper = /^Mailer\w*Error$/.test(String(name)) && (Object(cause) as Partial<Error>).message === message;
  return isWrapper && cause ? cause : error;
}

/**
 * Returns the outcome of an email whose recipient `to` the mailer has suppressed, or undefined if it hasn't. If only
 * copies were sent, the envelope shows that, unless the mailer redirects emails.
 */
export function outcomeOfSuppression(mailer: Mailer, receipt: unknown, to: string | undefined): Outcome | undefined {
  if (to === undefined) return undefined;
  const { suppressed, envelope } = Object(receipt) as SuppressionReceipt;
  const { suppress, intercept } = settingsOf(mailer);
  const hasRecipient = (addresses: unknown[]): boolean => addresses.some((other) => isSameAddress(String(other), to));
  const isListed = Array.isArray(suppressed) && hasRecipient(suppressed);
  const isLeftOut = Boolean(suppress) && !intercept && Array.isArray(envelope?.to) && !hasRecipient(envelope.to);
  return isListed || isLeftOut ? skipped('suppressed') : undefined;
}
