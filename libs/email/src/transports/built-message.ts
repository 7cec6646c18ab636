// A queued email's `Date` is set on the built message. Applications compare the options of `sendMail` in their tests,
// and pass them to SDKs, so this file adds none. Only that message also shows whether an email has a sender, because
// defaults and plugins can add one.
import type { MailerOptions } from '../transport';
import { plainTransports } from './mailer-rendering';
import { messageIdOf } from './message-id';

/** The members of the root of nodemailer's MIME tree that are used here. */
interface RootNode {
  getHeader(name: string): unknown;
  setHeader(name: string, value: unknown): unknown;
  getEnvelope(): { readonly from?: unknown };
}

/** What nodemailer passes to a plugin of the step `stream`. */
interface Mail {
  readonly data: MailerOptions;
  readonly message: RootNode;
}

/** The members of a nodemailer transporter that are needed to add a plugin. */
interface Transporter {
  readonly transporter?: { readonly name?: string };
  use?(step: 'stream', plugin: (mail: Mail, done: () => void) => void): unknown;
}

/** The emails that each transporter is sending for this module, by `Message-ID`. Direct calls are not among them. */
const watchedByTransporter = new WeakMap<Transporter, Map<string | undefined, BuiltMessage>>();

/**
 * The message that nodemailer builds in one attempt, after the application's defaults and plugins. Behind a mock, a
 * wrapper or a provider's transport, it stays unknown and unchanged.
 */
export class BuiltMessage {
  private root: RootNode | undefined;

  /**
   * @param date the `Date` of a message that has none. It is set here and not in the options, which applications
   *   compare in their tests and pass on to SDKs
   */
  constructor(private readonly date: Date | undefined) {}

  /** Whether the message is known to have a sender neither in its headers nor in its envelope. */
  get lacksSender(): boolean {
    return this.root !== undefined && !this.root.getHeader('From') && !this.root.getEnvelope().from;
  }

  /** Calls `send`, and takes the message that the transporter builds from `mail` meanwhile. */
  async watch<T>(transporter: Transporter | undefined, mail: MailerOptions, send: () => Promise<T>): Promise<T> {
    const messageId = messageIdOf(mail);
    if (!messageId || !transporter?.use || !plainTransports.includes(transporter.transporter?.name ?? '')) {
      return send();
    }
    const watched = watchedByTransporter.get(transporter) ?? BuiltMessage.addPlugin(transporter);
    watched.set(messageId, this);
    try {
      return await send();
    } finally {
      if (watched.get(messageId) === this) watched.delete(messageId);
    }
  }

  /** Adds the plugin to a transporter, and returns the map in which it looks for emails. */
  private static addPlugin(transporter: Transporter): Map<string | undefined, BuiltMessage> {
    const watched = new Map<string | undefined, BuiltMessage>();
    watchedByTransporter.set(transporter, watched);
    transporter.use?.('stream', ({ data, message }, done) => {
      watched.get(messageIdOf(data))?.take(message);
      done();
    });
    return watched;
  }

  private take(root: RootNode): void {
    this.root = root;
    if (this.date && !root.getHeader('Date')) root.setHeader('Date', this.date);
  }
}
