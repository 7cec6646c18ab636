import { SendEmailCommand, SESv2Client } from '@aws-sdk/client-sesv2';
import { MailerModule } from '@nestjs-modules/mailer';
import { PostmarkTransport, ResendTransport, SendGridTransport, SesTransport, SmtpTransport } from '@nestjs/mail';
import { MailService } from '@sendgrid/mail';
import { type EmailTransport, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { ServerClient } from 'postmark';
import { Resend } from 'resend';
import { type MailOptions, receiptTo } from './harness';
import { from } from '../../support/channels/email-kinds';
import { throughNestMail } from './provider';

/** `createTransport` of each major version that is installed. */
export const nodemailers = {
  8: require('nodemailer-8').createTransport as typeof createTransport,
  11: require('nodemailer-11').createTransport as typeof createTransport,
};

export type Server = 'smtp' | 'ses' | 'postmark' | 'sendgrid' | 'mailgun' | 'resend';

/** A way to send email: the server that it talks to on this port of loopback, and the options for `useMail`. */
export interface Way {
  readonly server: Server;
  readonly options: (port: number, timeoutMs: number) => MailOptions | Promise<MailOptions>;
}

/** The parts of an email that tests vary. */
export interface Letter {
  readonly to: string;
  readonly from?: { name: string; address: string };
  readonly cc?: string[];
  readonly bcc?: string[];
}

const host = '127.0.0.1';
const urlOf = (port: number): string => `http://${host}:${port}`;
const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' };
const addressOf = (mailbox: any): string => mailbox.address ?? mailbox;

/** The payload of `useMail` for a letter. */
export const letter = (given: Letter): string => JSON.stringify(given);

/** Sends letters as emails of a kind. */
function asKind(email: MailOptions['email']): MailOptions {
  const message = (payload: string) => {
    const { to, ...extras } = JSON.parse(payload);
    return receiptTo(to, extras);
  };
  return { email, message };
}

/** Sends letters as options of `sendMail`. */
function asOptions(email: MailOptions['email']): MailOptions {
  const message = (payload: string) => ({ subject: 'Hello', text: 'Hello.', ...JSON.parse(payload) });
  return { isMailerOnly: true, email: { ...(email?.transport && { from }), ...email }, message };
}

const smtpOptions = (port: number, socketTimeout: number) => ({
  host,
  port,
  socketTimeout,
  auth: { user: 'user', pass: 's3cret' },
});

function sesClient(port: number, requestTimeout: number): SESv2Client {
  const client = new SESv2Client({
    region: 'eu-west-1',
    credentials,
    endpoint: urlOf(port),
    maxAttempts: 1,
    defaultsMode: 'standard',
    requestHandler: { requestTimeout, throwOnRequestTimeout: true },
  });
  // Under Jest, the errors of Node fail the SDK's `instanceof Error`, and it would replace them with their text.
  client.middlewareStack.add(
    (next) => (request) =>
      next(request).catch((error: any) => {
        throw error instanceof Object ? error : Object.assign(new Error(error.message), error);
      }),
    { step: 'deserialize' },
  );
  return client;
}

type Send = (mail: { from: string; to: string; subject: string; text: string }) => Promise<unknown>;

/** The providers' own SDKs, called as an application would call them, without any handling of errors. */
const sdks: Record<Exclude<Server, 'smtp'>, (port: number, timeoutMs: number) => Send> = {
  ses(port, timeoutMs) {
    const client = sesClient(port, timeoutMs);
    return (mail) =>
      client.send(
        new SendEmailCommand({
          FromEmailAddress: mail.from,
          Destination: { ToAddresses: [mail.to] },
          Content: { Simple: { Subject: { Data: mail.subject }, Body: { Text: { Data: mail.text } } } },
        }),
      );
  },
  postmark(port, timeoutMs) {
    const client = new ServerClient('key', {
      useHttps: false,
      requestHost: `${host}:${port}`,
      timeout: timeoutMs / 1000,
    });
    return (mail) => client.sendEmail({ From: mail.from, To: mail.to, Subject: mail.subject, TextBody: mail.text });
  },
  sendgrid(port, timeoutMs) {
    const client = new MailService();
    client.setApiKey('SG.key');
    client.setTimeout(timeoutMs);
    (client as any).client.setDefaultRequest('baseUrl', urlOf(port));
    return (mail) => client.send(mail);
  },
  mailgun(port, timeout) {
    const Mailgun = require('mailgun.js');
    const client = new Mailgun(FormData).client({ username: 'api', key: 'key', url: urlOf(port), timeout });
    return (mail) => client.messages.create('shop.example', mail);
  },
  resend(port, timeoutMs) {
    const client = new Resend('re_key', { baseUrl: urlOf(port) });
    // The SDK prints each error outside production.
    (client as any).logError = () => undefined;
    return (mail) => client.emails.send(mail, { signal: AbortSignal.timeout(timeoutMs) });
  },
};

const sdkTransport = (send: Send): EmailTransport =>
  nodemailerTransport({
    sendMail: (mail) =>
      send({ from: addressOf(mail.from), to: addressOf(mail.to), subject: mail.subject, text: mail.text }),
  });

/** The ways that reach an SMTP server, and send to the recipients that it accepts. */
export const smtpWays: Record<string, Way> = {
  'the relay in url': {
    server: 'smtp',
    options: (port, timeout) => asKind({ url: `smtp://user:s3cret@${host}:${port}`, timeout }),
  },
  MailerService: {
    server: 'smtp',
    options: (port, timeoutMs) => ({
      ...asOptions({}),
      imports: [MailerModule.forRoot({ transport: smtpOptions(port, timeoutMs), defaults: { from } })],
    }),
  },
};
for (const [version, create] of Object.entries(nodemailers)) {
  const transport = (port: number, timeoutMs: number) => nodemailerTransport(create(smtpOptions(port, timeoutMs)));
  smtpWays[`nodemailer ${version}`] = {
    server: 'smtp',
    options: (...given) => asOptions({ transport: transport(...given) }),
  };
}

const nestMailTransports = {
  smtp: (port: number, command: number) => new SmtpTransport({ ...smtpOptions(port, 0), timeouts: { command } }),
  ses: (port: number, timeout: number) =>
    new SesTransport({ region: 'eu-west-1', credentials, endpoint: urlOf(port), timeout }),
  postmark: (port: number, timeout: number) =>
    new PostmarkTransport({ serverToken: 'key', baseUrl: urlOf(port), timeout }),
  sendgrid: (port: number, timeout: number) => new SendGridTransport({ apiKey: 'key', baseUrl: urlOf(port), timeout }),
  resend: (port: number, timeout: number) => new ResendTransport({ apiKey: 'key', baseUrl: urlOf(port), timeout }),
};

/** All ways to send email, by name. */
export const ways: Record<string, Way> = {
  ...smtpWays,
  'nodemailer’s transport for SES': {
    server: 'ses',
    options: (...given) =>
      asOptions({
        transport: nodemailerTransport(
          createTransport({ SES: { sesClient: sesClient(...given), SendEmailCommand } } as never),
        ),
      }),
  },
};
for (const [server, connect] of Object.entries(sdks)) {
  ways[`the SDK of ${server}`] = {
    server: server as Server,
    options: (...given) => asOptions({ transport: sdkTransport(connect(...given)) }),
  };
}
for (const [server, create] of Object.entries(nestMailTransports)) {
  ways[`@nestjs/mail with ${server}`] = {
    server: server as Server,
    options: async (...given) => asKind({ transport: await throughNestMail(create(...given)) }),
  };
}
