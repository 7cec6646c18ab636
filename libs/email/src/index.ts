import { keepNames } from '../../options/src';

// Set up
export { EmailModule, type EmailAsyncOptions } from './email.module';
export type { EmailOptions } from './email.options';
export type { Sender } from './compose/address';
export type { OAuth2Login } from './smtp/oauth2';

// Queue any email
export { EmailQueue } from './queue/email-queue';
export { queuedEmail } from './queue/queued-email';

// Send an email for an event, and react when one was sent
export { EmailHandler } from './channel/email-handler.decorator';
export { emailSent } from './channel/email-sent';

// Define message kinds
export { emailKind, type ContentOf, type EmailKind } from './compose/email-kind';
export { field, type Field, type Fields, type ValueOf, type ValuesOf } from './compose/email-kind';
export type { EmailKindOptions, EmailReader, RenderedEmail } from './compose/email-kind';
export { previewEmails, type EmailPreviewOptions } from './preview/preview-emails';
export { checkTemplateFolder } from './compose/check-templates';

// Write a channel
export { emailChannel, EmailChannel } from './channel/email-channel';
export { EmailSender } from './channel/email-sender';
export { email, type Attachment, type Email, type EmailExtras } from './compose/email';
export { emailAddress, type EmailAddress } from './compose/address';
export type { Message } from './compose/composer';

// Use another mailer
export type { EmailTransport, TransportContext, TransportResult } from './transport';
export { nestMail, type NestMailer } from './transports/nest-mail';
export { nodemailerTransport } from './transports/nodemailer-transport';
export type { NodemailerMailer } from './transports/mailer-transport';
export { outcomeOfSmtpError } from './answers/results';

// Observe
export { EmailHealthIndicator, type EmailHealth } from './breaker/email-health';

// Errors
export { EmailKindError, EmailOptionsError, EmailTemplateError, InvalidEmailError } from './errors';

keepNames(module.exports as object);
