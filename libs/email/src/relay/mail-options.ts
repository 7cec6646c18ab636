import { isAscii, isUtf8 } from 'node:buffer';
import { encodedAddress, type Sender } from '../compose/address';
import type { Message } from '../compose/composer';
import type { LoadedAttachment } from '../compose/read-extras';

/** The recipients, beginning with `to`. */
export const recipientsOf = ({ to, cc = [], bcc = [] }: Message): string[] => [to, ...cc, ...bcc].map(encodedAddress);

/** By the extension. Empty for a mailer that is not built on nodemailer. */
function mediaTypeOf(name: string): string {
  try {
    return (require('nodemailer/lib/mime-funcs') as { detectMimeType(name: string): string }).detectMimeType(name);
  } catch {
    return '';
  }
}

/** nodemailer adds the charset only to `text/plain`. Without one, mail programs guess it. */
function withCharset(attachment: LoadedAttachment): LoadedAttachment {
  const { name, content, type = mediaTypeOf(name) } = attachment;
  const isMissing = /^text\/(?!.*charset=)/i.test(type) && !isAscii(content) && isUtf8(content);
  return isMissing ? { ...attachment, type: `${type}; charset=utf-8` } : attachment;
}

/**
 * A message as nodemailer's `sendMail` takes it.
 *
 * @param contentOf how to pass the bytes of an attachment
 */
export function mailOptionsOf<Content>(message: Message, contentOf: (bytes: Buffer) => Content) {
  const { from, to, cc, bcc, replyTo, subject, text, html, messageId, headers, boundary, attachments = [] } = message;
  // Objects, because nodemailer would parse text, and could find several recipients in it.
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
