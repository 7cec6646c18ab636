// @nestjs-modules/mailer types its option `defaults` as the options of a transport. It passes them on as the defaults of
// each message, whose fields nodemailer 10 doesn't list there. These are the ones that tests set.
import 'nodemailer';

declare module 'nodemailer' {
  interface TransportOptions {
    from?: string | { name: string; address: string };
    replyTo?: string;
  }
}
