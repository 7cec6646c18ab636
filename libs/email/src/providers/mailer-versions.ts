import { type Outcome, skipped } from 'nest-deliveries';
import { isSameAddress } from '../compose/address';
import type { MailerOptions } from '../transport';

/*
 * `MailerService` of `@nestjs-modules/mailer` has a time limit since version 2. Version 4 also retries, drops
 * suppressed recipients, and wraps the errors of its transports.
 */

/** The members of `MailerService` that are used here. A transporter or a mock has only `sendMail`. */
interface Mailer {
  sendMail(mail: MailerOptions): Promise<unknown>;
  readonly mailerOptions?: { readonly sendTimeout?: number; readonly suppress?: unknown; readonly intercept?: unknown };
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
export function loadMailerPackage(): MailerPackage | undefined {
  try {
    loaded ??= { mailerPackage: require('@nestjs-modules/mailer') as MailerPackage };
  } catch {
    loaded = { mailerPackage: undefined };
  }
  return loaded.mailerPackage;
}

/**
 * Calls the mailer's `sendMail` so that it sends at most one copy: without its retries, and without its time limit, at
 * which it rejects but goes on sending.
 *
 * @throws the transport's own error, also if the mailer has wrapped it
 */
export async function sendOnce(mailer: Mailer, mail: MailerOptions): Promise<unknown> {
  const hasTimeLimit = Boolean(mail['timeout'] ?? mailer.mailerOptions?.sendTimeout);
  try {
    return await mailer.sendMail({
      ...mail,
      ...(hasTimeLimit && { timeout: 0 }),
      ...(mayRetry(mailer) && { retry: false }),
    });
  } catch (error) {
    throw unwrapError(error);
  }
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
export function outcomeOfSuppression(mailer: Mailer, receipt: object, to: string): Outcome | undefined {
  const { suppressed, envelope } = receipt as SuppressionReceipt;
  const { suppress, intercept } = mailer.mailerOptions ?? {};
  const hasRecipient = (addresses: unknown[]): boolean => addresses.some((other) => isSameAddress(String(other), to));
  const isListed = Array.isArray(suppressed) && hasRecipient(suppressed);
  const isLeftOut = Boolean(suppress) && !intercept && Array.isArray(envelope?.to) && !hasRecipient(envelope.to);
  return isListed || isLeftOut ? skipped('suppressed') : undefined;
}

/** Whether the mailer's own validation has refused an email. Its next attempt would be refused too. */
export const isInvalidMessage = ({ name }: { readonly name?: unknown }): boolean => name === 'MailerMessageError';
