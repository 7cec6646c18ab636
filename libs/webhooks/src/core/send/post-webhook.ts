// The claim is checked again after the DNS lookup. A slow name server can delay the attempt until the event is
// cancelled or the lease expires. `OutboundHttp` calls `beforeConnect` after checking the addresses and before
// connecting. The outbox always checks. Endpoints skip the check in the first 250 ms of an attempt, which saves one of
// three statements before the request.
import { type Attempt, failed, type Outcome, retry, succeeded } from '../../../../deliveries/src';
import type { AttemptOptions, OutboundHttp, OutboundResult } from '../../../../outbound-http/src';
import type { SignedHeaders, WebhookSigningKey } from '../sign/signing-key';
import { signStandard, type StandardSigner } from '../sign/standard';

/** The timeout for the DNS lookup, and separately for the TCP and TLS handshakes. */
const connectTimeoutMs = 3_000;

/**
 * Makes one attempt: resolves the host, checks every address against the strict profile, checks in the database that
 * the claim still holds, connects and sends. Discards the body of the response, unless `keepOfFailure` is set.
 *
 * @param trustedUntil until this `performance.now()`, the claim is not checked
 */
export function postWebhook(
  http: OutboundHttp,
  url: string,
  headers: SignedHeaders,
  body: Uint8Array,
  attempt: Attempt,
  { trustedUntil = 0, ...options }: AttemptOptions & { trustedUntil?: number } = {},
): Promise<OutboundResult> {
  return http.post(url, {
    ...options,
    headers,
    body,
    profile: 'strict',
    // Time out before the attempt's signal aborts: an abort does not tell in which phase the request was.
    timeout: Math.max(1, attempt.remaining() - 100),
    resolveTimeout: connectTimeoutMs,
    connectTimeout: connectTimeoutMs,
    signal: attempt.signal,
    ignoreBody: true,
    // Without a confirmed claim, another worker may be sending the delivery.
    beforeConnect: async () => performance.now() < trustedUntil || attempt.isHeld().catch(() => false),
  });
}

/** The signature schemes. `standard` is the Standard Webhooks specification. */
export const webhookSchemes = ['rullst-v1', 'standard'] as const;

/** The name of a scheme with which outgoing webhooks are signed. */
export type WebhookScheme = (typeof webhookSchemes)[number];

/** The keys for one receiver. Each scheme that has keys is used. */
export interface SigningKeys {
  readonly rullst?: WebhookSigningKey | undefined;
  readonly standard: readonly StandardSigner[];
}

/**
 * Returns the content type and the signature headers for one attempt.
 *
 * @param now in ms since 1970. Each attempt gets a new timestamp and signature, so that receivers don't reject retries
 *   as too old
 */
export function signedHeaders(
  { rullst, standard }: SigningKeys,
  { id, kind, body }: { id: string; kind: string; body: Uint8Array },
  now: number,
): SignedHeaders {
  const timestamp = Math.floor(now / 1_000);
  return {
    'Content-Type': 'application/json',
    ...rullst?.sign({ id, kind, timestamp, body }),
    ...(standard.length > 0 && signStandard(standard, { id, timestamp, body })),
  };
}

/** The longest Retry-After that is respected, in seconds. */
const maxRetryAfterSeconds = 3_600;

/**
 * Maps a result to an outcome. A 2xx succeeds. 408, 425, 429, 5xx and missing responses are retried. Redirects, all
 * other statuses and refused destinations fail.
 */
export function webhookOutcome(result: OutboundResult): Outcome {
  switch (result.type) {
    case 'responded':
      return statusOutcome(result.status, result.headers['retry-after']);
    case 'refused':
      return failed(`refused:${result.reason}`);
    case 'invalid':
      return failed(result.code);
    case 'timedOut':
      return retry(`timeout:${result.phase}`);
    case 'unreachable':
      return retry(result.kind);
  }
}

/** Maps a response's HTTP status and `Retry-After` header to the outcome of the attempt. */
function statusOutcome(status: number, retryAfter: unknown): Outcome {
  if (status >= 200 && status <= 299) return succeeded();
  const isRetryable = status === 408 || status === 425 || status === 429 || (status >= 500 && status <= 599);
  if (!isRetryable) return failed(status);
  const requestedDelayMs = parseRetryAfterMs(retryAfter);
  return requestedDelayMs === undefined ? retry(status) : retry(status, { retryAfter: requestedDelayMs });
}

/**
 * Converts a `Retry-After` in seconds to ms, and ignores dates. A value over an hour is capped instead of ignored, so
 * that asking for more never shortens the wait.
 */
function parseRetryAfterMs(header: unknown): number | undefined {
  if (typeof header !== 'string' || !/^[0-9]+$/.test(header)) return undefined;
  return Math.min(Number(header), maxRetryAfterSeconds) * 1_000;
}
