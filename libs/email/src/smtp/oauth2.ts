import type XOAuth2 from 'nodemailer/lib/xoauth2';
import { missingNodemailerError } from './load-nodemailer';

/**
 * The OAuth2 options of nodemailer. Give a `refreshToken`, a service account, an `accessToken` or a
 * `provisionCallback`.
 */
export interface OAuth2Login {
  /** The address of the mailbox. */
  readonly user: string;
  readonly clientId?: string;
  readonly clientSecret?: string;
  readonly refreshToken?: string;
  /** The token endpoint. Default: Google's. */
  readonly accessUrl?: string;
  readonly customParams?: Readonly<Record<string, string>>;
  /** The client id of a Google service account. */
  readonly serviceClient?: string;
  readonly privateKey?: string;
  readonly accessToken?: string;
  /** Fetches tokens instead of nodemailer. `expires` is in ms since 1970. */
  readonly provisionCallback?: (
    user: string,
    renew: boolean,
    done: (error: Error | null, accessToken?: string, expires?: number) => void,
  ) => void;
}

/** Loads nodemailer's OAuth2 client. Bundlers accept a missing package only directly inside a `try`. */
function loadXOAuth2(): typeof XOAuth2 {
  try {
    return require('nodemailer/lib/xoauth2') as typeof XOAuth2;
  } catch (error) {
    throw missingNodemailerError(error);
  }
}

/** Returns nodemailer's option `auth`. All connections share one token, because each would otherwise fetch its own. */
export function oauth2Auth(login: OAuth2Login): object {
  const tokens = new (loadXOAuth2())({ ...login });
  const provisionCallback: OAuth2Login['provisionCallback'] = (_user, renew, done) => tokens.getToken(renew, done);
  return { type: 'OAuth2', user: login.user, provisionCallback };
}
