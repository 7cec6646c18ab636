import type { Outcome } from 'nest-deliveries';
import type { Message } from '../compose/composer';

/** Hands messages to a relay or a provider. It must not retry: the queue does. An exception counts as a retry. */
export interface EmailTransport {
  send(message: Message, context: TransportContext): Promise<TransportResult>;
}

/** The attempt that a message belongs to. */
export interface TransportContext {
  /** The id of the delivery, the same on every attempt. Use it as the idempotency key. */
  readonly id: string;
  readonly channel: string;
  /** Aborts at the deadline of the attempt. The delivery stays in flight until `send` ends, so a later result counts. */
  readonly signal: AbortSignal;
}

/** The module's own relay or transport, the default transport of the application's mailer, or a named one. */
export type TransportName = 'module' | 'mailer' | `mailer:${string}`;

/** A message with the way to send it. */
export interface Parcel {
  /** The recipient whose result counts. */
  readonly to: string;
  readonly transport: TransportName;
  /** The size of its attachments. */
  readonly bytes: number;
  /**
   * Whether its sender is not the usual one. It may belong to one customer, who must not pause the emails of all
   * others.
   */
  readonly hasOwnSender: boolean;
  send(context: TransportContext): Promise<TransportResult>;
  /** Called instead of `send` if the message has to wait. */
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

/** The result of handing over a message. */
export interface TransportResult {
  /** Its kind must be a code, never text from the provider. */
  readonly outcome: Outcome;
  /**
   * Set if other messages would be refused too. The channels are then paused, and the message waits instead of failing.
   * `sender` has this effect only for the module's `from`: with another sender, `outcome` applies.
   */
  readonly refused?: 'login' | 'account' | 'sender';
  /** The provider's id of an accepted message. */
  readonly providerId?: string | undefined;
}
