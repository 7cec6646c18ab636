import type * as Mailer from '@nestjs-modules/mailer';
import type * as Nodemailer from 'nodemailer';
import type SMTPConnection from 'nodemailer/lib/smtp-connection';
import type XOAuth2 from 'nodemailer/lib/xoauth2';
import { installAdvice } from '../../../options/src';
import { EmailOptionsError } from '../errors';

/**
 * Loads the packages that only `EmailModule` needs, so that `outcomeOfSmtpError` works without them.
 *
 * @throws EmailOptionsError if one is missing
 */
export function loadMailer(): Pick<typeof Mailer, 'MailerService'> &
  Pick<typeof Nodemailer, 'createTransport'> & { SMTPConnection: typeof SMTPConnection; XOAuth2: typeof XOAuth2 } {
  try {
    return {
      MailerService: (require('@nestjs-modules/mailer') as typeof Mailer).MailerService,
      createTransport: (require('nodemailer') as typeof Nodemailer).createTransport,
      SMTPConnection: require('nodemailer/lib/smtp-connection') as typeof SMTPConnection,
      XOAuth2: require('nodemailer/lib/xoauth2') as typeof XOAuth2,
    };
  } catch (error) {
    const advice = installAdvice('@nestjs-modules/mailer@latest nodemailer', error);
    throw new EmailOptionsError(`EmailModule needs more packages. ${advice}.`, { cause: error });
  }
}
