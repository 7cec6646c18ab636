import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { WebhookSignatureError } from '../../core/errors';
import { hasHeader, singleHeaders } from '../../core/sign/signing-key';
import { readTimestamp, requireFresh, jsonTextFields } from '../../core/sign/values';
import { joinedHeaders } from './custom-scheme';

/** The id, kind and time of a verified request from Stripe or GitHub. */
interface VerifiedVendorEvent {
  readonly id: string;
  readonly kind: string | undefined;
  /** Seconds since 1970. */
  readonly timestamp: number;
}

/**
 * Requires one of the hexadecimal signatures to be the HMAC-SHA256 of prefix and body under one of the secrets. It
 * checks every pair, even after a match, so that the timing doesn't reveal which one matched.
 *
 * @throws WebhookSignatureError
 */
function requireHmac(
  secrets: readonly string[],
  signatures: readonly string[],
  prefix: string,
  body: Uint8Array,
): void {
  const candidates = signatures.filter((hex) => /^[0-9a-f]{64}$/.test(hex)).map((hex) => Buffer.from(hex, 'hex'));
  const matches = secrets.flatMap((secret) => {
    const expected = createHmac('sha256', secret).update(prefix).update(body).digest();
    return candidates.map((signature) => timingSafeEqual(expected, signature));
  });
  if (!matches.includes(true)) throw new WebhookSignatureError();
}

const sha256Hex = (body: Uint8Array): string => createHash('sha256').update(body).digest('hex');

/**
 * Verifies the header `Stripe-Signature: t=…,v1=…`, which has a `v1` for each active secret. The event's id and type
 * are in the signed body.
 *
 * @param now in ms since 1970
 * @param tolerance in seconds
 */
export function verifyStripe(
  secrets: readonly string[],
  rawHeaders: readonly string[],
  body: Uint8Array,
  now: number,
  tolerance: number,
): VerifiedVendorEvent {
  const entries = singleHeaders(rawHeaders, ['stripe-signature'])['stripe-signature'].split(',');
  const valuesWithPrefix = (prefix: string): string[] =>
    entries.filter((entry) => entry.startsWith(prefix)).map((entry) => entry.slice(prefix.length));
  const [time, ...otherTimes] = valuesWithPrefix('t=');
  const timestamp = time !== undefined && otherTimes.length === 0 ? readTimestamp(time) : undefined;
  if (timestamp === undefined) throw new WebhookSignatureError();
  requireFresh(timestamp, now, tolerance);
  requireHmac(secrets, valuesWithPrefix('v1='), `${timestamp}.`, body);
  const field = jsonTextFields(body);
  return { id: field('id') ?? sha256Hex(body), kind: field('type'), timestamp };
}

/**
 * Verifies GitHub's header `X-Hub-Signature-256`. GitHub signs only the body, and different events can have the same
 * one, so the message's id is the body's digest followed by `X-GitHub-Delivery`.
 *
 * @param now in ms since 1970
 * @param usesDelivery whether the id includes that header. It is unsigned, so a recorded request could be replayed with
 *   new values any number of times
 */
export function verifyGitHub(
  secrets: readonly string[],
  rawHeaders: readonly string[],
  body: Uint8Array,
  now: number,
  usesDelivery: boolean,
): VerifiedVendorEvent {
  const headers = singleHeaders(rawHeaders, ['x-hub-signature-256', 'x-github-event']);
  const signatures = /^sha256=(.*)$/.exec(headers['x-hub-signature-256'])?.slice(1) ?? [];
  requireHmac(secrets, signatures, '', body);
  const action = jsonTextFields(gitHubJson(body))('action');
  const kind = headers['x-github-event'] + (action === undefined ? '' : `.${action}`);
  const delivery = usesDelivery ? (joinedHeaders(rawHeaders)['x-github-delivery'] ?? '') : '';
  const id = sha256Hex(body) + (/^[\x21-\x7e]{1,128}$/.test(delivery) ? `:github:${delivery}` : '');
  return { id, kind, timestamp: Math.floor(now / 1_000) };
}

/**
 * The range of other ids that make a message of GitHub a duplicate. A digest alone, as in the receipts of earlier
 * releases, stands for every delivery of its body.
 */
export function equivalentIds(id: string): readonly [from: string, to: string] | undefined {
  const [, digest, hasDelivery] = /^([0-9a-f]{64})(?:$|(:github:))/.exec(id) ?? [];
  if (digest === undefined) return undefined;
  return hasDelivery ? [digest, digest] : [`${digest}:github:`, `${digest}:github;`];
}

/** Returns the JSON of a GitHub body. With its default content type, GitHub sends it as the form field `payload`. */
export function gitHubJson(body: Uint8Array): Uint8Array {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  if (bytes.toString('latin1', 0, 8) !== 'payload=') return body;
  return Buffer.from(new URLSearchParams(bytes.toString()).get('payload')!);
}

/**
 * Renames `svix-*` headers to those of Standard Webhooks. Svix uses its own prefix, unless the sender has paid for the
 * standard one.
 */
export function withStandardNames(rawHeaders: readonly string[]): readonly string[] {
  if (hasHeader(rawHeaders, 'webhook-signature') || !hasHeader(rawHeaders, 'svix-signature')) return rawHeaders;
  return rawHeaders.map((text, index) => {
    const isName = index % 2 === 0;
    return isName ? text.replace(/^webhook-/i, 'other-').replace(/^svix-/i, 'webhook-') : text;
  });
}
