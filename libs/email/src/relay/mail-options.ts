import { isAscii, isUtf8 } from 'node:buffer';
import { encodedAddress, type Sender } from '../compose/address';
import type { Message } from '../compose/composer';
import type { LoadedAttachment } from '../compose/read-extras';

/** Returns the encoded addresses of all recipients, beginning with `to`. */
export const recipientsOf = ({ to, cc = [], bcc = [] }: Message): [string, ...string[]] => [
  encodedAddress(to),
  ...[...cc, ...bcc].map(encodedAddress),
];

/** Guesses a file's media type from its extension. Returns an empty string if nodemailer isn't installed. */
function mediaTypeOf(name: string): string {
  try {
    return (require('nodemailer/lib/mime-funcs') as { detectMimeType(name: string): string }).detectMimeType(name);
  } catch {
    return '';
  }
}

/**
 * Adds `charset=utf-8` to the type of a text attachment. nodemailer does that only for `text/plain`, and without it,
 * mail programs guess.
 */
function withCharset(attachment: LoadedAttachment): LoadedAttachment {
  const { name, content, type = mediaTypeOf(name) } = attachment;
  const isMissing = /^text\/(?!.*charset=)/i.test(type) && !isAscii(content) && isUtf8(content);
  return isMissing ? { ...attachment, type: `${type}; charset=utf-8` } : attachment;
}

/**
 * Converts a message to options for nodemailer's `sendMail`.
 *
 * @param contentOf converts the bytes of an attachment, for example to a stream
 */
export function mailOptionsOf<Content>(message: Message, contentOf: (bytes: Buffer) => Content) {
  const { from, to, cc, bcc, replyTo, subject, text, html, messageId, headers, boundary, attachments = [] } = message;
  // Pass objects, because nodemailer would parse text, and could find several recipients in it.
  const mailbox = (address: string): Sender => ({ name: message.names?.[address] ?? '', address });
  return {
    from,
    to: mailbox(to),
    ...(cc && { cc: cc.map(mailbox) }),
    ...(bcc && { bcc: bcc.map(mailbox) }),
    ...(message.returnPath && { envelope: { from: message.returnPath, to: recipientsOf(message).map(mailbox) } }),
    ...(replyTo && { replyTo }),
    subject,
    ...(text && { text }),
    ...(html && { html }),
    messageId,
    headers,
    baseBoundary: boundary,
    attachments: attachments.map(withCharset).map(({ name, type, content, charset, cid }) => ({
      filename: name,
      // nodemailer chooses the transfer encoding by the text of a string.
      content: charset ? content.toString() : contentOf(content),
      ...(type && { contentType: type }),
      ...(cid && { cid }),
    })),
    disableFileAccess: true,
    disableUrlAccess: true,
  };
}
