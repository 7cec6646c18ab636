// `List-Unsubscribe` has no `mailto:` address, because RFC 8058 requires HTTPS.
import type { Delivery } from '../../../deliveries/src';
import { InvalidEmailError } from '../errors';
import { domainOf, readAddress, type Sender } from './address';
import type { Email } from './email';
import { type EmailKind, readContent, type RenderedEmail, toTemplateView } from './email-kind';
import { fallbackLanguages, languageTag } from './language';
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

/** The options of `EmailModule` that composing needs: the kinds, and defaults and limits for each message. */
interface ComposerSettings {
  readonly kinds?: readonly EmailKind[];
  /** The default language. */
  readonly language?: string;
  /** The size limit of all attachments of a message together, in bytes. */
  readonly attachmentLimit?: number;
  readonly returnPath?: string | undefined;
}

/**
 * Turns the result of `email(…)` into a checked, rendered message. The same delivery and content give the same bytes,
 * if the kinds' `render` functions are pure.
 */
export class Composer {
  constructor(
    private readonly templates: TemplateSet,
    private readonly from: Sender,
    private readonly settings: ComposerSettings = {},
  ) {}

  /**
   * Composes a message synchronously.
   *
   * @throws InvalidEmailError, also for a kind that renders asynchronously
   */
  compose(message: Email, delivery: Pick<Delivery, 'id'>): Message {
    const body = this.renderBody(message);
    const isAsync = 'then' in Object(body);
    if (!isAsync) return this.assemble(message, body as RenderedEmail, delivery);
    Promise.resolve(body).catch(() => undefined);
    throw new InvalidEmailError('kind', 'renders asynchronously: call render() instead of compose()');
  }

  /**
   * Composes a message, and waits for a kind that renders asynchronously.
   *
   * @throws InvalidEmailError, or the error of a kind's `render`
   */
  async render(message: Email, delivery: Pick<Delivery, 'id'>): Promise<Message> {
    return this.assemble(message, await this.renderBody(message), delivery);
  }

  /** Checks the content, and renders subject, text and HTML with the kind's `render` or its templates. */
  private renderBody(message: Email): RenderedEmail | Promise<RenderedEmail> {
    const { name, fields } = message.kind;
    const renderer = this.settings.kinds?.find((kind) => kind.name === name)?.render || this.templates.get(name);
    if (!renderer) throw new InvalidEmailError('kind', `must be one of the kinds in the options; "${name}" is not`);
    const content = readContent(fields, message.content);
    const language = languageTag(message.language) ?? this.settings.language ?? 'en';
    if (typeof renderer === 'function') return renderer(content as never, { language });

    const { translations } = renderer;
    const closestTag = fallbackLanguages(language).find(
      (tag) => translations?.has(tag) || tag === this.settings.language,
    );
    const translation = closestTag === undefined ? undefined : translations?.get(closestTag);
    const { subject, text, html } = translation ?? renderer;
    const view = toTemplateView(fields, content);
    const brand = this.resolveSender(message).name;
    return {
      subject: subject(view, brand),
      text: trimRendered(text(view, brand)),
      html: trimRendered(html(view, brand)),
    };
  }

  /** Returns the message's sender, or else the module's. */
  private resolveSender({ from }: Email): Sender {
    return from ? readSender(from, 'from') : this.from;
  }

  /** Combines a rendered body with the checked addresses, headers and attachments of its message. */
  private assemble(message: Email, body: RenderedEmail, { id }: Pick<Delivery, 'id'>): Message {
    const { attachments } = message;
    const [replyTo, otherReplyTo] = readMailboxes(message.replyTo, 'replyTo');
    if (otherReplyTo) throw new InvalidEmailError('replyTo', 'must be one address');
    const returnPath = message.returnPath ? readAddress(message.returnPath, 'returnPath') : this.settings.returnPath;
    const from = this.resolveSender(message);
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
      // Every attempt has the same id, so that mail clients can hide duplicates.
      messageId: `<${id}@${domainOf(from.address)}>`,
      boundary: id,
      headers: readHeaders(message),
    };
  }
}

/** Removes the empty lines that Handlebars leaves around a template, and ends the text with one line break. */
const trimRendered = (text: string): string => text && `${text.trim()}\n`;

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
  /** The plain text body. It is empty if a kind's `render` returns only HTML. */
  readonly text: string;
  /** The HTML body. It is empty if a kind's `render` returns only text. */
  readonly html: string;
  readonly attachments?: readonly LoadedAttachment[];
  /** The `Message-ID` header, including the angle brackets. */
  readonly messageId: string;
  /** The MIME boundary between text and HTML. The same on every attempt, so that every attempt sends the same bytes. */
  readonly boundary: string;
  readonly headers: Readonly<Record<string, string>>;
}
