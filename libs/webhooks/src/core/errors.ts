import { HttpException } from '@nestjs/common';
import { excerpt } from '../../../options/src';

/**
 * Base class of errors that customers cause. Nest turns them into a response with this status and the body `{
 * statusCode, code, message, field }`. `code` is stable. The message says what to do, and never contains the given
 * value.
 */
export abstract class WebhookError extends HttpException {
  /** @param field the name of the invalid argument, for forms */
  constructor(
    readonly code: string,
    status: number,
    message: string,
    readonly field?: string,
    options?: { cause?: unknown },
  ) {
    super({ statusCode: status, code, message, ...(field !== undefined && { field }) }, status, options);
    this.name = new.target.name;
  }

  /** `instanceof WebhookError` also holds for the errors that customers don't cause, whose status is 500. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return super[Symbol.hasInstance](value) || (this === WebhookError && value instanceof WebhookFailure);
  }
}

/** Why a URL or a header was refused, for forms that show their own error messages. Later versions may add reasons. */
export type WebhookInputReason =
  | 'empty'
  | 'not-https'
  | 'malformed'
  | 'too-long'
  | 'character'
  | 'fragment'
  | 'credentials'
  | 'port'
  | 'host'
  | 'private'
  | 'header-line'
  | 'header-name'
  | 'header-value'
  | 'header-twice'
  | 'header-reserved';

/** Builds the message of an input error from the name of the invalid value and the rule that it breaks. */
const inputErrorMessage = (subject: string, rule: string): string =>
  `The ${subject} ${rule.startsWith('must ') ? rule : `must be ${rule}`}. Nothing was done; correct it and try again.`;

/**
 * An argument is invalid. The message never contains the value, which may be a secret. If customers enter the value,
 * the status is 400. If only the application's code provides it, such as a message to publish, Nest logs the error and
 * answers 500.
 */
export class WebhookInputError extends WebhookError {
  /** Why a URL or a header was refused. Undefined for other values. */
  readonly reason?: WebhookInputReason;
  /** The refused header's name, if it is a valid one. */
  readonly header?: string;
  /** The number of the refused line in a form's field, counted from 1. */
  readonly line?: number;

  /**
   * @param subject the invalid value's name, such as `signing key`
   * @param rule what the value must be, or a whole rule that begins with "must"
   */
  constructor(
    readonly subject: string,
    readonly rule: string,
    field?: string,
    details: Pick<WebhookInputError, 'reason' | 'header' | 'line'> = {},
  ) {
    super('WEBHOOK_INPUT', 400, inputErrorMessage(subject, rule), field);
    Object.assign(this, details);
  }

  /**
   * Creates the error for an invalid argument from the application's code, which Nest logs and answers with 500.
   *
   * @internal
   */
  static ofApplication(subject: string, rule: string, field?: string): Error {
    return new ApplicationInputError(subject, rule, field);
  }

  /** Makes `instanceof WebhookInputError` also hold for invalid arguments from the application's code. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return super[Symbol.hasInstance](value) || (this === WebhookInputError && value instanceof ApplicationInputError);
  }
}

/** The message or endpoint does not exist in this namespace or for this tenant, or was deleted. */
export class WebhookNotFoundError extends WebhookError {
  constructor(readonly subject: string) {
    super(
      'WEBHOOK_NOT_FOUND',
      404,
      `There is no ${excerpt(subject)}: it never existed here, or it was deleted. Check the id.`,
    );
  }
}

/** The state of the message or endpoint does not allow this operation. Nothing was changed. */
export class WebhookStateError extends WebhookError {
  constructor(message: string, options?: { cause?: unknown }) {
    super('WEBHOOK_STATE', 409, message, undefined, options);
  }
}

/** The idempotency key was used for another message. Nothing was recorded, and the transaction stays usable. */
export class WebhookKeyError extends WebhookError {
  /** @param messageId the message published under the key */
  constructor(readonly messageId: string) {
    super(
      'WEBHOOK_KEY',
      409,
      `Message ${messageId} was published with this key, and with another type or other data. Use a key that changes whenever the content does.`,
      'key',
    );
  }
}

/** The tenant has reached a limit per minute. */
export class WebhookLimitError extends WebhookError {
  constructor(what: string, perMinute: number) {
    super(
      'WEBHOOK_LIMIT',
      429,
      `There were too many ${what}: ${perMinute} a minute are possible. Try again in a minute.`,
    );
  }
}

/** Base class of errors that customers don't cause. They are plain errors, so that Nest logs them and answers 500. */
abstract class WebhookFailure extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = new.target.name;
  }

  /** Returns the HTTP status, for exception filters that catch `WebhookError`. */
  getStatus(): number {
    return 500;
  }

  /** Returns the HTTP response body. It omits the message, which is written for the application's developers. */
  getResponse(): object {
    return { statusCode: 500, code: this.code, message: 'Internal server error' };
  }
}

/**
 * An invalid argument from the application's code. Code that catches it sees a `WebhookInputError`. It can't extend
 * that class, because Nest never logs an `HttpException`.
 */
class ApplicationInputError extends WebhookFailure {
  readonly code = 'WEBHOOK_INPUT';
  override readonly name = 'WebhookInputError';

  constructor(
    readonly subject: string,
    readonly rule: string,
    readonly field: string | undefined,
  ) {
    super(inputErrorMessage(subject, rule));
  }
}

ApplicationInputError.prototype.constructor = WebhookInputError;

/**
 * Runs a check on an argument from the application's code. An input error then becomes a logged 500, instead of the 400
 * that a customer would get.
 */
export function checkedForApplication<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    throw error instanceof WebhookInputError
      ? new ApplicationInputError(error.subject, error.rule, error.field)
      : error;
  }
}

/** The options are invalid, or differ from those with which a namespace was created. Nothing is sent. */
export class WebhookConfigurationError extends WebhookFailure {
  readonly code = 'WEBHOOK_CONFIGURATION';
}

/** The given time is invalid: before 1970, or within a week of the year 10000. */
export class WebhookClockError extends WebhookFailure {
  readonly code = 'WEBHOOK_CLOCK';

  constructor() {
    super('The clock must give milliseconds since 1970, up to a week before the year 10000. Nothing was verified.');
  }
}

/** The request was not signed with a known key. All causes share this error, so that it doesn't help a forger. */
export class WebhookSignatureError extends WebhookFailure {
  readonly code = 'WEBHOOK_SIGNATURE';

  constructor() {
    super('The signature is missing, malformed, too old or wrong. Nothing was accepted.');
  }
}

/** The event key already exists with another kind or body. Nothing was recorded, and the transaction stays usable. */
export class WebhookConflictError extends WebhookFailure {
  readonly code = 'WEBHOOK_CONFLICT';

  /** @param messageId the message recorded under the key */
  constructor(
    readonly namespace: string,
    readonly messageId: string,
  ) {
    super(
      `Namespace "${namespace}" retains message ${messageId} under this event key, with another kind or other bytes. Use a key that ` +
        'changes whenever the content does.',
    );
  }
}

/** The namespace has reached its quota, which includes ended events. The transaction stays usable. */
export class WebhookCapacityError extends WebhookFailure {
  readonly code = 'WEBHOOK_CAPACITY';

  constructor(
    readonly namespace: string,
    readonly quota: number,
  ) {
    super(
      `Namespace "${namespace}" retains ${quota} events, which is its quota. Nothing was recorded. Delete ended events with ` +
        'purgeTerminal, or open a namespace with a larger quota.',
    );
  }
}

/**
 * Concurrent transactions locked the rest of the quota for ten seconds, or used the same event key. Nothing was
 * recorded, and the transaction stays usable.
 */
export class WebhookBusyError extends WebhookFailure {
  readonly code = 'WEBHOOK_BUSY';

  constructor(readonly namespace: string) {
    super(
      `Namespace "${namespace}": the event conflicts with other transactions that enqueue. Nothing was recorded; retry in a new transaction.`,
    );
  }
}

/**
 * The receiver accepted a message, but the outcome could not be stored: the claim was lost (cancelled, or its lease
 * expired), or the database did not respond. The message may be sent again, with the same id.
 */
export class WebhookAcknowledgementError extends WebhookFailure {
  readonly code = 'WEBHOOK_ACKNOWLEDGEMENT';

  /** @param status the receiver's response status, 200 to 299 */
  constructor(
    readonly messageId: string,
    readonly status: number,
  ) {
    super(
      `Message ${messageId} was accepted with status ${status}, but that could not be recorded: it was cancelled in the meantime, or may be ` +
        'sent again. The receiver can detect duplicates by the id.',
    );
  }
}

/** The claim was lost during the attempt, and the receiver did not accept the message. No outcome was stored. */
export class WebhookClaimLostError extends WebhookFailure {
  readonly code = 'WEBHOOK_CLAIM_LOST';

  constructor(readonly messageId: string) {
    super(
      `Message ${messageId} was cancelled, or claimed by another worker, while it was being sent; the receiver did not accept it. Its ` +
        'outcome was dropped.',
    );
  }
}

/** The outbox was closed in this process. */
export class WebhookClosedError extends WebhookFailure {
  readonly code = 'WEBHOOK_CLOSED';

  constructor(readonly namespace: string) {
    super(`The outbox of namespace "${namespace}" was closed in this process. Open it again to use it.`);
  }
}

/** The inbox could not store a message, or could not confirm that it did. Don't acknowledge the message. */
export class WebhookInboxError extends WebhookFailure {
  readonly code = 'WEBHOOK_INBOX';

  /** @param isTemporary whether storing the same message can succeed later, without a change to the application */
  constructor(
    readonly source: string,
    reason: string,
    readonly isTemporary: boolean,
    options?: { cause?: unknown },
  ) {
    super(`The inbox did not store a message from "${source}": ${reason}. The sender must send it again.`, options);
  }
}
