// The recipient keeps the session's own `sub`, so that a purge also finds the deliveries of clients with pairwise
// subjects.
//
// `on400: 'replay'` reads the earlier attempts, but only after a 400. `jti` must stay the same on retries, so the
// client can't distinguish a retry from a replay attack.
import {
  type Attempt,
  type ChannelHandler,
  type Delivery,
  DeliveryChannel,
  type DeliveryDraft,
  type DeliveryEvent,
  type DeliveryOperations,
  failed,
  type Outcome,
  retry,
  succeeded,
  type TransactionHandle,
} from '../../deliveries/src';
import { OutboundHttp, outcomeOf } from '../../outbound-http/src';
import { BackchannelLogoutOptionsError } from './errors';
import type { BackchannelLogoutOptions, GivenClient } from './backchannel-logout.options';
import { logoutClaims, type LogoutSubject, signLogoutToken } from './logout-token';
import { type SessionRevoked } from './session-revoked';
import { defaultAlgorithm, type SigningKey, signingKeyFor } from './signing-keys';

/** Whether an event is one that `sessionRevoked` has created. */
const isSessionRevoked = (event: DeliveryEvent): event is SessionRevoked => event.type === 'session_revoked';

/** Matches the errors after which the client may have received the request although no response arrived. */
const lostResponsePattern =
  /^(crashed|timeout|timeout:response|shutdown|aborted|connection-closed|ECONNRESET|EPIPE|ETIMEDOUT)$/;

/** Where to send a token, and the client's settings. */
export interface LogoutDestination {
  readonly logoutUri: string;
  /** The algorithm that signs the token. Without it, the first key signs. */
  readonly alg?: SigningKey['alg'];
  /** The `sub` and `sid` for this client. Default: those of the session. */
  readonly claims?: LogoutSubject;
  /** How to handle a 400 from the client. Default: `'fail'`. */
  readonly on400?: 'fail' | 'retry' | 'replay';
}

/** The client and the subject of a token, as recorded when the session ended. A purge searches for them. */
export interface LogoutRecipient {
  readonly clientId: string;
  readonly sub: string;
  readonly sid: string;
}

/**
 * Notifies relying parties that a session ended: OpenID Connect Back-Channel Logout 1.0.
 *
 * Tokens are not stored, but signed for each attempt. A stored token would have expired by the time of a retry, and its
 * key might no longer be published.
 */
@DeliveryChannel({ name: 'backchannel_logout', maxAge: '1h' })
export class BackchannelLogoutChannel implements ChannelHandler<LogoutDestination, LogoutRecipient> {
  constructor(
    private readonly http: OutboundHttp,
    private readonly options: BackchannelLogoutOptions,
    private readonly operations: DeliveryOperations,
  ) {}

  /** Creates one delivery for each client of a revoked session. */
  async deliveries(
    event: DeliveryEvent,
    tx: TransactionHandle,
  ): Promise<DeliveryDraft<LogoutDestination, LogoutRecipient>[]> {
    if (!isSessionRevoked(event)) return [];
    const { sub, sid } = event.payload!;
    const clients = await this.options.clientsOf({ sub, sid }, tx);
    return clients.map((client) => ({
      destination: `client ${client.clientId}`,
      recipient: { clientId: String(client.clientId), sub, sid },
      payload: {
        logoutUri: client.logoutUri,
        alg: client.alg ?? defaultAlgorithm,
        claims: claimsFor(client, { sub, sid }),
        on400: client.on400 ?? 'fail',
      },
      // Each client is a lane, so that a client whose server is down doesn't delay the others.
      lane: String(client.clientId),
    }));
  }

  /** Signs a fresh logout token, and posts it to the client's logout URI. */
  async send(
    { id, payload, recipient }: Delivery<LogoutDestination, LogoutRecipient>,
    attempt: Attempt,
  ): Promise<Outcome> {
    const keys = await this.options.signingKeys();
    // Stored deliveries of 0.1.0 have only the URI, and some later ones have no `alg`. The first key signs those.
    const { clientId, sub, sid } = recipient!;
    const { alg = keys[0]?.alg ?? defaultAlgorithm, claims = { sub, sid }, on400 = 'fail' } = payload;
    const key = signingKeyFor(alg, keys);
    const occasion = { ...claims, issuer: this.options.issuer, clientId, deliveryId: id };
    const token = await signLogoutToken(logoutClaims({ ...occasion, now: Date.now() }), key);
    const result = await this.http.post(payload.logoutUri, {
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
      body: new URLSearchParams({ logout_token: token }).toString(),
      // Time out before the attempt's signal aborts: an abort does not tell in which phase the request was.
      timeout: Math.max(1, attempt.remaining() - 100),
      signal: attempt.signal,
    });
    const outcome = outcomeOf(result);
    if (result.type !== 'responded' || outcome.type !== 'failed') return outcome;
    const kind = `${result.status}${errorCodeSuffix(result.body)}`;
    if (result.status !== 400 || on400 === 'fail') return failed(kind);
    if (on400 === 'retry') return retry(kind);
    const isRejectedDuplicate = attempt.number > 1 && (await this.mayHaveArrived(id));
    return isRejectedDuplicate ? succeeded() : failed(kind);
  }

  /** Whether the client may have received the token in an earlier attempt whose response was lost. */
  private async mayHaveArrived(id: string): Promise<boolean> {
    const { attemptRows } = await this.operations.show(id);
    return attemptRows.some(({ error }) => lostResponsePattern.test(error));
  }
}

/**
 * Returns the `error` of a response (section 2.8) after a colon, such as `:invalid_request`, or an empty string. Only
 * lowercase words count as a code, so that no address, id or token is stored.
 */
function errorCodeSuffix(body: Uint8Array): string {
  try {
    const { error } = JSON.parse(Buffer.from(body).toString()) as { error?: unknown };
    return typeof error === 'string' && /^(?=.{1,48}$)[a-z]{1,20}(?:_[a-z]{1,20})*$/.test(error) ? `:${error}` : '';
  } catch {
    return '';
  }
}

/** Converts an id to a claim. Ids from a database may be integers, but claims must be strings. */
const idToClaim = (id: string | number): string => String(id);

/**
 * Returns `sub` and `sid` for a client's token: the client's `claims`, or else those of the session.
 *
 * @throws BackchannelLogoutOptionsError if the claims have neither `sub` nor `sid`, since clients would reject the
 *   token
 */
function claimsFor({ clientId, claims }: GivenClient, session: LogoutSubject): LogoutSubject {
  const { sub, sid } = claims ?? session;
  if (sub || sid) return { ...(sub && { sub: idToClaim(sub) }), ...(sid && { sid: idToClaim(sid) }) };
  throw new BackchannelLogoutOptionsError(
    `clientsOf: claims of client ${JSON.stringify(String(clientId))} must have a sub, a sid or both. Leave claims out for both.`,
  );
}
