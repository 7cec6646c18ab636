// Tokens are signed for each attempt, not stored. A stored token would have expired by the first retry, and its key
// might no longer be published.
//
// `iat` uses the process's clock instead of the database's. The relying party compares it with its own clock anyway, so
// another round trip per attempt would not make it more accurate.
//
// Tokens are signed with jose. `node:crypto` would require our own encoding of ECDSA signatures and headers. The tests
// verify tokens with both.
import { SignJWT } from 'jose';
import type { SigningKey } from './signing-keys';

/** Lifetime of a logout token in seconds. OpenID Connect Back-Channel Logout 1.0, section 2.4, asks for a short one. */
const tokenLifetime = 120;

/** The member of `events` that identifies a logout token (section 2.4). */
const logoutEvent = 'http://schemas.openid.net/event/backchannel-logout';

/**
 * The ended session, with the claims of the client's ID tokens. At least one is required; `sub` alone ends all sessions
 * of the subject at the client.
 */
export interface LogoutSubject {
  readonly sub?: string;
  readonly sid?: string;
}

/** The values from which the claims of one logout token are built. */
interface LogoutOccasion extends LogoutSubject {
  readonly issuer: string;
  readonly clientId: string;
  /** The delivery's id, the same on every attempt. It becomes `jti`, so that receivers can detect duplicates. */
  readonly deliveryId: string;
  /** The time of the attempt, in ms since 1970. */
  readonly now: number;
}

/**
 * The claims of a logout token (section 2.4). It must not have a `nonce`, so that an ID token can't be used as a logout
 * token.
 */
interface LogoutClaims extends LogoutSubject {
  readonly iss: string;
  readonly aud: string;
  /** When the token was issued, in seconds since 1970, like `exp`. */
  readonly iat: number;
  readonly exp: number;
  readonly jti: string;
  readonly events: { readonly [logoutEvent]: Record<string, never> };
}

/** Builds the claims of a logout token that expires after {@link tokenLifetime} seconds. */
export function logoutClaims({ issuer, clientId, sub, sid, deliveryId, now }: LogoutOccasion): LogoutClaims {
  const iat = Math.floor(now / 1_000);
  return {
    iss: issuer,
    aud: clientId,
    iat,
    exp: iat + tokenLifetime,
    jti: deliveryId,
    ...(sub !== undefined && { sub }),
    ...(sid !== undefined && { sid }),
    events: { [logoutEvent]: {} },
  };
}

/**
 * Returns the signed token in compact form. `typ` prevents confusion with other kinds of tokens (section 2.4; RFC 8725,
 * section 3.11).
 */
export const signLogoutToken = (claims: LogoutClaims, { kid, alg, privateKey }: SigningKey): Promise<string> =>
  new SignJWT({ ...claims }).setProtectedHeader({ alg, kid, typ: 'logout+jwt' }).sign(privateKey);
