/**
 * An option is missing, unknown or malformed. Thrown at startup, and by `record` for an invalid client returned by
 * `clientsOf`.
 */
export class BackchannelLogoutOptionsError extends Error {
  override readonly name = 'BackchannelLogoutOptionsError';
  readonly code = 'BACKCHANNEL_LOGOUT_OPTIONS';
}

/** `signingKeys` returned no usable key for a client. Thrown at startup for `RS256`; later, the attempt is retried. */
export class SigningKeyError extends Error {
  override readonly name = 'SigningKeyError';
  readonly code = 'BACKCHANNEL_LOGOUT_SIGNING_KEY';
}
