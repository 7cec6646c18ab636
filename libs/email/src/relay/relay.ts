import { Readable } from 'node:stream';
import { failed, retry, succeeded } from 'nest-deliveries';
import type SMTPConnection from 'nodemailer/lib/smtp-connection';
import { encodedAddress, needsSmtpUtf8 } from '../compose/address';
import type { Message } from '../compose/composer';
import { isThrottle } from './account-replies';
import { signedHeaders } from './dkim';
import { mailOptionsOf, recipientsOf } from './mail-options';
import {
  logRejectedCopies,
  mayConcernRecipient,
  type RelayFailure,
  replyOf,
  resultForRecipient,
  resultOfSmtpError,
} from './outcome-of';
import { loadMailer } from './packages';
import type { RelayAddress } from './relay-url';
import { type Envelope, type OAuth2Login, Session } from './session';
import { SessionPool } from './session-pool';
import type { EmailTransport, TransportContext, TransportResult } from './transport';

/** In ms, at least, for DNS, TCP, greeting and TLS together. */
const connectTimeout = 5_000;
/** The code of a refusal because the connection isn't encrypted. */
export const tlsRequired = 'tls_required';
/** The reply to a whole message may take this many times as long as others. Giving up earlier would cause a second copy. */
export const lateFactor = 6;

interface RelaySettings {
  readonly relay: RelayAddress;
  /** The address in `from`. */
  readonly sender: string;
  /** The envelope sender, if it is another one. */
  readonly returnPath?: string | undefined;
  readonly dkim?: object | undefined;
  /** The host name sent in EHLO. */
  readonly ehloName: string;
  readonly requireTls: boolean;
  readonly ca: string | undefined;
  readonly oauth2?: OAuth2Login | undefined;
  readonly accountReplies?: RegExp | undefined;
  /** How long to wait for each reply of the relay, in ms. */
  readonly timeout: number;
}

const connectionOptions = ({ relay, ehloName, requireTls, ca, timeout }: RelaySettings): SMTPConnection.Options => ({
  host: relay.host,
  port: relay.port,
  secure: relay.secure,
  name: ehloName,
  requireTLS: requireTls,
  // Relays on loopback often offer STARTTLS with a self-signed certificate.
  ignoreTLS: !requireTls,
  // Set explicitly, since NODE_TLS_REJECT_UNAUTHORIZED could change the default.
  tls: { rejectUnauthorized: true, minVersion: 'TLSv1.2', ...(ca !== undefined && { ca }) },
  // Postfix's postscreen greets a new client after six seconds.
  connectionTimeout: Math.max(connectTimeout, timeout),
  greetingTimeout: Math.max(connectTimeout, timeout),
  dnsTimeout: connectTimeout,
  socketTimeout: timeout,
  // nodemailer's log would contain addresses and replies of the relay.
  logger: false,
  debug: false,
});

/**
 * A transport that returns the message as a stream. nodemailer's own one converts line ends in a second pass, and keeps
 * `Bcc`.
 */
const builder = {
  name: 'nest-deliveries',
  version: '1',
  send: (mail: { message: { createReadStream(): Readable } }, done: (error: null, info: object) => void) =>
    done(null, { message: mail.message.createReadStream() }),
} as never;

/** The result of a probe. It isn't conclusive if the last refusal came at a step that depends on the message. */
export type RelayAnswer =
  | { readonly reached: true; readonly isConclusive: boolean }
  | { readonly reached: false; readonly refused?: TransportResult['refused']; readonly reason: string };

/** The SMTP transport. */
export class Relay implements EmailTransport {
  private readonly packages = loadMailer();
  private readonly pool: SessionPool;
  private readonly login: object | undefined;
  /** Only builds messages. Private, since the application's own `MailerService` may have defaults and plugins. */
  private readonly mailer: InstanceType<typeof this.packages.MailerService>;
  /** Whether the last refusal of the account came after MAIL FROM. */
  private refusesLate = false;
  /** Whether the relay has offered no login in the last session. Many offer it only after STARTTLS. */
  private hidesLogin = false;
  /** The recipient of the last accepted message. */
  private lastAccepted: string | undefined;

  constructor(private readonly settings: RelaySettings) {
    const { MailerService, createTransport, XOAuth2 } = this.packages;
    const { relay, oauth2 } = settings;
    this.pool = new SessionPool(() => new Session(connectionOptions(settings)));
    this.login = oauth2
      ? { user: oauth2.user, method: 'XOAUTH2', oauth2: new XOAuth2({ ...oauth2 }) }
      : relay.auth && { ...relay.auth, credentials: relay.auth };
    this.mailer = new MailerService({ transport: builder }, { createTransport: () => createTransport(builder) });
  }

  async send(message: Message, { id, signal }: TransportContext): Promise<TransportResult> {
    const from = message.from.address;
    try {
      return await this.inSession(signal, (session, keep) => this.transfer(session, message, id, keep));
    } catch (error) {
      if (signal.aborted && error === signal.reason) return { outcome: retry('timeout') };
      const result = this.resultOf(error, from);
      const { command } = Object(error) as RelayFailure;
      const isOwnSender =
        result.refused === 'sender' && hasOwnSender(message, this.settings.sender, this.settings.returnPath);
      if (result.refused && !isOwnSender) this.refusesLate = command === 'RCPT TO' || command === 'DATA';
      if (!isOwnSender || command !== 'MAIL FROM') return result;
      // If the module's sender is refused too, the reply is about the account.
      const answer = await this.verify(this.settings.timeout);
      if (answer.reached) return result;
      return { outcome: retry(answer.reason), ...(answer.refused && { refused: 'account' }) };
    }
  }

  /**
   * Takes the steps of a message, as far as the last refusal came, but sends none.
   *
   * @param patience time limit in ms
   */
  async verify(patience: number): Promise<RelayAnswer> {
    const signal = AbortSignal.timeout(patience);
    const { sender } = this.settings;
    const session = this.pool.create();
    const abort = (): void => session.close(signal.reason);
    signal.addEventListener('abort', abort);
    const isLate = this.refusesLate;
    try {
      await this.open(session);
      await this.begin(session);
      if (isLate) {
        await session.command('RCPT TO', `:<${encodedAddress(sender)}>`);
        // Closing the connection after DATA discards the transaction (RFC 5321, section 3.8).
        await session.command('DATA');
      } else session.quit();
      return { reached: true, isConclusive: !isLate };
    } catch (error) {
      const { outcome, refused } = this.resultOf(error, sender);
      // The sender's address may have no mailbox.
      if (!refused && ['RCPT TO', 'DATA'].includes((error as RelayFailure).command as string)) {
        return { reached: true, isConclusive: false };
      }
      return { reached: false, refused, reason: !signal.aborted && 'kind' in outcome ? outcome.kind : 'timeout' };
    } finally {
      signal.removeEventListener('abort', abort);
      if (session.isOpen) session.close();
    }
  }

  /** Closes every session, even while it is sending a message. */
  close(): void {
    this.pool.close();
  }

  private async open(session: Session): Promise<void> {
    await session.open(this.login);
    this.hidesLogin = session.hasSkippedLogin;
  }

  /** Begins a transaction that sends no message. */
  private begin(session: Session): Promise<void> {
    const from = this.settings.returnPath ?? this.settings.sender;
    const extension = session.smtpUtf8 && needsSmtpUtf8(from) ? ' SMTPUTF8' : '';
    return session.command('MAIL FROM', `:<${encodedAddress(from)}>${extension}`);
  }

  /** Whether the relay also refuses a recipient that it should accept. Ends the session. */
  private async refusesOthers(session: Session): Promise<boolean> {
    try {
      await session.command('RSET');
      await this.begin(session);
      await session.command('RCPT TO', `:<${this.lastAccepted ?? encodedAddress(this.settings.sender)}>`);
      session.quit();
      return false;
    } catch (error) {
      session.close();
      const { outcome, refused } = this.resultOf(error);
      // The sender's address may have no mailbox.
      return refused !== undefined || outcome.type !== 'failed';
    }
  }

  /** @param work gets a function that lets the session outlast `signal` */
  private async inSession<T>(
    signal: AbortSignal,
    work: (session: Session, keep: () => void) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    const idle = this.pool.take();
    const session = idle ?? this.pool.create();
    const abort = (): void => session.close(signal.reason);
    let timer: NodeJS.Timeout | undefined;
    signal.addEventListener('abort', abort);
    try {
      if (!idle) await this.open(session);
      return await work(session, () => {
        signal.removeEventListener('abort', abort);
        timer = setTimeout(() => session.close({ timeoutType: 'SOCKET_TIMEOUT' }), lateFactor * this.settings.timeout);
      });
    } catch (error) {
      // After a rejected recipient, the session is as good as before.
      const { command, responseCode } = Object(error) as RelayFailure;
      const isUsable = session.isOpen && command === 'RCPT TO' && responseCode !== 421 && !this.resultOf(error).refused;
      if (isUsable) await session.command('RSET').catch(() => session.close());
      else session.close();
      throw error;
    } finally {
      signal.removeEventListener('abort', abort);
      clearTimeout(timer);
      this.pool.giveBack(session);
    }
  }

  private async transfer(
    session: Session,
    message: Message,
    id: string,
    onWritten: () => void,
  ): Promise<TransportResult> {
    const envelope: Envelope = {
      from: encodedAddress(message.returnPath ?? message.from.address),
      to: recipientsOf(message),
    };
    const [to] = envelope.to;
    // Without SMTPUTF8, nodemailer would send such an address as raw bytes, and the relay might even accept it.
    if (!session.smtpUtf8 && [envelope.from, ...envelope.to].some(needsSmtpUtf8)) {
      return { outcome: failed('smtputf8_unsupported') };
    }
    const options = {
      ...mailOptionsOf(message, inPieces),
      ...(this.settings.dkim && { dkim: { ...this.settings.dkim, headerFieldNames: signedHeaders } as never }),
    };
    const built = (await this.mailer.sendMail(options)) as { readonly message: Readable };
    const content = (): Readable => {
      // A retry goes to all recipients, so nobody gets the message while one of them needs a retry.
      const blocking = envelope.rejectedErrors?.find(
        (error) => error.recipient === to || Number(error.responseCode) < 500 || isThrottle(replyOf(error)),
      );
      if (blocking) throw blocking as Error;
      return built.message;
    };
    try {
      await session.send(envelope, content, onWritten).finally(() => built.message.destroy());
    } catch (error) {
      const { command } = Object(error) as RelayFailure;
      // If all recipients are refused, nodemailer reports any of them.
      const own = command === 'RCPT TO' && envelope.rejectedErrors?.find(({ recipient }) => recipient === to);
      if (!own || !mayConcernRecipient(own, this.settings.accountReplies)) throw own || error;
      // The session has ended if the relay has accepted a copy.
      return resultForRecipient(own, session.isOpen && (await this.refusesOthers(session)));
    }
    logRejectedCopies(id, envelope.rejectedErrors);
    if (!needsSmtpUtf8(to!)) this.lastAccepted = to;
    return { outcome: succeeded() };
  }

  private resultOf(error: unknown, sender?: string): TransportResult {
    const result = resultOfSmtpError(error, sender, this.settings.accountReplies);
    return this.lacksTls(Object(error) as RelayFailure) ? { outcome: retry(tlsRequired), refused: 'account' } : result;
  }

  /** RFC 3207, section 4, and RFC 4954, section 6. 530 also asks for a login. */
  private lacksTls(failure: RelayFailure): boolean {
    const { requireTls, relay } = this.settings;
    if (requireTls || relay.secure) return false;
    if (failure.responseCode === 530) return this.hidesLogin || /\b(?:start)?tls\b|encrypt/i.test(replyOf(failure));
    return failure.responseCode === 538;
  }
}

/** Whether a message has another sender than the module, in `From` or in the envelope. */
export const hasOwnSender = (message: Message, sender: string, returnPath: string | undefined): boolean =>
  message.from.address !== sender || message.returnPath !== returnPath;

/** A multiple of 57 bytes, which fill a line of base64. */
const pieceSize = 57 * 1_024;

/**
 * nodemailer encodes a Buffer at once, which takes several times its size. It must see an attached email to choose its
 * encoding.
 */
const inPieces = (bytes: Buffer): Buffer | Readable =>
  bytes.length <= 16 * pieceSize
    ? bytes
    : Readable.from(
        Array.from({ length: Math.ceil(bytes.length / pieceSize) }, (_, index) =>
          bytes.subarray(index * pieceSize, (index + 1) * pieceSize),
        ),
        { objectMode: false },
      );
