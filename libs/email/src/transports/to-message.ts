import { comparableAddress, type Sender } from '../compose/address';
import type { Message } from '../compose/composer';
import { withCharset } from '../compose/mail-options';
import type { LoadedAttachment } from '../compose/read-extras';
import { InvalidEmailError } from '../errors';
import { loadNodemailer } from '../smtp/load-nodemailer';
import type { MailerOptions } from '../transport';
import { extractAddresses } from './mailer-addresses';

/** The options of `sendMail` that change an email, and for which a `Message` has no field. */
const unsupportedOptions = ['raw', 'alternatives', 'icalEvent', 'amp', 'watchHtml'];

/** An address or a group, as nodemailer's parser returns it. */
interface Mailbox extends Sender {
  readonly group?: readonly Mailbox[];
}

/** An email as nodemailer normalizes it for the transports of HTTP APIs. All its files have been read. */
interface NormalizedMail extends Partial<Record<'to' | 'cc' | 'bcc' | 'replyTo', readonly Mailbox[] | null>> {
  readonly from: Sender;
  readonly subject?: string;
  readonly text?: string;
  readonly html?: string;
  readonly messageId: string;
  readonly envelope: { readonly from: string };
  readonly normalizedHeaders: Readonly<Record<string, string>>;
  readonly attachments?: readonly {
    readonly filename: string;
    readonly contentType: string;
    readonly content?: string;
    readonly encoding?: BufferEncoding;
    readonly cid?: string;
  }[];
}

/** A transport of nodemailer that sends nothing, and returns the normalized email. */
const normalizingTransport = {
  name: 'nest-deliveries',
  version: '1',
  send: (mail: { normalize(done: unknown): void }, done: unknown): void => mail.normalize(done),
};

/**
 * Throws unless a `Message` can hold these options, because the email would otherwise be sent without a part.
 *
 * @throws InvalidEmailError
 */
export function requireMessageOptions(mail: MailerOptions, recipients: readonly string[]): void {
  const refuse = (path: string, rule: string): never => {
    throw new InvalidEmailError(path, `${rule} for an EmailTransport. Change it, or use url or nodemailerTransport`);
  };
  const unsupported = unsupportedOptions.find((name) => mail[name]);
  if (unsupported) refuse(unsupported, 'must be left out');
  if (mail.template && !mail['html'] && !mail['text']) refuse('template', 'must be replaced with html or text');
  if ([mail.attachments ?? []].flat().some((part) => part?.['raw'])) refuse('attachments', 'must not have raw');
  if (extractAddresses(mail.replyTo).length > 1) refuse('replyTo', 'must be one address');
  if (extractAddresses(mail.to).length === 0) refuse('to', 'must have an address');
  const asKey = (addresses: readonly string[]): string => addresses.map(comparableAddress).toSorted().join();
  if (asKey(recipients) !== asKey(extractAddresses([mail.to, mail.cc, mail.bcc]))) {
    refuse('envelope', 'must have the recipients of the headers');
  }
}

/** Converts options that have passed {@link requireMessageOptions}. Further addresses of `to` move to `cc`. */
export async function toMessage(mail: MailerOptions, id: string): Promise<Message> {
  const transporter = loadNodemailer().createTransport(normalizingTransport as never);
  const normalized = (await transporter.sendMail(mail as never)) as unknown as NormalizedMail;
  const { from, subject = '', text, html, messageId, envelope, normalizedHeaders } = normalized;
  const mailboxesOf = (name: 'to' | 'cc' | 'bcc' | 'replyTo'): Mailbox[] =>
    (normalized[name] ?? []).flatMap((entry) => entry.group ?? entry);
  const visible = [...mailboxesOf('to'), ...mailboxesOf('cc')];
  const [to, ...cc] = visible.map(({ address }) => address);
  const bcc = mailboxesOf('bcc').map(({ address }) => address);
  const named = visible.filter(({ name }) => name);
  const [replyTo] = mailboxesOf('replyTo');
  const attachments = normalized.attachments?.map(
    ({ filename, contentType, content = '', encoding, cid }): LoadedAttachment =>
      withCharset({ name: filename, type: contentType, content: Buffer.from(content, encoding), ...(cid && { cid }) }),
  );
  return {
    from,
    to: to!,
    ...(cc.length > 0 && { cc }),
    ...(bcc.length > 0 && { bcc }),
    ...(named.length > 0 && { names: Object.fromEntries(named.map(({ address, name }) => [address, name])) }),
    ...(mail['envelope']?.from && { returnPath: envelope.from }),
    ...(replyTo && { replyTo }),
    subject,
    text: text || '',
    html: html || '',
    ...(attachments && { attachments }),
    messageId,
    boundary: id,
    headers: normalizedHeaders,
  };
}
