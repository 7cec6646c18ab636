import { DeliveriesError } from '../../deliveries/src';
import { excerpt, printable } from '../../options/src';

/**
 * An option of `EmailModule` is missing, unknown or out of range. It is thrown at startup, and by `EmailQueue` if there
 * are no encryption keys.
 */
export class EmailOptionsError extends DeliveriesError {
  readonly code = 'EMAIL_OPTIONS';
}

/** The declaration of a message kind is invalid. Thrown by the declaration. */
export class EmailKindError extends DeliveriesError {
  readonly code = 'EMAIL_KIND';
}

/** Templates and message kinds don't match. Thrown at startup; the message has one line per problem. */
export class EmailTemplateError extends DeliveriesError {
  readonly code = 'EMAIL_TEMPLATES';
}

/** A message can't be composed: its recipient or a value in it is invalid. The error never contains the value. */
export class InvalidEmailError extends DeliveriesError {
  readonly code = 'EMAIL_INVALID';

  /** The invalid part, such as `to` or `content.link`. It is truncated and escaped, as it may quote a user's key. */
  readonly path: string;

  /** @param rule what the part must be */
  constructor(
    path: string,
    readonly rule: string,
  ) {
    const shownPath = printable(excerpt(path));
    super(`This email is invalid: ${shownPath} ${rule}.`);
    this.path = shownPath;
  }
}
