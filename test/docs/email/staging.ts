// The recipe for staging in docs/guide/email.md. test/email/staging.slow.spec.ts sends through it.
import { MAILER_OPTIONS, MAILER_TRANSPORT_FACTORY, type MailerOptions } from '@nestjs-modules/mailer';
import { createTransport, type Transporter } from 'nodemailer';

const inbox = 'staging@example.com';
const staffDomains = ['example.com'];

export function limitRecipients<T extends Transporter>(transporter: T, mode = process.env.EMAIL_TO): T {
  if (mode === 'everyone') return transporter;
  if (mode !== 'inbox' && mode !== 'staff') throw new Error('Set EMAIL_TO to inbox, staff or everyone.');
  if (!transporter.transporter?.name.startsWith('SMTP')) throw new Error('Use SMTP in staging.');
  const isStaff = (address: string) => staffDomains.includes(address.replace(/^[\w.+-]+@/, '').toLowerCase());
  return transporter.use('stream', ({ message }, done) => {
    const envelope = message.getEnvelope();
    const to = envelope.to.map((address) => (mode === 'staff' && isStaff(address) ? address : inbox));
    message.setHeader({ To: to, Cc: '', Bcc: '', 'X-Original-To': envelope.to.join(', ') });
    message.setEnvelope({ ...envelope, to });
    done();
  });
}

export const limitedTransports = {
  provide: MAILER_TRANSPORT_FACTORY,
  inject: [MAILER_OPTIONS],
  useFactory: ({ transport, defaults }: MailerOptions) => ({
    createTransport: (options: any = transport) => limitRecipients(createTransport(options, defaults)),
  }),
};
