import { failed, retry, succeeded } from 'nest-deliveries';
import { encodedAddress } from '../compose/address';
import { EmailOptionsError } from '../errors';
import { toSendMailOptions } from '../smtp/mail-options';
import { logRejectedCopies, type RelayFailure, resultOfSmtpError } from '../answers/smtp-errors';
import type { EmailTransport, TransportResult } from '../transport';
import { isInvalidMessage, outcomeOfSuppression, sendOnce } from './mailer-versions';
import { resultOfProviderError } from './provider-error';

/** A transporter of nodemailer, or the `MailerService` of `@nestjs-modules/mailer`. */
export interface NodemailerMailer {
  sendMail(message: any): Promise<any>;
}

/** The properties of the result of `sendMail` that are used here. */
interface SendReceipt extends Pick<RelayFailure, 'rejectedErrors'> {
  readonly rejected?: readonly unknown[];
  readonly response?: unknown;
  readonly messageId?: unknown;
}

/** The properties of errors of nodemailer, the AWS SDK and other HTTP clients that are used here. */
interface TransportError extends Error {
  readonly command?: unknown;
  readonly $metadata?: { readonly httpStatusCode?: number };
  readonly statusCode?: unknown;
  readonly status?: unknown;
  readonly code?: unknown;
  /** The provider's name for the error, from the mailer's own HTTP transports. */
  readonly providerCode?: unknown;
  readonly retryAfterMs?: number;
  readonly response?: { readonly status?: unknown; readonly statusCode?: unknown };
}

/** The mailer behind each result of {@link nodemailerTransport}. */
const mailersByTransport = new WeakMap<EmailTransport, NodemailerMailer>();

/**
 * Sends through a transporter of nodemailer, such as the one for Amazon SES. Turn its own retries off. If `EmailModule`
 * has no option `kinds`, the transporter sends the options of `sendMail` that your handlers return.
 */
export function nodemailerTransport(mailer: NodemailerMailer): EmailTransport {
  if (typeof mailer?.sendMail !== 'function') {
    throw new EmailOptionsError('nodemailerTransport needs the result of createTransport(…), or a MailerService.');
  }
  const transport: EmailTransport = {
    async send(message, { id }) {
      try {
        // The signal isn't passed on: aborting a message that the relay already has would cause a second copy.
        const mail = toSendMailOptions(message, (bytes) => bytes);
        const receipt = Object(await sendOnce(mailer, mail)) as SendReceipt;
        const suppression = outcomeOfSuppression(mailer, receipt, message.to);
        if (suppression) return { outcome: suppression };
        // The copies have arrived, so a retry would repeat them.
        if (receipt.rejected?.includes(encodedAddress(message.to))) return { outcome: failed('partly_accepted') };
        logRejectedCopies(id, receipt.rejectedErrors);
        return { outcome: succeeded(), providerId: readProviderId(receipt) };
      } catch (error) {
        if (isInvalidMessage(Object(error) as Error)) return { outcome: failed('invalid_email') };
        const result = resultOfTransportError(Object(error) as TransportError, message.from.address);
        // If an error has no response, the queue stores only its code or class.
        if (!result) throw error;
        return result;
      }
    },
  };
  mailersByTransport.set(transport, mailer);
  return transport;
}

/**
 * Returns the transporter that was passed to {@link nodemailerTransport}. Returns undefined for other transports, and
 * for a `MailerService`, which the module uses directly.
 */
export function transporterOf(transport: EmailTransport | undefined): NodemailerMailer | undefined {
  const mailer = transport && mailersByTransport.get(transport);
  return mailer && !('mailerOptions' in mailer) ? mailer : undefined;
}

/**
 * Returns the provider's id of an accepted message. The transport for SES has the id in `response`, where SMTP has its
 * reply.
 */
export function readProviderId({ response, messageId }: SendReceipt): string | undefined {
  const id = response ?? messageId;
  return typeof id === 'string' && /^\S+$/.test(id) ? id : undefined;
}

/**
 * Maps an error of a nodemailer transport to a result. Returns undefined if it comes from neither SMTP nor a provider's
 * response.
 */
export function resultOfTransportError(error: TransportError, sender: string | undefined): TransportResult | undefined {
  if (error.command !== undefined) return resultOfSmtpError(error, sender);
  if (error.name === 'CredentialsProviderError') return { outcome: retry(error.name), refused: 'login' };
  const { $metadata, statusCode, response, code, providerCode = error.name, retryAfterMs } = error;
  const status = [
    $metadata?.httpStatusCode,
    statusCode,
    error.status,
    response?.status,
    response?.statusCode,
    code,
  ].find((candidate): candidate is number => typeof candidate === 'number' && candidate >= 100 && candidate < 600);
  if (status === undefined) return undefined;
  return resultOfProviderError(
    { status, code: providerCode, text: error.message ?? '', retryAfter: retryAfterMs },
    sender,
  );
}
