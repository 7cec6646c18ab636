import { type Attempt, type Delivery, failed, type Outcome, retry } from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import { classNameOf, noteThrown } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { noSenderCode } from '../answers/answer';
import type { Composer, Message } from '../compose/composer';
import { dropTypos } from '../compose/drop-typos';
import type { Email } from '../compose/email';
import { toMailOptions } from '../compose/mail-options';
import type { ResolvedEmailOptions } from '../email.options';
import { InvalidEmailError } from '../errors';
import type { MailerOptions, PreparedEmail } from '../transport';
import type { Transports } from '../transports/transports';
import type { Dispatcher } from './dispatcher';
import type { MissingTransport } from './missing-transport';

const logger = new DeliveriesLogger('Email');

/** Warns that an email is sent without some malformed addresses. The errors never contain them. */
function logDroppedAddresses({ id }: Delivery, errors: readonly InvalidEmailError[]): void {
  const [first] = errors;
  if (!first) return;
  const others = errors.length > 1 ? `, and without ${errors.length - 1} more` : '';
  logger.warn(`Delivery ${id}: ${first.path} ${first.rule}. The email is sent without that address${others}.`);
}

/**
 * Fails a delivery whose message can't be composed.
 *
 * @throws any other error
 */
function failInvalidEmail({ id, channel }: Delivery, attempt: Attempt, error: unknown): Outcome {
  if (!(error instanceof InvalidEmailError)) throw error;
  noteThrown(attempt, error, 'EmailSender.send');
  logger.error(`Delivery ${id} of channel ${channel}: ${error.message}`);
  return failed('invalid_email');
}

/** Composes messages and sends them through the relay or transport. Inject it into custom email channels. */
export class EmailSender {
  constructor(
    private readonly composer: Composer,
    private readonly dispatcher: Dispatcher,
    private readonly transports: Transports,
    private readonly options: Pick<ResolvedEmailOptions, 'from' | 'returnPath'>,
    private readonly missingTransport: MissingTransport,
  ) {}

  /**
   * Returns the message as it would be sent.
   *
   * @throws InvalidEmailError, also for a kind that renders asynchronously
   * @internal
   */
  compose(delivery: Pick<Delivery, 'id'>, message: Email): Message {
    return this.composer.compose(message, delivery);
  }

  /**
   * Returns the message as it would be sent. It also supports kinds that render asynchronously.
   *
   * @throws InvalidEmailError
   */
  render(delivery: Pick<Delivery, 'id'>, message: Email): Promise<Message> {
    return this.composer.render(message, delivery);
  }

  /**
   * Sends one message and returns the outcome. For the same message, every attempt of a delivery sends the same bytes
   * except for the `Date`.
   *
   * - `succeeded`: the relay accepted the message, or it was skipped because it has expired
   * - `failed`: it rejected the message, with the code; or `invalid_email` if it can't be composed, with the reason in
   *   the log; or `no_answer` after `answerTimeout`
   * - `retry`: any other reply, with its code; time-outs, connection and TLS errors; also a refusal of the login or the
   *   account, which pauses the transport as well
   * - `postponed`: it has to wait for a connection, the rate limit or the end of a pause, or for a process with a
   *   transport
   * - `cancelled`: no process has ever had a transport
   *
   * @param message the result of `email(…)`, or options for nodemailer's `sendMail`
   * @param onProviderId as in `EmailChannel`
   */
  async send(
    delivery: Delivery,
    message: Email | MailerOptions,
    attempt: Attempt,
    onProviderId?: (providerId: string) => Promise<void> | void,
  ): Promise<Outcome> {
    const withoutTransport = this.outcomeWithoutTransport(delivery);
    if (withoutTransport) return withoutTransport;
    if (this.transports.lacksSender && !message.from) return retry(noSenderCode);
    let prepared: PreparedEmail;
    const typos: InvalidEmailError[] = [];
    try {
      prepared = await this.prepareEmail(delivery, message, (error) => typos.push(error));
    } catch (error) {
      this.reportUnsent(delivery, error);
      return failInvalidEmail(delivery, attempt, error);
    }
    logDroppedAddresses(delivery, typos);
    const droppedCopies = typos.filter(({ path }) => !path.startsWith('replyTo')).length;
    return this.dispatcher.send(delivery, { ...prepared, droppedCopies }, attempt, async (providerId) => {
      if (!onProviderId) return;
      // Neither an error nor a delay may cause a retry: the message is sent.
      const callbackDone = (async () => onProviderId(providerId))().catch((error: unknown) => {
        const name = classNameOf(error);
        logger.error(
          `Delivery ${delivery.id} of channel ${delivery.channel} was sent, but onProviderId threw ${name}.`,
        );
      });
      await withTimeout(Math.max(attempt.remaining(), 500), callbackDone);
    });
  }

  /**
   * Passes the error of an email that can't be built to the option `onSendError`. It also serves {@link loadAndSend},
   * and is private so that users' mocks of this class don't need it.
   */
  private reportUnsent(delivery: Delivery, error: unknown): void {
    this.dispatcher.reportUnsent(delivery, error);
  }

  /** Returns the outcome of an email if this process has nothing to send with. It is private for the same reason. */
  private outcomeWithoutTransport(delivery: Delivery): Promise<Outcome> | undefined {
    return this.transports.isEmpty ? this.missingTransport.outcomeFor(delivery) : undefined;
  }

  /** Turns a message into nodemailer's options, and lets its transport check them. */
  private async prepareEmail(
    delivery: Delivery,
    message: Email | MailerOptions,
    onDropped: (error: InvalidEmailError) => void,
  ): Promise<PreparedEmail> {
    const { id } = delivery;
    if (!isEmail(message)) {
      // A queued email carries the time of its call, so that mail clients sort reset links correctly after an outage.
      const date = queuedEmails.has(message) ? delivery.createdAt : undefined;
      return this.transports.forOptions!.prepare({ id, mail: message, date, onDropped });
    }
    const composed = await this.render(delivery, dropTypos(message, onDropped));
    const prepared = this.transports.forKinds!.prepare({ id, mail: toMailOptions(composed), composed });
    // The default sender of a kind is the module's, whichever transport sends it.
    const { from, returnPath } = this.options;
    return { ...prepared, hasOwnSender: composed.from.address !== from.address || composed.returnPath !== returnPath };
  }
}

/** The emails of `EmailQueue`. They are options for `sendMail`, regardless of their fields. */
const queuedEmails = new WeakSet<object>();

/** Marks options for `sendMail` as a queued email, which is never an outcome or the result of `email(…)`. */
export function asQueuedEmail(mail: MailerOptions): MailerOptions {
  queuedEmails.add(mail);
  return mail;
}

/** Tells the result of `email(…)` from options for `sendMail`. */
const isEmail = (message: Email | MailerOptions): message is Email =>
  !queuedEmails.has(message) && 'kind' in message && 'content' in message;

/** What a channel's `message` or an email handler returns: an email to send, or an outcome that ends the attempt. */
export type EmailResult = Email | MailerOptions | Outcome;

/** An email that is loaded by a function, which also decides when, and learns when the email has left the memory. */
export class LazyEmail {
  constructor(readonly run: (attempt: Attempt, send: (mail: MailerOptions) => Promise<Outcome>) => Promise<Outcome>) {}
}

/** Calls `load` and sends the message that it returns. If `load` returns an outcome instead, returns that outcome. */
export async function loadAndSend(
  sender: EmailSender,
  load: () => EmailResult | Promise<EmailResult>,
  delivery: Delivery,
  attempt: Attempt,
  onProviderId?: (providerId: string) => Promise<void> | void,
): Promise<Outcome> {
  // A test's mock of the sender has only the public methods.
  const withoutTransport = sender instanceof EmailSender && sender['outcomeWithoutTransport'](delivery);
  if (withoutTransport) return withoutTransport;
  let message: EmailResult;
  try {
    message = await load();
    if (typeof message !== 'object' || message === null) {
      throw new InvalidEmailError(
        'the result',
        'must be options for sendMail, email(…), or an outcome such as skipped(…)',
      );
    }
  } catch (error) {
    if (error instanceof InvalidEmailError) sender['reportUnsent']?.(delivery, error);
    return failInvalidEmail(delivery, attempt, error);
  }
  if (message instanceof LazyEmail) return message.run(attempt, (mail) => sender.send(delivery, mail, attempt));
  return 'type' in message && !('to' in message) && !queuedEmails.has(message)
    ? (message as Outcome)
    : sender.send(delivery, message, attempt, onProviderId);
}
