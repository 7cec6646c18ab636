import { types } from 'node:util';
import type { DeliveryOperations, DeliveryRecorder, RecordedEvent, Transaction } from '../../../deliveries/src';
import { maxTenantLength } from '../../../handlers/src';
import { DeliveriesLogger, integerAsText, isObject } from '../../../options/src';
import {
  addressSubject,
  type DeliveryEvent,
  type CallerTransaction,
  callSite,
  describeCallers,
  emailHandlersChannel,
  handlersChannel,
  InvalidDraftError,
  jsonText,
  maxPayloadBytes,
  optionalSubjects,
  type QueueSeam,
  storedName,
} from '../../../queue/src';
import { BoundedSet } from '../../../utils/src';
import { EmailOptionsError, InvalidEmailError } from '../errors';
import { hasAddressList } from '../transports/mailer-addresses';
import type { MailerOptions } from '../transport';
import { createKeyAdvice, type EmailKeys } from './email-keys';
import type { EmailStore } from './email-store';
import { firstAddress } from './first-address';
import { forgetEmailEvents } from './forget-emails.sql';
import { emailRowKey, queuedEmailRows } from './insert-email.sql';
import { queuedEmailEvent, type QueuedEmailPayload, recipientOf } from './queued-email';
import { compress, type EmailLimits, serialize } from './serialize';

/** The second argument of `EmailQueue.sendMail`. */
interface SendMailOptions {
  /** The transaction of your database client. Default: the surrounding one, as with `recorder.emit`. */
  readonly tx?: Transaction | undefined;
  /**
   * Puts the email into the story of this subject, such as the id of an account or an order, like an event's `subject`.
   * A list has up to five. They are not encrypted, so use ids instead of personal data.
   */
  readonly about?: DeliveryEvent['subject'];
  /** Groups take turns, so that a password reset doesn't wait behind the group `newsletter`. Up to 150 characters. */
  readonly group?: string | null | undefined;
  /** Plain JSON for the handlers of `emailSent` and `gaveUp`. It is not encrypted. */
  readonly data?: unknown;
  /**
   * Queues only the first email with this key and first recipient, until its delivery is deleted. A repeat returns that
   * delivery, with the state `duplicate`. Only a keyed hash is stored.
   */
  readonly dedupeKey?: string | number | null | undefined;
  /**
   * When the email becomes useless, for example because its link expires. If it hasn't been sent by then, it is skipped
   * with the reason `email_expired`, which is no failure.
   */
  readonly expiresAt?: Date | null | undefined;
}

/** What `EmailQueue` needs from the options of `EmailModule`. */
export interface EmailQueueSettings {
  readonly keys: EmailKeys;
  readonly store: EmailStore;
  readonly allowsAddressLists: boolean;
  limitsFor(mail: MailerOptions): EmailLimits;
}

/** The size limit of `data`. It leaves room for the other fields of the payload. */
const maxDataBytes = maxPayloadBytes - 1_024;

/** The longest name of a template that is stored for operators. */
const maxTemplateNameLength = 100;
/** How many places in the code a process remembers to have warned of. */
const maxWarnedPlaces = 200;

/**
 * Stores emails encrypted in your transaction, and sends them through your mailer after the commit, with retries.
 * Inject it where you injected `MailerService`. It needs the option `encryptionKeys` of `EmailModule`.
 */
export class EmailQueue {
  /**
   * The settings are not injected, because the factory of the module's options often injects a service that injects
   * this class.
   */
  private settings: EmailQueueSettings | 'starting' | 'no_keys' = 'starting';
  /** The places in the application's code that have passed several addresses in one string. */
  private readonly warnedPlaces = new BoundedSet<string>(maxWarnedPlaces);

  constructor(
    private readonly seam: QueueSeam,
    // The parameter stays, because the constructor is public.
    _recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
  ) {}

  /**
   * Lets the queue accept emails, once its handler is registered.
   *
   * @param settings undefined without the option `encryptionKeys`
   * @internal
   */
  start(settings: EmailQueueSettings | undefined): void {
    this.settings = settings ?? 'no_keys';
  }

  /**
   * Queues an email in `tx`, or else in the surrounding transaction. Without either, the email commits by itself. A
   * malformed first recipient doesn't reject, but fails the delivery with `invalid_email`. If the transaction is rolled
   * back during the call, the call resolves, and the email is not sent.
   *
   * @param mail what you would pass to your mailer's `sendMail`. A file in `path` is read now, and templates are
   *   rendered at each attempt
   * @throws InvalidEmailError if something in it can't be stored; the transaction stays usable
   * @throws EmailOptionsError without the option `encryptionKeys`
   * @throws TransactionRequiredError if `tx` has no open transaction
   */
  sendMail(mail: MailerOptions, options: SendMailOptions = {}): Promise<RecordedEvent> {
    // This method is not async. It must join the transaction before the caller can commit it, and its promise must be
    // the one that notices a missing `await`.
    return this.seam.recordWithRow(queuedEmailRows, () => {
      const settings = this.requireSettings();
      checkMail(mail);
      const { tx, about, alsoAbout, group, data, dedupeKey, expiresAtMs } = readOptions(options);
      const serialized = serialize(mail, settings.limitsFor(mail));
      if (!settings.allowsAddressLists && hasAddressList([mail.to, mail.cc, mail.bcc])) this.warnOfAddressList();
      const address = firstAddress(mail.to, mail.cc, mail.bcc, mail['envelope']?.to);
      const toHashes = address === undefined ? [] : settings.keys.digestsOf(address);
      const toHash = toHashes[0] ?? null;
      const seal = async (eventId: string): Promise<string> =>
        settings.keys.seal(eventId, await compress(serialized)).toString('base64');
      const insert = async (joined: CallerTransaction, eventId: string): Promise<boolean> =>
        settings.store.insert(joined, eventId, await seal(eventId));
      const labels = { ...(group === null && templateOf(mail)), ...(about !== undefined && { about }) };
      const event = queuedEmailEvent(
        { data, group, toHash, ...labels, ...(expiresAtMs !== undefined && { expiresAtMs }) },
        { subject: [toHash && addressSubject(toHash), ...alsoAbout] },
      );
      if (dedupeKey === null) return { tx, event, insert, content: seal, key: undefined };
      const digests = settings.keys
        .dedupeDigestsOf(dedupeKey)
        .map((key, index) => ({ key, to: toHashes[index] ?? null }));
      return { tx, event, insert, content: seal, key: emailRowKey(digests) };
    });
  }

  /**
   * Erases the queued emails whose first recipient is this address, sent or not, and their reactions. That includes
   * their events, which outlive the deliveries.
   *
   * @returns the number of deleted deliveries
   * @throws InvalidEmailError, EmailOptionsError, and the errors of `operations.purge`
   */
  forget(tx: Transaction, address: string): Promise<number> {
    return this.seam.joinTransaction(tx, async (joined) => {
      const { keys } = this.requireSettings();
      const cleaned = typeof address === 'string' ? firstAddress(address) : undefined;
      if (cleaned === undefined) {
        throw new InvalidEmailError('the address to forget', 'must be text such as ada@example.com');
      }
      let deleted = 0;
      const hashes = keys.digestsOf(cleaned);
      await joined.query(forgetEmailEvents(this.seam.schema), [
        joined.token,
        JSON.stringify(hashes.map(addressSubject)),
      ]);
      for (const toHash of hashes) {
        // The emails come first. One that succeeds meanwhile records its reactions, which the second purge then sees.
        for (const channel of [emailHandlersChannel, handlersChannel]) {
          deleted += await this.operations.purge(joined, channel, { recipient: recipientOf(toHash) });
        }
      }
      return deleted;
    });
  }

  /** Warns once for each place in the code, because the worker that fails the email no longer knows the place. */
  private warnOfAddressList(): void {
    const place = describeCallers(callSite());
    if (this.warnedPlaces.has(place)) return;
    this.warnedPlaces.add(place);
    new DeliveriesLogger('Email').warn(
      `sendMail at ${place} has several addresses in one string, so its email will fail with invalid_email. ` +
        'Pass an array, or set allowAddressLists: true in EmailModule and retry the failed emails.',
    );
  }

  private requireSettings(): EmailQueueSettings {
    if (this.settings === 'starting') {
      throw new EmailOptionsError(
        'EmailQueue cannot be used before Nest has created EmailModule. Move the call to onApplicationBootstrap.',
      );
    }
    if (this.settings === 'no_keys') {
      throw new EmailOptionsError(
        `EmailQueue needs the option encryptionKeys: EmailModule.forRoot({ encryptionKeys: process.env.EMAIL_KEYS }). ${createKeyAdvice}.`,
      );
    }
    return this.settings;
  }
}

/** Throws unless the first argument of `sendMail` can be options for a mailer. */
function checkMail(mail: unknown): void {
  const path = 'the first argument of sendMail';
  if (!isObject(mail)) throw new InvalidEmailError(path, 'must be an object such as { to, subject, html }');
  const { kind, content } = mail as { kind?: { fields?: unknown }; content?: unknown };
  if (content !== undefined && isObject(kind?.fields)) {
    throw new InvalidEmailError(path, 'is the result of email(kind, …). Return that from an @EmailHandler instead');
  }
}

/** Returns the payload's field for the name of an email's template, if it has a name that fits into a line. */
function templateOf({ template }: MailerOptions): Pick<QueuedEmailPayload, 'template'> {
  const isName =
    typeof template === 'string' && /^[^\p{C}]+$/u.test(template) && template.length <= maxTemplateNameLength;
  return isName ? { template } : {};
}

/** Matches the names that handlers, other queues and providers give to the option that sends later. */
const laterOptionPattern = /^(?:delay|notBefore|startAfter|(?:send|run|scheduled)_?At)$/i;
const laterAdvice = 'To send an email later, record an event for an @EmailHandler with delay or notBefore';

/** Checks the second argument of `sendMail`, and copies `data`, which the caller may change before it is written. */
function readOptions(
  options: SendMailOptions,
): Pick<SendMailOptions, 'tx'> &
  Omit<QueuedEmailPayload, 'toHash'> & { readonly dedupeKey: string | null; readonly alsoAbout: readonly string[] } {
  const advice = 'Write { tx, about, group, data, dedupeKey, expiresAt }';
  // A transaction is an instance of a class, or a function. Its fields would be reported as unknown options.
  const prototype: unknown = isObject(options) ? Object.getPrototypeOf(options) : undefined;
  if (prototype === undefined || (prototype !== null && Object.getPrototypeOf(prototype) !== null)) {
    throw new InvalidEmailError(
      'the second argument of sendMail',
      `must be a plain object. ${advice}, and await the result`,
    );
  }
  const { tx, about, group = null, data = null, dedupeKey = null, expiresAt = null, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    const instead = laterOptionPattern.test(unknown) ? laterAdvice : advice;
    throw new InvalidEmailError(`the option ${unknown}`, `is unknown. ${instead}`);
  }
  const [subject, ...alsoAbout] = readAbout(about);
  const copied = copyData(
    data,
    maxDataBytes - (subject === undefined ? 0 : Buffer.byteLength(JSON.stringify(subject))),
  );
  return {
    tx,
    about: subject,
    alsoAbout,
    group: readGroup(group),
    data: copied,
    dedupeKey: readDedupeKey(dedupeKey),
    expiresAtMs: readExpiry(expiresAt),
  };
}

/** Checks the option `expiresAt`. A time in the past is allowed, so that a slow request doesn't fail. */
function readExpiry(expiresAt: unknown): number | undefined {
  if (expiresAt === null) return undefined;
  if (types.isDate(expiresAt) && !Number.isNaN(expiresAt.getTime())) return expiresAt.getTime();
  throw new InvalidEmailError(
    'expiresAt',
    'must be a valid Date such as new Date(Date.now() + 3_600_000), or null for none',
  );
}

/** Checks the option `dedupeKey`. Empty text is refused, because it usually stands for a missing id. */
function readDedupeKey(key: unknown): string | null {
  if (key === null) return null;
  const text = integerAsText(key);
  if (typeof text === 'string' && text !== '') return text;
  throw new InvalidEmailError('dedupeKey', "must be text such as 'receipt/42', an integer, or null for none");
}

/** Checks the option `group`. An integer, such as a customer's id, counts as its text. */
function readGroup(group: unknown): string | null {
  if (group === null || group === '') return null;
  const text = integerAsText(group);
  if (typeof text === 'string' && text.length <= maxTenantLength && !/[\p{Cc}\p{Cs}]/u.test(text)) return text;
  throw new InvalidEmailError(
    'group',
    `must be one line of at most ${maxTenantLength} characters, such as 'newsletter'`,
  );
}

/** Checks the option `about` by the rules for an event's subjects, and shortens long ones as a search does. */
function readAbout(about: unknown): string[] {
  const subjects = withEmailErrors(() => optionalSubjects(about, 'about', 'EmailQueue'));
  return [subjects ?? []].flat().map(storedName);
}

/** Checks the option `data` by the rules for payloads, and returns a copy. */
const copyData = (data: unknown, maxBytes: number): unknown =>
  JSON.parse(withEmailErrors(() => jsonText(data, 'data', maxBytes, 'EmailQueue')));

/** Runs one of the queue's checks, and reports its refusal as an invalid email. */
function withEmailErrors<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    if (error instanceof InvalidDraftError) throw new InvalidEmailError(error.path, error.rule);
    throw error;
  }
}
