import type { Outcome } from '../../deliveries/src';
import type { Message } from './compose/composer';
import type { InvalidEmailError } from './errors';

/** Hands messages to a relay or a provider. It must not retry: the queue does. An exception counts as a retry. */
export interface EmailTransport {
  send(message: Message, context: TransportContext): Promise<TransportResult>;
}

/** The attempt that a message belongs to. */
export interface TransportContext {
  /** The id of the delivery, the same on every attempt. Use it as the idempotency key. */
  readonly id: string;
  readonly channel: string;
  /** Aborts at the attempt's deadline. The delivery stays in flight until `send` ends, so a later result counts. */
  readonly signal: AbortSignal;
  /**
   * Whether an earlier attempt has finished a recipient, who must not get the email again.
   *
   * @internal
   */
  readonly isFinished?: (address: string) => boolean;
}

/**
 * Names a transport: the module's relay or `transport`, the default transport of the application's mailer, or a named
 * transport of that mailer.
 */
export type TransportName = 'module' | 'mailer' | `mailer:${string}`;

/** An email on its way to a transport, however the application has written it. */
export interface OutgoingEmail {
  /** The id of the delivery. */
  readonly id: string;
  readonly mail: MailerOptions;
  /** The `Date` of the message, unless it has one. Default: the time of the attempt. */
  readonly date?: Date | undefined;
  /** The message from which `mail` was made, if the email is of a kind. */
  readonly composed?: Message;
  /** Gets the error of each malformed address that the email can do without. */
  readonly onDropped?: (error: InvalidEmailError) => void;
}

/** Takes emails to a relay or provider. There is one for a `sendMail`, and one for an {@link EmailTransport}. */
export interface Transport {
  /** The sender of the emails that have none, as text. */
  readonly defaultSender: string | undefined;
  /** Whether the transport would read the local files that these options name. */
  mayReadFiles(mail: MailerOptions): boolean;
  /**
   * Checks an email, and returns it with the function that sends it.
   *
   * @throws InvalidEmailError
   */
  prepare(email: OutgoingEmail): PreparedEmail;
}

/** An email that is ready to be sent, with the function that hands it to its transport. */
export interface PreparedEmail {
  /** The recipient whose result counts. */
  readonly to: string;
  /** All recipients, beginning with `to`. */
  readonly recipients: readonly string[];
  readonly transport: TransportName;
  /** The email's `Message-ID` header, if it is known. */
  readonly messageId: string | undefined;
  /** The size of the email's attachments. */
  readonly attachmentBytes: number;
  /**
   * Whether the email's sender is not the default one. That sender may belong to one customer, who must not pause the
   * emails of all others.
   */
  readonly hasOwnSender: boolean;
  /** How many further recipients were left out, because their addresses are malformed. */
  readonly droppedCopies?: number;
  send(context: TransportContext): Promise<TransportResult>;
  /** Closes the email's open streams. It is called instead of `send` if the email has to wait. */
  discard?(): void;
}

/** What an application passes to `MailerService.sendMail`. Declared here so that the package stays optional. */
export interface MailerOptions {
  readonly to?: unknown;
  readonly cc?: unknown;
  readonly bcc?: unknown;
  readonly from?: unknown;
  readonly replyTo?: unknown;
  readonly subject?: string | undefined;
  readonly template?: string | undefined;
  readonly context?: object | undefined;
  readonly messageId?: string | undefined;
  readonly attachments?: readonly { readonly content?: unknown; readonly [option: string]: any }[] | undefined;
  readonly [option: string]: any;
}

/** The result of handing a message to a transport. */
export interface TransportResult {
  /** The outcome of the attempt. Its `kind` must be a code, never text from the provider. */
  readonly outcome: Outcome;
  /**
   * Set if other messages would be refused too. The channels are then paused, and the message waits instead of failing.
   * `sender` has this effect only for the module's `from`: with another sender, `outcome` applies.
   */
  readonly refused?: 'login' | 'account' | 'sender';
  /** The provider's id of an accepted message. */
  readonly providerId?: string | undefined;
}
