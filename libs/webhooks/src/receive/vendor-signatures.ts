import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { WebhookSignatureError } from '../errors';
import { hasHeader, singleHeaders } from '../sign/signing-key';
import { readTimestamp, requireFresh, textField } from '../sign/values';
import { joinedHeaders } from './custom-scheme';

/** What a scheme says about a verified request. */
interface Verified {
  readonly id: string;
  readonly kind: string | undefined;
  /** Seconds since 1970. */
  readonly timestamp: number;
}

/**
 * Checks every pair, even after a match, so that the timing doesn't reveal which one matched.
 *
 * @throws WebhookSignatureError
 */
function requireHmac(
  secrets: readonly string[],
  signatures: readonly string[],
  prefix: string,
  body: Uint8Array,
): void {
  const given = signatures.filter((each) => /^[0-9a-f]{64}$/.test(each)).map((each) => Buffer.from(each, 'hex'));
  const matches = secrets.flatMap((secret) => {
    const expected = createHmac('sha256', secret).update(prefix).update(body).digest();
    return given.map((signature) => timingSafeEqual(expected, signature));
  });
  if (!matches.includes(true)) throw new WebhookSignatureError();
}

const digestOf = (body: Uint8Array): string => createHash('sha256').update(body).digest('hex');

/**
 * `Stripe-Signature: t=…,v1=…`, with a `v1` for each active secret. Id and type are in the signed body.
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
): Verified {
  const entries = singleHeaders(rawHeaders, ['stripe-signature'])['stripe-signature'].split(',');
  const valuesOf = (prefix: string): string[] =>
    entries.filter((entry) => entry.startsWith(prefix)).map((entry) => entry.slice(prefix.length));
  const times = valuesOf('t=');
  const timestamp = times.length === 1 ? readTimestamp(times[0]!) : undefined;
  if (timestamp === undefined) throw new WebhookSignatureError();
  requireFresh(timestamp, now, tolerance);
  requireHmac(secrets, valuesOf('v1='), `${timestamp}.`, body);
  const field = textField(body);
  return { id: field('id') ?? digestOf(body), kind: field('type'), timestamp };
}

/**
 * GitHub signs only the body, and different events can have the same one. The id is its digest, followed by
 * `X-GitHub-Delivery`.
 *
 * @param now in ms since 1970
 * @param usesDelivery false leaves the header out, under which a recorded request could be replayed any number of times
 */
export function verifyGitHub(
  secrets: readonly string[],
  rawHeaders: readonly string[],
  body: Uint8Array,
  now: number,
  usesDelivery: boolean,
): Verified {
  const headers = singleHeaders(rawHeaders, ['x-hub-signature-256', 'x-github-event']);
  requireHmac(secrets, /^sha256=(.*)$/.exec(headers['x-hub-signature-256'])?.slice(1) ?? [], '', body);
  const action = textField(gitHubJson(body))('action');
  const kind = headers['x-github-event'] + (action === undefined ? '' : `.${action}`);
  const delivery = usesDelivery ? (joinedHeaders(rawHeaders)['x-github-delivery'] ?? '') : '';
  const id = digestOf(body) + (/^[\x21-\x7e]{1,128}$/.test(delivery) ? `:github:${delivery}` : '');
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

/** With its default content type, GitHub sends the JSON as the field `payload` of a form. */
export function gitHubJson(body: Uint8Array): Uint8Array {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  if (bytes.toString('latin1', 0, 8) !== 'payload=') return body;
  return Buffer.from(new URLSearchParams(bytes.toString()).get('payload')!);
}

/** Svix sends the headers of Standard Webhooks with its own prefix, unless the sender has paid for the other one. */
export const withStandardNames = (rawHeaders: readonly string[]): readonly string[] =>
  hasHeader(rawHeaders, 'webhook-signature') || !hasHeader(rawHeaders, 'svix-signature')
    ? rawHeaders
    : rawHeaders.map((text, index) =>
        index % 2 === 0 ? text.replace(/^webhook-/i, 'other-').replace(/^svix-/i, 'webhook-') : text,
      );
