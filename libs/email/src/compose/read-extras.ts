import { types } from 'node:util';
import { InvalidEmailError } from '../errors';
import { readAddress, readMailbox, type Sender } from './address';
import { toSingleLine } from './clean';
import type { Attachment, Email } from './email';
import { readLink, readText } from './email-kind';

/** The limit for `to`, `cc` and `bcc` together. Resend, Postmark and Amazon SES take no more. */
const maxRecipients = 50;
/**
 * Matches the headers that a message may not set: those that name senders or recipients, or that its structure depends
 * on.
 */
const reservedHeaderPattern =
  /^(?:from|sender|to|cc|bcc|reply-to|return-path|resent-.*|subject|date|message-id|mime-version|content-(?!language$).*|dkim-signature)$/i;
/** Matches a media type with its well-formed parameters, such as `text/csv; charset=utf-8`. */
const mediaTypePattern = /^[\w.+-]+\/[\w.+-]+(?:; ?[\w-]+=(?:[\w.+-]+|"[\w .+-]*"(?=;|$)))*(?=\s*;|$)/;

/** Converts a value to one trimmed line for a header. The line may be empty. */
export const headerValue = (path: string, value: unknown): string => toSingleLine(readText(value ?? '', path)).trim();

/** Checks and cleans a `{ name, address }`. */
export function readSender(value: unknown, path: string): Sender {
  const { name, address } = Object(value) as Partial<Sender>;
  if (address === undefined) throw new InvalidEmailError(path, 'must be { name, address }');
  return { name: headerValue(`${path}.name`, name), address: readAddress(address, `${path}.address`) };
}

/** Reads an address, `{ name, address }`, or a list of them. It skips empty ones, as from an optional form field. */
export function readMailboxes(value: unknown, path: string): Sender[] {
  return [value].flat().flatMap((item: unknown, index) => {
    const itemPath = Array.isArray(value) ? `${path}[${index}]` : path;
    const isNamed = typeof item === 'object' && item !== null && 'address' in item;
    const address = (isNamed ? item.address : item) ?? '';
    if (typeof address === 'string' && address.trim() === '') return [];
    return isNamed ? readSender(item, itemPath) : readMailbox(item, itemPath);
  });
}

/** The checked addresses of a message, and the display names by address. */
interface Recipients {
  readonly to: string;
  readonly cc?: string[];
  readonly bcc?: string[];
  readonly names?: Record<string, string>;
}

/** Checks `to`, `cc` and `bcc`, and leaves out copies to addresses that get the message already. */
export function readRecipients(message: Email): Recipients {
  const to = { address: readAddress(message.to, 'to'), name: headerValue('to.name', message.toName) };
  const seen = new Set([to.address.toLowerCase()]);
  const readCopies = (path: 'cc' | 'bcc'): Sender[] =>
    readMailboxes([message[path]].flat(), path).filter(({ address }) => {
      const key = address.toLowerCase();
      if (seen.has(key)) return false;
      seen.add(key);
      return true;
    });
  const cc = readCopies('cc');
  const bcc = readCopies('bcc');
  if (seen.size > maxRecipients) {
    throw new InvalidEmailError('cc', `and bcc must have at most ${maxRecipients - 1} addresses together`);
  }
  const named = [to, ...cc].filter(({ name }) => name !== '');
  return {
    to: to.address,
    ...(cc.length > 0 && { cc: cc.map(({ address }) => address) }),
    ...(bcc.length > 0 && { bcc: bcc.map(({ address }) => address) }),
    ...(named.length > 0 && { names: Object.fromEntries(named.map(({ address, name }) => [address, name])) }),
  };
}

/** Checks a message's custom headers and adds the default ones. A custom header replaces a default of the same name. */
export function readHeaders({ headers, unsubscribe }: Email): Record<string, string> {
  const customHeaders = Object.entries(headers ?? {}).flatMap(([name, value]): [string, string][] => {
    if (!/^[A-Za-z][\w.-]{0,75}$/.test(name)) {
      throw new InvalidEmailError('headers', 'must have names of letters, digits and hyphens');
    }
    if (reservedHeaderPattern.test(name)) throw new InvalidEmailError(`headers.${name}`, 'cannot be set as a header');
    const line = headerValue(`headers.${name}`, value);
    return line === '' ? [] : [[name, line]];
  });
  // `Auto-Submitted` prevents out-of-office replies (RFC 3834).
  const defaults = { 'Auto-Submitted': 'auto-generated', ...unsubscribeHeaders(unsubscribe) };
  const byName = new Map(
    [...Object.entries(defaults), ...customHeaders].map((header) => [header[0].toLowerCase(), header]),
  );
  return Object.fromEntries(byName.values());
}

/**
 * Returns the headers for one-click unsubscribing. RFC 8058 requires a single HTTPS URI and exactly this value of
 * `List-Unsubscribe-Post`.
 */
const unsubscribeHeaders = (link: string | undefined): Record<string, string> =>
  link === undefined
    ? {}
    : {
        'List-Unsubscribe': `<${toAsciiUrl(readLink(link, 'unsubscribe', ['https:']))}>`,
        'List-Unsubscribe-Post': 'List-Unsubscribe=One-Click',
      };

/** Encodes a URL as ASCII. Other characters would turn its header into encoded words, which are not a URL. */
const toAsciiUrl = (link: string): string => (/\P{ASCII}/u.test(link) ? new URL(link).href : link);

/** Turns an `ArrayBuffer`, or a `Buffer` that a payload has stored as JSON, into a `Buffer`. Other values pass. */
export function restoreBuffer(value: unknown): unknown {
  if (types.isAnyArrayBuffer(value)) return Buffer.from(value);
  const { type, data } = Object(value) as { readonly type?: unknown; readonly data?: unknown };
  return type === 'Buffer' && Array.isArray(data) ? Buffer.from(data) : value;
}

/** A checked attachment. */
export type LoadedAttachment = Attachment & {
  readonly content: Buffer;
  /** The charset, if the content was given as text that isn't ASCII. */
  readonly charset?: 'utf-8';
};

/** Returns the total size of attachments in bytes. */
export const totalAttachmentBytes = (attachments: readonly LoadedAttachment[] = []): number =>
  attachments.reduce((sum, { content }) => sum + content.length, 0);

/**
 * Checks a message's attachments and converts their contents to buffers.
 *
 * @param limit the size limit of all attachments together, in bytes
 */
export function readAttachments(value: unknown, limit: number): LoadedAttachment[] {
  if (!Array.isArray(value)) throw new InvalidEmailError('attachments', 'must be a list');
  const attachments = value.map((item, index) => readAttachment(Object(item) as Attachment, `attachments[${index}]`));
  const cids = attachments.flatMap(({ cid }) => cid ?? []);
  if (new Set(cids).size < cids.length) throw new InvalidEmailError('attachments', 'must not use a cid twice');
  const size = totalAttachmentBytes(attachments);
  if (size <= limit) return attachments;
  throw new InvalidEmailError(
    'attachments',
    `must have at most ${limit} bytes together (attachmentLimit), and have ${size}`,
  );
}

/** Checks one attachment and converts its content to a buffer. */
function readAttachment(
  { name, type: declaredType, content: stored, cid }: Attachment,
  path: string,
): LoadedAttachment {
  const content = restoreBuffer(stored);
  // The type of an upload comes from a browser. Without a usable one, the extension decides.
  const [type] = mediaTypePattern.exec(headerValue(`${path}.type`, declaredType).replace(/^multipart\/.*/i, '')) ?? [];
  if (cid !== undefined && !/^[\w.@-]{1,200}$/.test(cid)) {
    throw new InvalidEmailError(`${path}.cid`, 'must be 1 to 200 letters, digits or . _ - @');
  }
  if (typeof content !== 'string' && !types.isUint8Array(content)) {
    throw new InvalidEmailError(
      `${path}.content`,
      'must be a Buffer, a Uint8Array or text: load the file in message()',
    );
  }
  const bytes =
    typeof content === 'string'
      ? Buffer.from(content)
      : Buffer.from(content.buffer, content.byteOffset, content.length);
  return {
    name: headerValue(`${path}.name`, name),
    content: bytes,
    ...(typeof content === 'string' && bytes.length > content.length && { charset: 'utf-8' }),
    ...(type && { type }),
    ...(cid && { cid }),
  };
}
