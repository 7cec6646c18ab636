import type * as NestMail from '@nestjs/mail';
import { succeeded } from '../../../deliveries/src';
import { installAdvice } from '../../../options/src';
import { EmailOptionsError } from '../errors';
import { invalidEmail, type Refusal } from '../answers/answer';
import { judgeRefusal } from '../answers/judge';
import { readSmtpError } from '../answers/read-smtp';
import { resultOf } from '../answers/results';
import { withErrors } from '../answers/send-errors';
import type { EmailTransport } from '../transport';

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
        const verdict = judgeRefusal(readNestMailError(error, errors), { sender: from.address });
        return withErrors(resultOf(verdict), [error]);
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
 * Reads an error of `@nestjs/mail`. Over SMTP, it sends to all recipients or to none.
 *
 * @throws errors without a response, of which the queue stores only the code or class
 */
function readNestMailError(error: unknown, errors: typeof NestMail): Refusal {
  if (error instanceof errors.MailProviderError) {
    const { code, providerCode, message, retryAfterMs } = error;
    return { stage: 'request', status: code, code: providerCode, text: message, retryAfter: retryAfterMs };
  }
  if (error instanceof errors.MailSmtpError) {
    const response = [error.code, error.enhancedCode, error.response].filter(Boolean).join(' ');
    const command = ['MAIL FROM', 'RCPT TO', 'DATA', 'AUTH'].includes(error.command) ? error.command : 'CONN';
    return readSmtpError({ responseCode: error.code, command, response }).refusal;
  }
  if (error instanceof errors.MailMessageError) return invalidEmail;
  if (error instanceof errors.MailTimeoutError) return { stage: 'session', code: 'timeout' };
  throw error instanceof errors.MailConnectionError ? (error.cause ?? error) : error;
}
