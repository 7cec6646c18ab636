import { toMailOptions } from '../compose/mail-options';
import { EmailOptionsError } from '../errors';
import type { EmailTransport } from '../transport';
import { MailerTransport, type NodemailerMailer } from './mailer-transport';

/** The mailer behind each result of {@link nodemailerTransport}. */
const mailersByTransport = new WeakMap<EmailTransport, NodemailerMailer>();

/**
 * Sends through a transporter of nodemailer, or through a provider's SDK behind a method `sendMail`. Turn its own
 * retries off.
 */
export function nodemailerTransport(mailer: NodemailerMailer): EmailTransport {
  if (typeof mailer?.sendMail !== 'function') {
    throw new EmailOptionsError('nodemailerTransport needs the result of createTransport(…), or a MailerService.');
  }
  let wrapped: MailerTransport | undefined;
  // The module uses the mailer directly. Only an application's transport that wraps this one calls `send`.
  const transport: EmailTransport = {
    async send(message, context) {
      wrapped ??= new MailerTransport('module', mailer, { from: message.from });
      return await wrapped.prepare({ id: context.id, mail: toMailOptions(message) }).send(context);
    },
  };
  mailersByTransport.set(transport, mailer);
  return transport;
}

/** Returns the mailer that was passed to {@link nodemailerTransport}, or undefined for any other transport. */
export const mailerOf = (transport: EmailTransport | undefined): NodemailerMailer | undefined =>
  transport && mailersByTransport.get(transport);
