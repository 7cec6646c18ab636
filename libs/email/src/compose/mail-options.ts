import { isAscii, isUtf8 } from 'node:buffer';
import type { MailerOptions } from '../transport';
import { encodedAddress, type Sender } from './address';
import type { Message } from './composer';
import type { LoadedAttachment } from './read-extras';

/** The media types of nodemailer, once they are loaded. Each `require` would resolve their path again. */
let mimeTypes: { detectMimeType(name: string): string } | undefined;

/** Guesses a file's media type from its extension. Returns an empty string if nodemailer isn't installed. */
function detectMediaType(name: string): string {
  try {
    mimeTypes ??= require('nodemailer/lib/mime-funcs') as NonNullable<typeof mimeTypes>;
    return mimeTypes.detectMimeType(name);
  } catch {
    return '';
  }
}

/**
 * Adds `charset=utf-8` to the type of a text attachment. nodemailer does that only for `text/plain`, and without it,
 * mail programs guess.
 */
export function withCharset(attachment: LoadedAttachment): LoadedAttachment {
  const { name, content, type = detectMediaType(name) } = attachment;
  const isMissing = /^text\/(?!.*charset=)/i.test(type) && !isAscii(content) && isUtf8(content);
  return isMissing ? { ...attachment, type: `${type}; charset=utf-8` } : attachment;
}

/** Converts the message of a kind to nodemailer's options, which is the shape in which every email is sent. */
export function toMailOptions(message: Message): MailerOptions {
  const { from, to, cc, bcc, replyTo, subject, text, html, messageId, headers, boundary, attachments = [] } = message;
  // Pass objects, because nodemailer would parse text, and could find several recipients in it.
  const mailbox = (address: string): Sender => ({ name: message.names?.[address] ?? '', address });
  return {
    from,
    to: mailbox(to),
    ...(cc && { cc: cc.map(mailbox) }),
    ...(bcc && { bcc: bcc.map(mailbox) }),
    ...(message.returnPath && {
      envelope: { from: message.returnPath, to: [to, ...(cc ?? []), ...(bcc ?? [])].map(encodedAddress).map(mailbox) },
    }),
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
      content: charset ? content.toString() : content,
      ...(type && { contentType: type }),
      ...(cid && { cid }),
    })),
    disableFileAccess: true,
    disableUrlAccess: true,
  };
}
