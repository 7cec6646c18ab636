import type { Delivery } from 'nest-deliveries';
import { InvalidEmailError } from '../errors';
import { domainOf, readAddress, type Sender } from './address';
import type { Email } from './email';
import { type EmailKind, readContent, type RenderedEmail, viewOf } from './email-kind';
import { fallbacksOf, languageTag } from './language';
import {
  headerValue,
  type LoadedAttachment,
  readAttachments,
  readHeaders,
  readMailboxes,
  readRecipients,
  readSender,
} from './read-extras';
import type { TemplateSet } from './templates';

interface ComposerSettings {
  readonly kinds?: readonly EmailKind[];
  /** The default language. */
  readonly language?: string;
  /** In bytes. */
  readonly attachmentLimit?: number;
  readonly returnPath?: string | undefined;
}

/** Composes messages. Pure, if the kinds' own `render` functions are: the same delivery and content give the same bytes. */
export class Composer {
  constructor(
    private readonly templates: TemplateSet,
    private readonly from: Sender,
    private readonly settings: ComposerSettings = {},
  ) {}

  /** @throws InvalidEmailError, also for a kind that renders asynchronously */
  compose(message: Email, delivery: Pick<Delivery, 'id'>): Message {
    const body = this.bodyOf(message);
    if (!('then' in Object(body))) return this.assemble(message, body as RenderedEmail, delivery);
    Promise.resolve(body).catch(() => undefined);
    throw new InvalidEmailError('kind', 'renders asynchronously: call render() instead of compose()');
  }

  /** @throws InvalidEmailError; whatever a kind's own `render` throws */
  async render(message: Email, delivery: Pick<Delivery, 'id'>): Promise<Message> {
    return this.assemble(message, await this.bodyOf(message), delivery);
  }

  private bodyOf(message: Email): RenderedEmail | Promise<RenderedEmail> {
    const { name, fields } = message.kind;
    const own = this.settings.kinds?.find((kind) => kind.name === name)?.render;
    const base = this.templates.get(name);
    if (!own && !base) throw new InvalidEmailError('kind', `must be one of the kinds in the options; "${name}" is not`);
    const content = readContent(fields, message.content);
    const language = languageTag(message.language) ?? this.settings.language ?? 'en';
    if (own) return own(content as never, { language });
    const closest = fallbacksOf(language).find((tag) => base!.translations?.has(tag) || tag === this.settings.language);
    const { subject, text, html } = base!.translations?.get(closest!) ?? base!;
    const view = viewOf(fields, content);
    const brand = this.senderOf(message).name;
    return { subject: subject(view, brand), text: trimmed(text(view, brand)), html: trimmed(html(view, brand)) };
  }

  private senderOf({ from }: Email): Sender {
    return from ? readSender(from, 'from') : this.from;
  }

  private assemble(message: Email, body: RenderedEmail, { id }: Pick<Delivery, 'id'>): Message {
    const { attachments } = message;
    const [replyTo, otherReplyTo] = readMailboxes(message.replyTo, 'replyTo');
    if (otherReplyTo) throw new InvalidEmailError('replyTo', 'must be one address');
    const returnPath = message.returnPath ? readAddress(message.returnPath, 'returnPath') : this.settings.returnPath;
    const from = this.senderOf(message);
    const { subject, text = '', html = '' } = Object(body) as Partial<RenderedEmail>;
    if (typeof subject !== 'string' || typeof text !== 'string' || typeof html !== 'string') {
      throw new InvalidEmailError('render', 'must return { subject, html, text } with text in each');
    }
    if (body.text === undefined && body.html === undefined) {
      throw new InvalidEmailError('render', 'must return html or text');
    }
    return {
      from,
      ...readRecipients(message),
      ...(replyTo && { replyTo }),
      ...(returnPath && { returnPath }),
      subject: headerValue('subject', subject),
      text: text.replaceAll('\0', ''),
      html: html.replaceAll('\0', ''),
      ...(attachments && { attachments: readAttachments(attachments, this.settings.attachmentLimit ?? Infinity) }),
      // The same id on every attempt, so that mail clients can hide duplicates.
      messageId: `<${id}@${domainOf(from.address)}>`,
      boundary: id,
      headers: readHeaders(message),
    };
  }
}

/** Without the empty lines that Handlebars leaves around a template. */
const trimmed = (text: string): string => text && `${text.trim()}\n`;

/** A message that is ready to be sent. The `Date` is added at each attempt, since spam filters distrust old dates. */
export interface Message {
  readonly from: Sender;
  readonly to: string;
  readonly cc?: readonly string[];
  readonly bcc?: readonly string[];
  /** The names of `to` and `cc`, by address, for those that have one. */
  readonly names?: Readonly<Record<string, string>>;
  /** The envelope sender. Default: the address in `from`. */
  readonly returnPath?: string;
  /** The name is empty if only an address was given. */
  readonly replyTo?: Sender;
  readonly subject: string;
  /** Empty if a kind's own `render` returns only HTML. */
  readonly text: string;
  /** Empty if a kind's own `render` returns only text. */
  readonly html: string;
  readonly attachments?: readonly LoadedAttachment[];
  /** Includes the angle brackets. */
  readonly messageId: string;
  /**
   * The `createdAt` of the delivery, a `Date`, if it was passed to `compose`. Optional and `any`, so that code of every
   * release compiles.
   *
   * @deprecated The `Date` header is the time of the attempt. Use `delivery.createdAt`.
   */
  readonly date?: any;
  /** The MIME boundary between text and HTML. The same on every attempt, so that every attempt sends the same bytes. */
  readonly boundary: string;
  readonly headers: Readonly<Record<string, string>>;
}
