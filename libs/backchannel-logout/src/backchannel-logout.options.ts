import { deliveriesOption, type Given, like, OptionPath, required } from '../../options/src';
import type { OutboundHttp } from '../../outbound-http/src';
import type { CallbackTransaction } from '../../queue/src';
import { BackchannelLogoutOptionsError } from './errors';
import type { SessionRevoked } from './session-revoked';
import type { LogoutSubject } from './logout-token';
import type { GivenKey, SigningKey } from './signing-keys';

/** A client that received tokens from the ended session, with its registered settings. */
export interface LoggedOutClient {
  readonly clientId: string;
  /** The client's `backchannel_logout_uri`. Check it with `OutboundHttp.checkDestination` at registration. */
  readonly logoutUri: string;
  /** The client's registered `id_token_signed_response_alg`. Default `RS256`. */
  readonly alg?: SigningKey['alg'] | null;
  /**
   * `sub` and `sid` as in this client's ID tokens. Default: both, as recorded. Set another `sub` for clients with
   * pairwise subjects. Set only `{ sid }` for clients that would otherwise end all sessions of the `sub`, such as
   * `express-openid-connect`.
   */
  readonly claims?: LogoutSubject | null;
  /**
   * How to handle a 400 from this client. Default `fail`.
   *
   * - `fail`: the client rejected the token; the delivery fails
   * - `retry`: the client could not end the session yet; the delivery is retried within `maxAge`
   * - `replay`: if the response to an earlier attempt was lost, the client already has the token, and the delivery
   *   succeeds; otherwise it fails. For clients that reject a repeated `jti`, such as `mod_auth_openidc`
   */
  readonly on400?: 'fail' | 'retry' | 'replay' | null;
}

/** A client as `clientsOf` may return it. An integer id is sent as text. */
export type GivenClient = Omit<LoggedOutClient, 'clientId'> & { readonly clientId: string | number | bigint };

/** Returns the rule for a required option that is a function. */
const requiredFunction = <F>() =>
  required(
    like<F>(
      (value) => typeof value === 'function',
      'must be a function',
      'See its documentation for what it must return',
    ),
  );

/** Declares `clientsOf` as a method, so that `tx` can have the type of the application's database client. */
interface Clients {
  of<Client extends 'typeorm' = any>(
    session: NonNullable<SessionRevoked['payload']>,
    tx: CallbackTransaction<Client>,
  ): readonly GivenClient[] | Promise<readonly GivenClient[]>;
}

/** The rule and documentation of each option of `BackchannelLogoutModule`. */
export const backchannelLogoutOptions = {
  /** `iss` of the tokens, exactly as in the issuer's discovery document: an https URL without query or fragment. */
  issuer: required(
    like<string>(
      isIssuer,
      'must be an https URL without query or fragment, the same as in your discovery document',
      "Write, for example, issuer: 'https://accounts.example'",
    ),
  ),
  /**
   * Returns the current signing keys: private JWKs, or `{ kid, alg, privateKey }`. The first key for the client's
   * algorithm signs its tokens; at least one must be for `RS256`. Called for each attempt, so publish a new key in the
   * JWKS before returning it here.
   */
  signingKeys: requiredFunction<() => readonly GivenKey[] | Promise<readonly GivenKey[]>>(),
  /**
   * Returns the clients to notify when a session ends, with their registered URIs. Runs in the transaction that ends
   * the session; query only through `tx`. The result is copied, so later changes to a client don't affect recorded
   * deliveries.
   */
  clientsOf: requiredFunction<Clients['of']>(),
};

/** The type of the options, as derived from their rules. */
type Declared = Given<typeof backchannelLogoutOptions>;

/** Options of `BackchannelLogoutModule`. None has a default. */
export interface BackchannelLogoutOptions extends Omit<Declared, 'clientsOf'> {
  // Declared again, because the inferred type is published as a function type, which is stricter about `tx` than a
  // method.
  /**
   * Returns the clients to notify when a session ends. Runs in the transaction that ends the session; query only
   * through `tx`.
   */
  readonly clientsOf: Clients['of'];
}

/** Reads the module's options, and throws errors that name the module and the option. */
const optionPath = new OptionPath('BackchannelLogoutModule', BackchannelLogoutOptionsError);

/**
 * Checks the module's options.
 *
 * @throws BackchannelLogoutOptionsError
 */
export const readOptions = (rawOptions: BackchannelLogoutOptions): Declared =>
  optionPath.read(backchannelLogoutOptions, rawOptions, undefined, ['deliveries', 'imports']);

/**
 * Checks the options that must be known when the module is defined. The others are checked at startup.
 *
 * @throws BackchannelLogoutOptionsError
 */
export const readDeliveriesName = (rawOptions: Given<typeof deliveriesOption>): string | undefined =>
  optionPath.read(deliveriesOption, rawOptions, undefined, Object.keys(Object(rawOptions) as object)).deliveries;

/**
 * Whether a value is a valid issuer: an https URL without query or fragment (OpenID Connect Discovery 1.0, section 3),
 * or an http URL on this machine.
 */
function isIssuer(value: unknown): boolean {
  const url = typeof value === 'string' && URL.canParse(value) ? new URL(value) : undefined;
  const isLocal = url?.protocol === 'http:' && /^(?:(?:.+\.)?localhost|127\.[\d.]+|\[::1\])$/.test(url.hostname);
  return (url?.protocol === 'https:' || isLocal) && !/[?#\s]/.test(value as string) && !url.username && !url.password;
}

/**
 * Allows an issuer without TLS only if `http` is in test mode.
 *
 * @throws BackchannelLogoutOptionsError
 */
export function requireTestMode(issuer: string, http: OutboundHttp): void {
  // Only test mode allows this destination. Nothing is sent.
  if (new URL(issuer).protocol === 'https:' || http.checkDestination('http://127.0.0.1/').allowed) return;
  const rule = 'must be an https URL, or on localhost only in the testMode of OutboundHttpModule';
  optionPath.at('issuer').refuse(issuer, rule, 'Use https, or set testMode in development');
}
