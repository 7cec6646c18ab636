import type { EmailAddress, Sender } from './address';
import type { ContentOf, EmailKind } from './email-kind';

/** A message that is not composed yet. Create it with {@link email}. */
export interface Email extends EmailExtras {
  readonly kind: EmailKind;
  readonly to: EmailAddress;
  /** The recipient's name. */
  readonly toName?: string;
  readonly content: Readonly<Record<string, unknown>>;
}

/** Optional parts of a message besides its content. */
export interface EmailExtras {
  /**
   * An `https:` URL for one-click unsubscribing (RFC 8058). A POST must unsubscribe the recipient, a GET must not. Sent
   * in `List-Unsubscribe` and `List-Unsubscribe-Post`. For a link in the body, add a field to the kind.
   */
  readonly unsubscribe?: string;
  /**
   * The reader's language, such as `de` or `pt-BR`. Without a template in it, or if it is no language tag, the default
   * is used.
   */
  readonly language?: string | null;
  /** The sender of this message. Default: `from` of the module. */
  readonly from?: Sender;
  /** The envelope sender, which gets the bounces. Default: `returnPath` of the module, or else the sender. */
  readonly returnPath?: string;
  readonly replyTo?: EmailAddress | Sender;
  /** Recipients of copies. The delivery's outcome is that of `to`: a permanently rejected copy is only logged. */
  readonly cc?: EmailAddress | Sender | readonly (EmailAddress | Sender)[];
  /** Recipients of copies that are not named in the message. */
  readonly bcc?: EmailAddress | Sender | readonly (EmailAddress | Sender)[];
  /**
   * Further headers, such as `In-Reply-To`. Those for addresses, the subject and the structure of the message are
   * refused.
   */
  readonly headers?: Readonly<Record<string, string>>;
  /** The files to attach. Load them in `message`. Together they must fit into `attachmentLimit`. */
  readonly attachments?: readonly Attachment[];
}

/** A file that is sent with a message. */
export interface Attachment {
  /** The file name that the recipient sees. */
  readonly name: string;
  /** The media type, such as `application/pdf`. Default: by the extension of `name`. */
  readonly type?: string;
  /** The file's bytes, or text that is sent as UTF-8. */
  readonly content: Uint8Array | string;
  /** Makes the file an inline image: `cid: 'logo'` is shown by `<img src="cid:logo">`. */
  readonly cid?: string;
}

/** Creates a message of a kind, with content of the kind's type. `to` is an address, or `{ name, address }`. */
export const email = <Kind extends EmailKind>(
  kind: Kind,
  to: EmailAddress | Sender,
  content: ContentOf<Kind>,
  extras: EmailExtras = {},
): Email => ({ ...extras, kind, content, ...splitRecipient(to) });

/** Splits a recipient into address and name. The address is checked later, when the message is composed. */
const splitRecipient = (to: EmailAddress | Sender): Pick<Email, 'to' | 'toName'> =>
  typeof to === 'object' && to !== null ? { to: to.address as EmailAddress, toName: to.name } : { to };
