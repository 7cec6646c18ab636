import type * as NestMail from '@nestjs/mail';
import { failed, retry, succeeded } from 'nest-deliveries';
import { installAdvice } from '../../../options/src';
import { EmailOptionsError } from '../errors';
import { resultOfSmtpError } from '../answers/smtp-errors';
import type { EmailTransport, TransportResult } from '../transport';
import { resultOfProviderError } from './provider-error';

/** The `Mailer` of `@nestjs/mail`. Declared here so that the package stays optional. */
export interface NestMailer {
  send(message: any): Promise<{ readonly providerMessageId?: string }>;
}

/**
 * Sends through the `Mailer` of `@nestjs/mail`: Resend, Postmark, SendGrid or Amazon SES. Turns its retries off for
 * these messages, and passes the delivery's id as the idempotency key.
 */
export function nestMail(mailer: NestMailer): EmailTransport {
  if (typeof mailer?.send !== 'function') {
    throw new EmailOptionsError('nestMail needs the Mailer of @nestjs/mail. Add inject: [Mailer] to forRootAsync.');
  }
  const errors = loadErrorClasses();
  return {
    async send(message, { id, signal }) {
      const { from, to, cc, bcc, names, replyTo, subject, text, html, headers, attachments = [] } = message;
      try {
        const { providerMessageId } = await mailer.send({
          from: { ...from, name: from.name || undefined },
          to: { address: to, name: names?.[to] },
          cc: cc?.map((address) => ({ address, name: names?.[address] })),
          bcc: bcc?.map((address) => ({ address })),
          replyTo: replyTo && { ...replyTo, name: replyTo.name || undefined },
          subject,
          text: text || undefined,
          html: html || undefined,
          headers,
          // `@nestjs/mail` refuses media types with parameters.
          attachments: attachments.map(({ name, type, content, cid }) => ({
            filename: name || 'attachment',
            contentType: type?.split(';')[0],
            content,
            cid,
          })),
          idempotencyKey: id,
          retry: false,
          signal,
        });
        return { outcome: succeeded(), providerId: providerMessageId };
      } catch (error) {
        return resultOfNestMailError(error, from.address, errors);
      }
    },
  };
}

/** Loads the optional package `@nestjs/mail` for its error classes. */
function loadErrorClasses(): typeof NestMail {
  try {
    return require('@nestjs/mail') as typeof NestMail;
  } catch (error) {
    throw new EmailOptionsError(`nestMail needs another package. ${installAdvice('@nestjs/mail', error)}.`, {
      cause: error,
    });
  }
}

/**
 * Maps an error of `@nestjs/mail` to a result.
 *
 * @throws errors without a response, of which the queue stores only the code or class
 */
function resultOfNestMailError(error: unknown, sender: string, errors: typeof NestMail): TransportResult {
  if (error instanceof errors.MailProviderError) {
    const { code, providerCode, message, retryAfterMs } = error;
    return resultOfProviderError({ status: code, code: providerCode, text: message, retryAfter: retryAfterMs }, sender);
  }
  if (error instanceof errors.MailSmtpError) {
    const response = [error.code, error.enhancedCode, error.response].filter(Boolean).join(' ');
    const command = ['MAIL FROM', 'RCPT TO', 'DATA'].includes(error.command) ? error.command : 'CONN';
    return resultOfSmtpError({ responseCode: error.code, command, response }, sender);
  }
  if (error instanceof errors.MailMessageError) return { outcome: failed('invalid_email') };
  if (error instanceof errors.MailTimeoutError) return { outcome: retry('timeout') };
  throw error instanceof errors.MailConnectionError ? (error.cause ?? error) : error;
}
