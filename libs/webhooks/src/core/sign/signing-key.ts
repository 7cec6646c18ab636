import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { concatLengthPrefixed } from '../../../../utils/src';
import { trimAndUnquote } from '../../../../options/src';
import { WebhookInputError, WebhookSignatureError } from '../errors';
import {
  checkKeyId,
  checkSkew,
  decodeBase64url,
  keyIdPattern,
  kindPattern,
  messageIdPattern,
  readTimestamp,
  Redacted,
  requireFresh,
} from './values';

/**
 * Reads headers that must occur exactly once, in any case. Uses Node's `rawHeaders`, since `headers` joins or drops
 * duplicates.
 *
 * @param rawHeaders alternating names and values, as received
 * @throws WebhookSignatureError when a header is missing or duplicated
 */
export function singleHeaders<Name extends string>(
  rawHeaders: readonly string[],
  names: readonly Name[],
): Record<Name, string> {
  const found = new Map<string, string>();
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index]!.toLowerCase();
    if (!names.includes(name as Name)) continue;
    if (found.has(name)) throw new WebhookSignatureError();
    found.set(name, rawHeaders[index + 1]!);
  }
  if (found.size !== names.length) throw new WebhookSignatureError();
  return Object.fromEntries(found) as Record<Name, string>;
}

/** Whether Node's `rawHeaders` contain a header, given its lower-case name. */
export const hasHeader = (rawHeaders: readonly string[], name: string): boolean =>
  rawHeaders.some((text, index) => index % 2 === 0 && text.toLowerCase() === name);

/** The headers that carry a signature. */
export type SignedHeaders = Readonly<Record<string, string>>;

/** The headers of a request that is signed with the scheme `rullst-v1`. */
const rullstHeaders = [
  'rullst-webhook-id',
  'rullst-webhook-type',
  'rullst-webhook-timestamp',
  'rullst-webhook-key-id',
  'rullst-webhook-signature',
] as const;

/** The five `rullst-v1` headers of a request, checked for duplicates and format. The signature is not verified yet. */
export class WebhookSignature extends Redacted {
  /** The HMAC that the signature carries. */
  readonly #tag: Buffer;

  private constructor(
    readonly id: string,
    readonly kind: string,
    /** Seconds since 1970. */
    readonly timestamp: number,
    readonly keyId: string,
    tag: Buffer,
  ) {
    super();
    this.#tag = tag;
  }

  /**
   * Parses the signature headers of a request.
   *
   * @param rawHeaders Node's `request.rawHeaders`: alternating names and values
   * @throws WebhookSignatureError for a missing, malformed or duplicated header
   */
  static fromRawHeaders(rawHeaders: readonly string[]): WebhookSignature {
    const headers = singleHeaders(rawHeaders, rullstHeaders);
    const id = requireHeaderFormat(headers['rullst-webhook-id'], messageIdPattern);
    const kind = requireHeaderFormat(headers['rullst-webhook-type'], kindPattern);
    const keyId = requireHeaderFormat(headers['rullst-webhook-key-id'], keyIdPattern);
    const timestamp = readTimestamp(headers['rullst-webhook-timestamp']);
    const [, encoded] = /^v1=([A-Za-z0-9_-]{43})$/.exec(headers['rullst-webhook-signature']) ?? [];
    const tag = encoded === undefined ? undefined : decodeBase64url(encoded);
    if (timestamp === undefined || tag === undefined) throw new WebhookSignatureError();
    return new WebhookSignature(id, kind, timestamp, keyId, tag);
  }

  /** The 32 bytes of the received signature. */
  tag(): Buffer {
    return this.#tag;
  }

  protected describe(): string {
    return `${this.id}, key ${this.keyId}`;
  }
}

/** Returns the value of a signature header, or throws `WebhookSignatureError` if it doesn't match the pattern. */
function requireHeaderFormat(value: string, pattern: RegExp): string {
  if (pattern.test(value)) return value;
  throw new WebhookSignatureError();
}

/** The domain separation prefix of the HMAC that signs a message. */
const signatureDomain = 'rullst.webhook.signature.v1';
/** The domain separation prefix of the HMAC of an event key. */
const eventKeyDomain = 'rullst.webhook.event-key.v1';
/** The domain separation prefix of the HMAC of an event's kind and body. */
const contentDomain = 'nest-deliveries.webhook.content.v1';
/** The domain separation prefix of a key's fingerprint. */
const fingerprintDomain = 'rullst.webhook.configuration.key.v1';

/** The signed parts of a message. */
export interface SignedMessage {
  /** `msg_` and 32 hexadecimal digits. */
  readonly id: string;
  readonly kind: string;
  /** Seconds since 1970. */
  readonly timestamp: number;
  /** The exact bytes of the body. */
  readonly body: Uint8Array;
}

/**
 * A key of the scheme `rullst-v1`: HMAC-SHA256 over the fields of a message, each preceded by its length.
 *
 * The encoded key is the canonical unpadded base64url of 32 random bytes. An empty text, or one that begins with
 * `mock_` (at most 128 characters), makes an offline key: its deliveries succeed without being sent, and it can't
 * verify.
 */
export class WebhookSigningKey extends Redacted {
  readonly id: string;
  /** Whether this is an offline key, whose deliveries succeed without being sent. */
  readonly offline: boolean;
  /** The secret key material. */
  readonly #bytes: Buffer;

  /** @throws WebhookInputError */
  constructor(id: string, encoded: string) {
    super();
    this.id = checkKeyId(id);
    // An unset environment variable must not become an offline key, which would drop every message.
    const text = typeof encoded === 'string' ? encoded : 'not given';
    this.offline = text === '' || /^mock_[\x20-\x7e]{0,123}$/.test(text);
    const bytes = this.offline
      ? createHash('sha256').update(concatLengthPrefixed('nest-deliveries.webhook.offline-key.v1', text)).digest()
      : decodeBase64url(text);
    if (bytes?.length !== 32) {
      // The scheme's specification forbids trimming the key, so the error points out stray characters.
      const cause = trimAndUnquote(text) === text ? '' : ', but it has quotes, a space or a line break around it';
      throw WebhookInputError.ofApplication(
        'signing key',
        `the canonical unpadded base64url of 32 random bytes (43 characters)${cause}`,
      );
    }
    this.#bytes = bytes;
  }

  /** Returns the five `rullst-v1` headers that sign a message. */
  sign(message: SignedMessage): SignedHeaders {
    return {
      'Rullst-Webhook-Id': message.id,
      'Rullst-Webhook-Type': message.kind,
      'Rullst-Webhook-Timestamp': String(message.timestamp),
      'Rullst-Webhook-Key-Id': this.id,
      'Rullst-Webhook-Signature': `v1=${this.#tag(message).toString('base64url')}`,
    };
  }

  /**
   * Verifies a received message.
   *
   * It is stateless: the same message passes again within `maxSkew`. Deduplicate by id.
   *
   * @param body the raw bytes, before any parsing
   * @param now from a clock that the sender can't influence, in ms since 1970
   * @param maxSkew in seconds, 1 to 300
   * @throws WebhookSignatureError for an invalid message; WebhookInputError, WebhookClockError for invalid arguments
   */
  verify(signature: WebhookSignature, body: Uint8Array, now: number, maxSkew: number): void {
    checkSkew(maxSkew);
    requireFresh(signature.timestamp, now, maxSkew);
    const { id, kind, timestamp } = signature;
    const isMatch = timingSafeEqual(this.#tag({ id, kind, timestamp, body }), signature.tag());
    if (!isMatch || this.offline || signature.keyId !== this.id) throw new WebhookSignatureError();
  }

  /** Identifies the key without revealing it, in hexadecimal. */
  fingerprint(): string {
    return keyFingerprint(this.#bytes);
  }

  /**
   * Returns the HMAC of an event's idempotency key, which is stored instead of the key.
   *
   * @internal
   */
  eventKeyTag(namespace: string, eventKey: string): string {
    return this.#hmac(concatLengthPrefixed(eventKeyDomain, namespace, eventKey)).toString('base64url');
  }

  /**
   * Returns the HMAC of an event's kind and body, which is stored to recognise duplicates. A plain digest would allow
   * short bodies to be guessed.
   *
   * @internal
   */
  contentTag(namespace: string, kind: string, body: Uint8Array): string {
    return this.#hmac(concatLengthPrefixed(contentDomain, namespace, kind, body)).toString('base64url');
  }

  protected describe(): string {
    return `${this.id}${this.offline ? ', offline' : ''}`;
  }

  /** Computes the 32 bytes of a message's signature. */
  #tag({ id, kind, timestamp, body }: SignedMessage): Buffer {
    return this.#hmac(concatLengthPrefixed(signatureDomain, this.id, id, kind, String(timestamp), body));
  }

  #hmac(input: Buffer): Buffer {
    return createHmac('sha256', this.#bytes).update(input).digest();
  }
}

/** Returns a hexadecimal digest that identifies a signing or storage key without revealing its bytes. */
export const keyFingerprint = (bytes: Uint8Array): string =>
  createHash('sha256').update(fingerprintDomain).update(bytes).digest('hex');
