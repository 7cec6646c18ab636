/** Says which part of an outgoing HTTP request is invalid. */
export type InvalidRequestCode =
  | 'INVALID_METHOD'
  | 'INVALID_BODY'
  | 'INVALID_HEADER'
  // A header that the client sets itself
  | 'FORBIDDEN_HEADER'
  | 'INVALID_TIMEOUT'
  | 'INVALID_PROFILE';

/** The request is invalid. Thrown by `checkHeaders`; `OutboundHttp` returns its code and message as a result. */
export class InvalidRequestError extends Error {
  override readonly name = 'InvalidRequestError';

  constructor(
    readonly code: InvalidRequestCode,
    message: string,
  ) {
    super(`Cannot send: ${message}`);
  }
}

/**
 * The options of `OutboundHttp` are invalid. The message names the option, its rule and the given value, and says what
 * to do.
 */
export class InvalidOptionsError extends Error {
  override readonly name = 'InvalidOptionsError';
  readonly code = 'INVALID_OPTIONS';
}
