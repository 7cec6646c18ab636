import { failed, retry, succeeded } from 'nest-deliveries';
import { DeliveriesLogger } from '../../../options/src';
import { kindOfThrown } from '../../../queue/src';
import { domainOf, isSameAddress, type Sender } from '../compose/address';
import { InvalidEmailError } from '../errors';
import { deniesRelaying } from '../answers/wordings';
import { isConnectionError } from '../breaker/outages';
import {
  logRejectedCopies,
  mayConcernRecipient,
  refusesSender,
  type RelayFailure,
  replyText,
  resultOfAmbiguousRefusal,
  resultOfSmtpError,
} from '../answers/smtp-errors';
import { markRefusal } from '../answers/refusal-marks';
import type { MailerOptions, PreparedEmail, TransportResult } from '../transport';
import { describeMailerError, quoteTemplate } from './describe-mailer-error';
import { extractAddresses, checkAddresses } from './mailer-addresses';
import { MailerContents } from './mailer-contents';
import { MailerRendering, type RenderingMailer, TemplateError } from './mailer-rendering';
import { isInvalidMessage, loadMailerPackage, outcomeOfSuppression, sendOnce } from './mailer-versions';
import { messageIdHeader, messageIdOf } from './message-id';
import { type NodemailerMailer, readProviderId, resultOfTransportError } from './nodemailer-transport';

/** The private settings of `MailerService` that are used here. A mock has none. */
interface MailerSettings {
  readonly defaults?: MailerOptions;
}

/** Returns the class `MailerService`, if its package is installed. */
export const mailerServiceClass = (): Function | undefined => loadMailerPackage()?.MailerService;

/** Gives a transporter of nodemailer the members of a `MailerService` whose default sender is `from`. */
export function asMailerService(transporter: NodemailerMailer, from: Sender): NodemailerMailer {
  const service = {
    transporter,
    mailerOptions: { defaults: { from } },
    sendMail: (mail: MailerOptions) => transporter.sendMail({ ...mail, from: mail.from || { ...from } }),
  };
  return service;
}

/** Sends through the application's `MailerService`, with its templates, defaults, plugins and transports. */
export class ApplicationMailer {
  private readonly logger = new DeliveriesLogger('Email');
  /** The options of the application's `MailerService`, such as its default addresses. */
  private readonly settings: MailerSettings;
  /** Watches each send to tell rendering errors from sending errors, and stops an email that got no body. */
  private readonly rendering: MailerRendering;

  constructor(
    private readonly mailer: NodemailerMailer,
    private readonly accountReplies: RegExp | undefined,
  ) {
    this.settings = (mailer as { mailerOptions?: MailerSettings }).mailerOptions ?? {};
    this.rendering = new MailerRendering(mailer as RenderingMailer);
  }

  /** How many transports the mailer has now. The application can add some while it runs. */
  get transportCount(): number {
    const { transporter, transporters } = this.mailer as { transporter?: object; transporters?: Map<string, object> };
    return Math.max(1, (transporter ? 1 : 0) + (transporters?.size ?? 0));
  }

  /** Whether nodemailer would read the files that these options name. Its option `disableFileAccess` forbids that. */
  mayReadFiles(mail: MailerOptions): boolean {
    type Transporter = { readonly options?: MailerOptions };
    const { transporter, transporters } = this.mailer as {
      transporter?: Transporter;
      transporters?: Map<unknown, Transporter>;
    };
    const used = transporters?.get(mail['transporterName']) ?? transporter;
    return ![mail, used?.options, this.settings.defaults].some((options) => options?.['disableFileAccess']);
  }

  /**
   * Checks the addresses and contents of options for `sendMail`, and prepares them for sending. nodemailer keeps other
   * text from adding headers.
   *
   * @throws InvalidEmailError
   */
  prepareEmail(options: MailerOptions, id: string): PreparedEmail {
    const contents = new MailerContents(options);
    try {
      contents.check();
      return this.prepareChecked({ ...options, ...contents.options }, contents, id);
    } catch (error) {
      contents.discard();
      throw error;
    }
  }

  /** Checks the addresses in `mail`, adds a `Message-ID` that is the same on every attempt, and picks the transport. */
  private prepareChecked(mail: Record<string, any>, contents: MailerContents, id: string): PreparedEmail {
    const { defaults } = this.settings;
    const to = this.cleanAddressOption(mail, 'to');
    const cc = this.cleanAddressOption(mail, 'cc');
    const bcc = this.cleanAddressOption(mail, 'bcc');
    const [from] = this.cleanAddressOption(mail, 'from');
    this.cleanAddressOption(mail, 'replyTo');

    // If there are only copies, as for a list in `bcc`, the first one decides the outcome. But a copy must not hide
    // that an account has no address.
    const hasBlankTo = mail['to'] !== undefined && to.length === 0 && [mail['to']].flat().some((entry) => !entry);
    const envelopeRecipients = extractAddresses({ ...defaults, ...mail }['envelope']?.to);
    const headerRecipients = hasBlankTo ? [] : [...to, ...cc, ...bcc];
    const mainRecipient = envelopeRecipients[0] ?? headerRecipients[0];
    if (!mainRecipient) throw new InvalidEmailError('to', 'must be an address such as ada@example.com');

    const [defaultSender] = extractAddresses(defaults?.from);
    const sender = from ?? defaultSender;
    if (!messageIdHeader(mail['headers'])) mail['messageId'] ??= `<${id}@${domainOf(sender ?? 'localhost')}>`;
    return {
      to: mainRecipient,
      transport: mail['transporterName'] ? `mailer:${mail['transporterName']}` : 'mailer',
      messageId: messageIdOf(mail),
      attachmentBytes: contents.attachmentBytes,
      hasOwnSender: from !== undefined && from !== defaultSender,
      discard: () => contents.discard(),
      send: async () => {
        const result = await this.send(mail, contents, { id, to: mainRecipient, from: sender });
        // Without a default, only repetition shows whether this sender is that of all emails.
        if (result.refused === 'sender' && !defaultSender) markRefusal(result.outcome, { signature: 'sender' });
        return result;
      },
    };
  }

  /** Checks and cleans one address option in `mail`, and returns its addresses, or those of the mailer's default. */
  private cleanAddressOption(mail: Record<string, any>, name: string): readonly string[] {
    // A key that is present replaces the mailer's default, even if it is empty.
    if (!(name in mail)) return extractAddresses(this.settings.defaults?.[name]);
    const { value, addresses } = checkAddresses(mail[name], name);
    mail[name] = value;
    return addresses;
  }

  /** Calls the mailer's `sendMail`, and maps its receipt or error to the result for the recipient `to`. */
  private async send(
    mail: MailerOptions,
    contents: MailerContents,
    { id, to, from }: { readonly id: string; readonly to: string; readonly from: string | undefined },
  ): Promise<TransportResult> {
    const findRejection = (answer: unknown): RelayFailure | undefined =>
      (Object(answer) as RelayFailure).rejectedErrors?.find(({ recipient }) => isSameAddress(String(recipient), to));
    try {
      if (contents.streamError) throw contents.streamError as Error;
      const sendMail = (): Promise<unknown> => sendOnce(this.mailer, mail);
      const receipt = Object(await this.rendering.sendWatched(mail, sendMail)) as RelayFailure;
      const suppression = outcomeOfSuppression(this.mailer, receipt, to);
      if (suppression) return { outcome: suppression };
      const rejection = findRejection(receipt);
      if (rejection) return this.resultOfSmtpFailure(rejection, from);
      logRejectedCopies(id, receipt.rejectedErrors);
      return { outcome: succeeded(), providerId: readProviderId(receipt) };
    } catch (error) {
      contents.discard();
      if (error instanceof TemplateError) return this.resultOfTemplateError(error, mail, id);
      const failedPart = contents.findFailedPart(error);
      if (failedPart) return this.logFailure(id, `could not read ${failedPart}`, resultOfSmtpError(error));
      const failure = findRejection(error) ?? (Object(error) as RelayFailure);
      if (refusesSender(failure)) return this.resultOfInvalidSender(failure, mail, id);
      if (isInvalidMessage(failure)) {
        return this.logFailure(id, 'finds it invalid', { outcome: failed('invalid_email') });
      }
      if (failure.command === 'API') return this.logFailure(id, 'failed', this.resultOfSmtpFailure(failure, from));
      if (failure.command !== undefined) return this.resultOfSmtpFailure(failure, from);
      const result = resultOfTransportError(failure as Error, from);
      return result
        ? this.logFailure(id, 'got an error from its provider', result)
        : this.resultOfLocalError(error, mail, id);
    }
  }

  /**
   * Warns of a failed send, and returns its result. It logs only the code, since the text of an error may quote a
   * response. A refusal of the account is logged with its pause instead.
   */
  private logFailure(id: string, what: string, result: TransportResult): TransportResult {
    const { outcome, refused = 'sender' } = result;
    if ('kind' in outcome && refused === 'sender') {
      this.logger.warn(`Delivery ${id}: the mailer ${what} (${outcome.kind}).`);
    }
    return result;
  }

  /** Maps an SMTP error of the mailer to a result, and marks a reply that may concern only the recipient. */
  private resultOfSmtpFailure(failure: RelayFailure, from: string | undefined): TransportResult {
    if (!mayConcernRecipient(failure, this.accountReplies)) {
      return resultOfSmtpError(failure, from, this.accountReplies);
    }
    return resultOfAmbiguousRefusal(failure, !deniesRelaying(replyText(failure)));
  }

  /**
   * Returns the result for a sender that nodemailer refuses. An invalid default concerns every email, and a deployment
   * can correct it. A sender that the email sets concerns only that email.
   */
  private resultOfInvalidSender(failure: RelayFailure, mail: MailerOptions, id: string): TransportResult {
    const { defaults } = this.settings;
    const defaultSender: unknown = defaults?.['envelope']?.from ?? defaults?.from;
    const sender: unknown = mail['envelope']?.from ?? mail.from ?? defaultSender;
    if (!defaultSender || sender !== defaultSender) {
      return this.logFailure(id, 'refuses its sender', { outcome: failed('invalid_email') });
    }
    this.logger.warn(
      `Delivery ${id}: the mailer's defaults.from, ${JSON.stringify(defaultSender)}, is not a valid sender.`,
    );
    return resultOfSmtpError(failure);
  }

  /** Logs the error of a template. The email is retried, since a deployment can correct the template. */
  private resultOfTemplateError({ template, cause }: TemplateError, mail: MailerOptions, id: string): TransportResult {
    const reason = describeMailerError(cause, mail);
    this.logger.error(`Delivery ${id}: the mailer failed with the template ${quoteTemplate(template)}: ${reason}`);
    return { outcome: retry('template_error') };
  }

  /** Logs an error that no server has caused. The email is retried, since a deployment can correct the cause. */
  private resultOfLocalError(error: unknown, mail: MailerOptions, id: string): TransportResult {
    const { template } = mail;
    // A provider's SDK passes on the TypeError of `fetch`, whose cause has the code.
    const kind = kindOfThrown(error);
    if (isConnectionError(kind)) return this.logFailure(id, 'failed', { outcome: retry(kind) });
    const { name, code, syscall } = Object(error) as Partial<NodeJS.ErrnoException>;
    const isOfTemplate = template !== undefined && (code === undefined || syscall === 'open');
    const result = { outcome: isOfTemplate ? retry('template_error') : resultOfSmtpError(error).outcome };
    if (!isOfTemplate && name !== 'TypeError' && name !== 'ReferenceError') {
      return this.logFailure(id, 'failed', result);
    }
    const withTemplate = template ? ` with the template ${quoteTemplate(template)}` : '';
    this.logger.error(`Delivery ${id}: the mailer failed${withTemplate}: ${describeMailerError(error, mail)}`);
    return result;
  }
}
