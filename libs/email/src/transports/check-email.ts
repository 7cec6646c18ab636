// Options of `sendMail` are checked, not normalized. API transports read them without nodemailer's parser. Mailgun's,
// for example, joins `{ name, address }` without quotes.
import { domainOf, type Sender } from '../compose/address';
import { InvalidEmailError } from '../errors';
import type { MailerOptions, OutgoingEmail, PreparedEmail } from '../transport';
import { addressListError, checkAddresses, extractAddresses, hasAddressList } from './mailer-addresses';
import type { MailerContents } from './mailer-contents';
import { findHeader, messageIdOf } from './message-id';

/** What a transport adds to each email, and which forms of addresses it takes. */
export interface EmailRules {
  /** The options that apply unless an email has its own. */
  readonly defaults: MailerOptions | undefined;
  /** The option `allowAddressLists`. */
  readonly allowAddressLists?: boolean | undefined;
  /** Whether `{ email, name }` is an address too, because the mailer may be a provider's SDK. */
  readonly allowsEmailField?: boolean;
  /** The envelope sender of an email that has no `envelope`. */
  readonly returnPath?: string | undefined;
}

/** An email with clean addresses, and with a `Message-ID` that is the same on every attempt. */
export interface CheckedEmail {
  readonly mail: MailerOptions;
  readonly contents: MailerContents;
  /** The address in `From`, if it is known. */
  readonly sender: string | undefined;
  readonly hasDefaultSender: boolean;
  /** What the dispatcher needs to know about the email. */
  readonly summary: Omit<PreparedEmail, 'transport' | 'send'>;
}

/** Returns the recipients of an envelope. They are objects, because nodemailer would parse text again. */
export const envelopeOf = (addresses: readonly string[]): Sender[] =>
  addresses.map((address) => ({ name: '', address }));

/** Writes the option `from` as text. Returns undefined if it is empty. */
export function senderAsText(from: unknown): string | undefined {
  if (typeof from === 'string') return from.trim() || undefined;
  const { name, address } = Object(from) as Partial<Sender>;
  return name && address ? `${name} <${address}>` : address;
}

/**
 * Checks the addresses and contents of an email. nodemailer keeps other text from adding headers.
 *
 * @throws InvalidEmailError, after closing the email's streams
 */
export function checkEmail(email: OutgoingEmail, contents: MailerContents, rules: EmailRules): CheckedEmail {
  try {
    contents.check();
    return checkHeaders(email, contents, rules);
  } catch (error) {
    contents.discard();
    throw error;
  }
}

function checkHeaders(email: OutgoingEmail, contents: MailerContents, rules: EmailRules): CheckedEmail {
  const { defaults, allowAddressLists = false, allowsEmailField = false, returnPath } = rules;
  const policy = { allowsLists: allowAddressLists, allowsEmailField, onDropped: email.onDropped };
  const mail: Record<string, any> = { ...email.mail, ...contents.options };
  const cleanOption = (name: string): readonly string[] => {
    // A key that is present replaces the mailer's default, even if it is empty.
    if (!(name in mail)) return extractAddresses(defaults?.[name]);
    const { value, addresses } = checkAddresses(mail[name], name, policy);
    mail[name] = value;
    return addresses;
  };
  const to = cleanOption('to');
  const copies = [...cleanOption('cc'), ...cleanOption('bcc')];
  const [from] = cleanOption('from');
  cleanOption('replyTo');
  const listInEnvelope = ['to', 'cc', 'bcc'].find((name) => hasAddressList(mail['envelope']?.[name]));
  if (listInEnvelope && !allowAddressLists) throw addressListError(`envelope.${listInEnvelope}`);

  // If there are only copies, as for a list in `bcc`, the first one decides the outcome. But a copy must not hide
  // that an account has no address.
  const hasBlankTo = mail['to'] !== undefined && to.length === 0 && [mail['to']].flat().some((entry) => !entry);
  const envelope: MailerOptions | undefined = { ...defaults, ...mail }['envelope'];
  const envelopeRecipients = extractAddresses([envelope?.to, envelope?.cc, envelope?.bcc]);
  const headerRecipients = hasBlankTo ? [] : [...to, ...copies];
  const recipients = envelopeRecipients.length > 0 ? envelopeRecipients : headerRecipients;
  const [firstRecipient] = recipients;
  if (!firstRecipient) throw new InvalidEmailError('to', 'must be an address such as ada@example.com');
  if (returnPath && !envelope) mail['envelope'] = { from: returnPath, to: envelopeOf(recipients) };

  const [defaultSender] = extractAddresses(defaults?.from);
  const sender = from ?? defaultSender;
  if (!findHeader(mail['headers'], 'message-id')) {
    mail['messageId'] ??= `<${email.id}@${domainOf(sender ?? 'localhost')}>`;
  }
  return {
    mail,
    contents,
    sender,
    hasDefaultSender: defaultSender !== undefined,
    summary: {
      to: firstRecipient,
      recipients,
      messageId: messageIdOf(mail),
      attachmentBytes: contents.attachmentBytes,
      hasOwnSender: from !== undefined && from !== defaultSender,
      discard: () => contents.discard(),
    },
  };
}
