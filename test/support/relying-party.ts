// The client loads it at its first request, which would add to the times that tests limit.
import 'undici';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { jwtVerify, type JWTVerifyGetKey } from 'jose';
import type { TestCertificate } from './certificates';

/** A logout token as a relying party received it. */
export interface LogoutArrival {
  /** The path of the request. */
  readonly path: string;
  readonly contentType: string;
  readonly token: string;
  /** The relying party's verification result: `accepted` or the reason for rejecting the token. */
  readonly verdict: string;
  /** The `sub` of an accepted token. */
  readonly sub: string | undefined;
  readonly sid: string | undefined;
  readonly jti: string | undefined;
  /** In ms since 1970. */
  readonly arrivedAt: number;
}

/** A response that replaces the default: 200 for an accepted token, 400 for any other. */
export type LogoutAnswer = { status: number; headers?: Record<string, string>; body?: string } | undefined;

/** A local client of the issuer that verifies tokens with a third-party library. */
export interface RelyingParty {
  /** Without a path. */
  readonly origin: string;
  readonly arrivals: readonly LogoutArrival[];
  behave(behaviour: (arrival: LogoutArrival) => LogoutAnswer | Promise<LogoutAnswer>): void;
  close(): void;
}

/** The issuer's settings as known to a relying party. */
export interface Trust {
  readonly issuer: string;
  readonly clientId: string;
  /** The issuer's published keys. */
  readonly keys: JWTVerifyGetKey;
}

/** @param trustAt returns the settings for the path of a request */
export async function startRelyingParty(
  { certificate, key }: TestCertificate,
  trustAt: (path: string) => Trust,
): Promise<RelyingParty> {
  const arrivals: LogoutArrival[] = [];
  let behaviour: Parameters<RelyingParty['behave']>[0] = () => undefined;
  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const arrival = await readArrival(request, trustAt(request.url!));
    arrivals.push(arrival);
    const answer = (await behaviour(arrival)) ?? { status: arrival.verdict === 'accepted' ? 200 : 400 };
    // OpenID Connect Back-Channel Logout 1.0, section 2.8: responses must not be cached.
    response.writeHead(answer.status, { 'cache-control': 'no-store', ...answer.headers }).end(answer.body);
  };
  const server = createServer({ cert: certificate, key }, (request, response) => {
    // The sender may have disconnected.
    response.on('error', () => undefined);
    handle(request, response).catch(() => response.destroy());
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    origin: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    arrivals,
    behave: (next) => void (behaviour = next),
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

async function readArrival(request: IncomingMessage, trust: Trust): Promise<LogoutArrival> {
  const token = new URLSearchParams(await text(request)).get('logout_token') ?? '';
  const arrivedAt = Date.now();
  const { verdict, claims } = await verify(token, trust, arrivedAt);
  return {
    path: request.url!,
    contentType: request.headers['content-type'] ?? '',
    token,
    verdict,
    sub: claims?.sub,
    sid: claims?.sid,
    jti: claims?.jti,
    arrivedAt,
  };
}

/**
 * Verifies a logout token as required by OpenID Connect Back-Channel Logout 1.0, section 2.6.
 *
 * @param now in ms since 1970
 */
export async function verify(
  token: string,
  { issuer, clientId, keys }: Trust,
  now: number,
): Promise<{ verdict: string; claims?: { sub?: string; sid?: string; jti?: string } }> {
  try {
    const { payload } = await jwtVerify(token, keys, {
      issuer,
      audience: clientId,
      typ: 'logout+jwt',
      algorithms: ['RS256', 'ES256', 'EdDSA'],
      requiredClaims: ['iat', 'exp', 'jti', 'events'],
      currentDate: new Date(now),
      clockTolerance: 5,
    });
    const { sub, sid, jti } = payload as { sub?: string; sid?: string; jti?: string };
    const events = payload['events'] as Readonly<Record<string, unknown>> | null;
    if (payload['nonce'] !== undefined) return { verdict: 'it has a nonce' };
    if (typeof events?.['http://schemas.openid.net/event/backchannel-logout'] !== 'object') {
      return { verdict: 'it is not a logout token' };
    }
    if (sub === undefined && sid === undefined) return { verdict: 'it has neither sub nor sid' };
    return { verdict: 'accepted', claims: { ...(sub && { sub }), ...(sid && { sid }), ...(jti && { jti }) } };
  } catch (error) {
    return { verdict: (error as { code?: string }).code ?? String(error) };
  }
}
