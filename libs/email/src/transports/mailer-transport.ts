import { retry, succeeded } from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import { classNameOf } from '../../../queue/src';
import { type Answer, invalidEmail, invalidSenderCode, noSenderCode } from '../answers/answer';
import { type Circumstances, judge, judgeRefusal, type Recipients } from '../answers/judge';
import { readError } from '../answers/read-error';
import { readReceipt, readSmtpError } from '../answers/read-smtp';
import { resultOf, verdictOf } from '../answers/results';
import { errorsInReceipt, errorsOf, withErrors } from '../answers/send-errors';
import type { Sender } from '../compose/address';
import { openRecipients } from '../recipients/open-recipients';
import type {
  MailerOptions,
  OutgoingEmail,
  PreparedEmail,
  Transport,
  TransportContext,
  TransportResult,
} from '../transport';
import { BuiltMessage } from './built-message';
import { type CheckedEmail, checkEmail, envelopeOf, type EmailRules, senderAsText } from './check-email';
import { describeMailerError, quoteTemplate } from './describe-mailer-error';
import { streamLargeAttachments } from './large-attachments';
import { findSkippedAddresses, hasOptionalEmailFields } from './mailer-addresses';
import { MailerContents } from './mailer-contents';
import { countTransporters, type MailerSettings, memberOf, settingsOf, transporterFor } from './mailer-members';
import { MailerRendering, plainTransports, TemplateError } from './mailer-rendering';
import { outcomeOfSuppression, sendOnce } from './mailer-versions';
import { findHeader } from './message-id';

/** A transporter of nodemailer, or the `MailerService` of `@nestjs-modules/mailer`. */
export interface NodemailerMailer {
  sendMail(message: any): Promise<any>;
}

/** One attempt to send an email, as far as judging its answer needs it. */
interface Sending {
  /** The id of the delivery. */
  readonly id: string;
  readonly recipients: Recipients;
  readonly circumstances: Circumstances;
  /** The `Date` of the message, unless it has one. Default: the time of the attempt. */
  readonly date: Date | undefined;
}

/**
 * Gives a transporter of nodemailer the members of a `MailerService`.
 *
 * @param from the default sender. Without it, the transporter's own applies
 */
function asMailerService(transporter: NodemailerMailer, from: Sender | undefined): NodemailerMailer {
  const defaults = memberOf(transporter, '_defaults');
  const service = {
    transporter,
    mailerOptions: { defaults: { ...defaults, ...(from && { from }) } },
    sendMail: (mail: MailerOptions) => transporter.sendMail(from ? { ...mail, from: mail.from || { ...from } } : mail),
  };
  return service;
}

/** The options of `EmailModule` that apply to a mailer. */
interface MailerPolicy extends Pick<EmailRules, 'allowAddressLists' | 'returnPath'> {
  readonly accountReplies?: RegExp | undefined;
  /** The option `from`. Unlike a mailer's default, it also replaces an email's empty `from`. */
  readonly from?: Sender | undefined;
  /** Set for the option `url` if it uses no TLS. */
  readonly isUnencrypted?: boolean | undefined;
}

/** Whether a provider has refused a request as invalid, or its SDK or wrapper has met a value of the wrong type. */
function isRefusedAsInvalid(result: TransportResult): boolean {
  if (result.outcome.type === 'failed') return verdictOf(result).stage === 'request' && !result.refused;
  return errorsOf(result).some((error) => (Object(error) as Partial<Error>).name === 'TypeError' && !readError(error));
}

/**
 * Sends through anything that has a `sendMail`: the pool for `url`, a transporter, a wrapper around a provider's SDK,
 * or a `MailerService` with its templates, defaults, plugins and transports.
 */
export class MailerTransport implements Transport {
  private readonly logger = new DeliveriesLogger('Email');
  private readonly mailer: NodemailerMailer;
  /** The options of the application's `MailerService`, such as its default addresses. */
  private readonly settings: MailerSettings;
  /** Watches each send to tell rendering errors from sending errors, and stops an email that got no body. */
  private readonly rendering: MailerRendering;

  /** @param name `mailer` for the injected `MailerService`, and `module` for the option `url` or `transport` */
  constructor(
    private readonly name: 'module' | 'mailer',
    mailer: NodemailerMailer,
    private readonly policy: MailerPolicy,
  ) {
    const isMailerService = name === 'mailer' || memberOf(mailer, 'mailerOptions') !== undefined;
    this.mailer = isMailerService ? mailer : asMailerService(mailer, policy.from);
    this.settings = settingsOf(this.mailer);
    this.rendering = new MailerRendering(this.mailer);
  }

  /** How many transports the mailer has now. The application can add some while it runs. */
  get transportCount(): number {
    return Math.max(1, countTransporters(this.mailer));
  }

  /** The mailer's default `from`, as text. Undefined if it isn't set, or if a mock hides it. */
  get defaultSender(): string | undefined {
    return senderAsText(this.settings.defaults?.from);
  }

  /** Whether nodemailer would read the files that these options name. Its option `disableFileAccess` forbids that. */
  mayReadFiles(mail: MailerOptions): boolean {
    const ofTransporter = memberOf(transporterFor(this.mailer, mail), 'options');
    return ![mail, ofTransporter, this.settings.defaults].some((options) => options?.['disableFileAccess']);
  }

  prepare(email: OutgoingEmail): PreparedEmail {
    const contents = new MailerContents(email.mail);
    // A transporter of nodemailer has a transport inside, and a wrapper around an SDK has none.
    const isSdk = !memberOf(transporterFor(this.mailer, email.mail), 'transporter');
    // A stream can be read only once, so its email couldn't be repeated if the SDK refused such a copy.
    const allowsEmailField = isSdk && !(contents.hasStreams && hasOptionalEmailFields(email.mail));
    const checked = this.check(email, contents, allowsEmailField);
    const { transporterName } = checked.mail;
    return {
      ...checked.summary,
      transport: this.name === 'mailer' && transporterName ? `mailer:${transporterName}` : this.name,
      send: (context) => this.sendOrSimplify(email, checked, context),
    };
  }

  private check(email: OutgoingEmail, contents: MailerContents, allowsEmailField: boolean): CheckedEmail {
    const { allowAddressLists, returnPath } = this.policy;
    const { defaults } = this.settings;
    return checkEmail(email, contents, { defaults, allowAddressLists, allowsEmailField, returnPath });
  }

  /**
   * Sends an email. If an SDK refuses it and it has copies of the form `{ email }`, it is sent again without them,
   * because only some SDKs know that form.
   */
  private async sendOrSimplify(
    email: OutgoingEmail,
    checked: CheckedEmail,
    context: TransportContext,
  ): Promise<TransportResult> {
    const { mail, contents } = checked;
    const result = await this.sendToOpenRecipients(email, checked, context);
    const canRepeat = !contents.hasStreams && !context.signal.aborted;
    if (!canRepeat || !isRefusedAsInvalid(result) || !hasOptionalEmailFields(mail)) return result;
    this.logger.warn(`Delivery ${email.id}: the email is tried again without its addresses of the form { email }.`);
    const repeated = await this.sendToOpenRecipients(email, this.check(email, contents, false), context);
    return repeated.outcome.type === 'succeeded' ? withErrors(repeated, errorsOf(result)) : repeated;
  }

  /** Sends an email to the recipients that no earlier attempt has finished. */
  private async sendToOpenRecipients(
    { id, date }: OutgoingEmail,
    { mail, contents, summary, sender, hasDefaultSender }: CheckedEmail,
    context: TransportContext,
  ): Promise<TransportResult> {
    const recipients = openRecipients(summary.recipients, context);
    if (recipients.all.length === 0) {
      contents.discard();
      return { outcome: succeeded() };
    }
    const narrowed = recipients.excluded.length > 0 ? this.narrowEnvelope(mail, recipients.all) : mail;
    const circumstances: Circumstances = {
      sender,
      hasNoDefaultSender: !hasDefaultSender,
      accountReplies: this.policy.accountReplies,
      isUnencrypted: this.policy.isUnencrypted,
    };
    return await this.send(narrowed, contents, { id, recipients, circumstances, date });
  }

  /** Returns options that go only to these recipients, and keep their headers and their envelope sender. */
  private narrowEnvelope(mail: MailerOptions, addresses: readonly string[]): MailerOptions {
    const { envelope, from, headers, sender, replyTo }: MailerOptions = { ...this.settings.defaults, ...mail };
    const {
      cc: _cc,
      bcc: _bcc,
      ...others
    }: MailerOptions = envelope ?? {
      from: from || this.policy.from || findHeader(headers, 'from')?.value || sender || replyTo,
    };
    return { ...mail, envelope: { ...others, to: envelopeOf(addresses) } };
  }

  /**
   * Calls the mailer's `sendMail`, and has its receipt or error judged. The attempt's signal isn't passed on, because
   * aborting a message that the relay already has would cause a second copy.
   */
  private async send(mail: MailerOptions, contents: MailerContents, sending: Sending): Promise<TransportResult> {
    const { recipients, circumstances } = sending;
    const transporter = transporterFor(this.mailer, mail);
    const built = new BuiltMessage(sending.date);
    try {
      if (contents.streamError) throw contents.streamError as Error;
      streamLargeAttachments(transporter, mail);
      const sendMail = (): Promise<unknown> => built.watch(transporter, mail, () => sendOnce(this.mailer, mail));
      const receipt = await this.rendering.sendWatched(mail, sendMail);
      const suppression = outcomeOfSuppression(this.mailer, receipt, recipients.first);
      const answer = readReceipt(receipt, findSkippedAddresses(mail, receipt, recipients.all));
      const verdict = suppression ? { outcome: suppression } : judge(answer, recipients, circumstances);
      const result = withErrors(resultOf(verdict, answer.providerId), errorsInReceipt(receipt));
      const isSkipped = verdict.stage === 'validation';
      return isSkipped ? this.logFailure(sending.id, 'needs { name, address } in to', result) : result;
    } catch (error) {
      contents.discard();
      const failed = { ...sending, circumstances: { ...circumstances, lacksSender: built.lacksSender } };
      const original = error instanceof TemplateError ? error.original : error;
      return withErrors(this.resultOfError(error, mail, contents, failed), [original]);
    }
  }

  /** Has an error of `sendMail` judged, and logs what the queue's line about the attempt doesn't say. */
  private resultOfError(
    error: unknown,
    mail: MailerOptions,
    contents: MailerContents,
    sending: Sending,
  ): TransportResult {
    const { id, recipients, circumstances } = sending;
    if (error instanceof TemplateError) return this.resultOfTemplateError(error, mail, id);
    const failedPart = contents.findFailedPart(error);
    if (failedPart) return this.resultOfUnreadablePart(error, failedPart, id);
    const answer = readError(error);
    if (!answer?.refusal) return this.resultOfLocalError(error, mail, id);
    const { stage, code } = answer.refusal;
    if (code === invalidSenderCode) return this.resultOfInvalidSender(answer, mail, sending);
    const result = resultOf(judge(answer, recipients, circumstances));
    if ('kind' in result.outcome && result.outcome.kind === noSenderCode) return this.logMissingSender(id, result);
    if (stage === 'request') return this.logFailure(id, 'got an error from its provider', result);
    if (stage === 'validation') return this.logFailure(id, 'finds it invalid', result);
    // The queue logs the code of each attempt, which says enough about a reply of the relay.
    const { command = 'API' } = Object(error) as { readonly command?: unknown };
    return command === 'API' ? this.logFailure(id, 'failed', result) : result;
  }

  /** Warns of an email that was refused because it has no sender, and returns its result. */
  private logMissingSender(id: string, result: TransportResult): TransportResult {
    this.logger.warn(
      `Delivery ${id}: the relay refuses the email, because it has no from (${noSenderCode}). It is retried. ` +
        'Set defaults.from in MailerModule, or with plain nodemailer, from in EmailModule.',
    );
    return result;
  }

  /** Logs which file, URL or stream of an email could not be read. The email is retried. */
  private resultOfUnreadablePart(error: unknown, part: string, id: string): TransportResult {
    const { code = 'mailer_error' } = readSmtpError(error).refusal;
    const status = /^Invalid status code (\d{3})\b/.exec((Object(error) as Partial<Error>).message ?? '')?.[1];
    const what = `could not read ${part}${status ? `, whose URL answers ${status}` : ''}`;
    return this.logFailure(id, what, resultOf(judgeRefusal({ stage: 'content', code }, {})));
  }

  /**
   * Warns of a failed send, and returns its result. It logs only the code, since the text of an error may quote a
   * response. An outage, a throttle or a refusal of the account concerns all emails, so it is logged once, elsewhere.
   */
  private logFailure(id: string, what: string, result: TransportResult): TransportResult {
    const { outcome, refused = 'sender' } = result;
    const { concerns } = verdictOf(result);
    if ('kind' in outcome && refused === 'sender' && concerns !== 'connection' && concerns !== 'rate') {
      this.logger.warn(`Delivery ${id}: the mailer ${what} (${outcome.kind}).`);
    }
    return result;
  }

  /**
   * Returns the result for a sender that nodemailer refuses. An invalid default concerns every email, and a deployment
   * can correct it. A sender that the email sets concerns only that email.
   */
  private resultOfInvalidSender(answer: Answer, mail: MailerOptions, { id, recipients }: Sending): TransportResult {
    const { defaults } = this.settings;
    const defaultSender: unknown = defaults?.['envelope']?.from ?? defaults?.from;
    const sender: unknown = mail['envelope']?.from ?? mail.from ?? defaultSender;
    if (!defaultSender || sender !== defaultSender) {
      return this.logFailure(id, 'refuses its sender', resultOf(judgeRefusal(invalidEmail, {})));
    }
    this.logger.warn(
      `Delivery ${id}: the mailer's defaults.from, ${JSON.stringify(defaultSender)}, is not a valid sender.`,
    );
    return resultOf(judge(answer, recipients, {}));
  }

  /** Logs the error of a template. The email is retried, since a deployment can correct the template. */
  private resultOfTemplateError({ template, cause }: TemplateError, mail: MailerOptions, id: string): TransportResult {
    const reason = describeMailerError(cause, mail);
    this.logger.error(`Delivery ${id}: the mailer failed with the template ${quoteTemplate(template)}: ${reason}`);
    return { outcome: retry('template_error') };
  }

  /**
   * Logs an error that has neither a status nor a connection's code. The email is retried, since a deployment can
   * correct the cause.
   */
  private resultOfLocalError(error: unknown, mail: MailerOptions, id: string): TransportResult {
    const { template } = mail;
    const { name, code, syscall } = Object(error) as Partial<NodeJS.ErrnoException>;
    const isOfTemplate = template !== undefined && (code === undefined || syscall === 'open');
    const { outcome } = resultOf(judgeRefusal(readSmtpError(error).refusal, {}));
    const result = { outcome: isOfTemplate ? retry('template_error') : outcome };
    const isBug = name === 'TypeError' || name === 'ReferenceError';
    if (!isOfTemplate && !isBug) return this.logFailure(id, 'failed', result);
    const isPlain = plainTransports.includes(transporterFor(this.mailer, mail)?.['transporter']?.name);
    const mayQuoteProvider = !isPlain && !isBug && syscall !== 'open';
    const reason = mayQuoteProvider
      ? `${classNameOf(error)}. Its text may be a provider's, so only the option onSendError gets it.`
      : describeMailerError(error, mail);
    const withTemplate = template ? ` with the template ${quoteTemplate(template)}` : '';
    this.logger.error(`Delivery ${id}: the mailer failed${withTemplate}: ${reason}`);
    return result;
  }
}
