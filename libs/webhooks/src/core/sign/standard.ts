import {
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  timingSafeEqual,
  verify,
} from 'node:crypto';
import { trimAndUnquote } from '../../../../options/src';
import { WebhookInputError, WebhookSignatureError } from '../errors';
import { checkSkew, decodeBase64, readTimestamp, Redacted, requireFresh } from './values';
import { keyFingerprint, type SignedHeaders, singleHeaders, WebhookSigningKey } from './signing-key';

// The package `standardwebhooks` can't make or verify the specification's Ed25519 signatures, `v1a`.

/** The headers of a request that is signed under the Standard Webhooks specification. */
const standardHeaders = ['webhook-id', 'webhook-timestamp', 'webhook-signature'] as const;

/** Maximum number of signatures that a verifier checks. Each costs at least an HMAC, and anyone can send them. */
const maxSignatures = 16;

/**
 * Matches a valid `webhook-id`: visible ASCII without a full stop, which separates the id from the timestamp in the
 * signed content.
 */
const idPattern = /^[\x21-\x2d\x2f-\x7e]{1,255}$/;
/** The format of a valid id, as error messages describe it. */
const idRule = '1 to 255 visible characters without a full stop';

/**
 * The headers of one attempt under the Standard Webhooks specification, with a signature of each key.
 *
 * @param timestamp seconds since 1970
 * @throws WebhookInputError for an id that would make the signed content ambiguous
 */
export function signStandard(
  keys: readonly StandardSigner[],
  { id, timestamp, body }: { id: string; timestamp: number; body: Uint8Array },
): SignedHeaders {
  if (!idPattern.test(id)) throw new WebhookInputError('webhook-id', idRule);
  const content = signedContent(id, timestamp, body);
  return {
    'webhook-id': id,
    'webhook-timestamp': String(timestamp),
    'webhook-signature': keys.map((key) => key.sign(content)).join(' '),
  };
}

/** The id and time of a verified Standard Webhooks request. */
export interface StandardMessage {
  readonly id: string;
  /** Seconds since 1970. */
  readonly timestamp: number;
}

/**
 * Verifies a received message: one signature in the header must match one of the keys.
 *
 * @param rawHeaders Node's `request.rawHeaders`: alternating names and values
 * @param body the raw bytes
 * @param now in ms since 1970
 * @param maxSkew in seconds, 1 to 300
 * @throws WebhookSignatureError for an invalid message; WebhookInputError, WebhookClockError for invalid arguments
 */
export function verifyStandard(
  keys: readonly StandardVerifier[],
  rawHeaders: readonly string[],
  body: Uint8Array,
  now: number,
  maxSkew: number,
): StandardMessage {
  checkSkew(maxSkew);
  const headers = singleHeaders(rawHeaders, standardHeaders);
  const id = headers['webhook-id'];
  const timestamp = readTimestamp(headers['webhook-timestamp']);
  if (!idPattern.test(id) || timestamp === undefined) throw new WebhookSignatureError();
  const entries = parseSignatureHeader(headers['webhook-signature'], keys);
  requireFresh(timestamp, now, maxSkew);
  const content = signedContent(id, timestamp, body);
  let valid = false;
  // Check every pair, even after a match, so that the timing doesn't reveal which one matched.
  for (const { version, signature } of entries) {
    for (const key of keys) if (key.version === version && key.verify(content, signature)) valid = true;
  }
  if (!valid) throw new WebhookSignatureError();
  return { id, timestamp };
}

/** The length in bytes of a signature of each known version. */
const signatureLengths: ReadonlyMap<string, number> = new Map(Object.entries({ v1: 32, v1a: 64, v2a: 64 }));

/**
 * Parses the space-separated entries of the header `webhook-signature`. Unknown versions are ignored, as the
 * specification requires, and so is `v2a` without a key for it.
 */
function parseSignatureHeader(
  header: string,
  keys: readonly StandardVerifier[],
): { version: string; signature: Buffer }[] {
  const entries = header.split(' ').filter((entry) => entry !== '');
  if (entries.length === 0 || entries.length > maxSignatures) throw new WebhookSignatureError();
  return entries.flatMap((entry) => {
    const [, version, encoded] = /^([A-Za-z0-9]{1,16}),([\x21-\x7e]+)$/.exec(entry) ?? [];
    if (version === undefined || encoded === undefined) throw new WebhookSignatureError();
    const length = signatureLengths.get(version);
    if (length === undefined || (version === 'v2a' && !keys.some((key) => key.version === version))) {
      return [];
    }
    const signature = decodeBase64(encoded);
    if (signature?.length !== length) throw new WebhookSignatureError();
    return [{ version, signature }];
  });
}

/** Returns the bytes that Standard Webhooks signs: `id.timestamp.body`. */
const signedContent = (id: string, timestamp: number, body: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from(`${id}.${timestamp}.`, 'utf8'), body]);

/** A key that signs Standard Webhooks messages. */
export interface StandardSigner {
  /** Signs the content, and returns an entry for the header `webhook-signature`. */
  sign(content: Uint8Array): string;
  fingerprint(): string;
}

/** A key that verifies Standard Webhooks messages. */
export interface StandardVerifier {
  /** The version of the signatures that this key verifies. */
  readonly version: 'v1' | 'v1a' | 'v2a';
  verify(content: Uint8Array, signature: Uint8Array): boolean;
}

/** Whether a value is a key that signs Standard Webhooks messages. */
export const isSigner = (key: unknown): key is StandardSigner => {
  const { sign: signs, fingerprint } = Object(key) as Partial<StandardSigner>;
  // Keys of the other scheme have these methods, too.
  return typeof signs === 'function' && typeof fingerprint === 'function' && !(key instanceof WebhookSigningKey);
};

/** Whether a value is a key that verifies Standard Webhooks messages. */
export const isVerifier = (key: unknown): key is StandardVerifier =>
  typeof (Object(key) as Partial<StandardVerifier>).verify === 'function' &&
  signatureLengths.has((key as StandardVerifier).version);

/**
 * A symmetric secret (`v1`): `whsec_` and the canonical base64 of 24 to 75 bytes. The specification allows up to 64
 * bytes, but Svix allows 75.
 */
export class StandardSecret extends Redacted implements StandardSigner, StandardVerifier {
  /** The format of a valid secret, as error messages describe it. */
  static readonly rule = 'whsec_ and the padded base64 of 24 to 75 bytes';
  /** The prefix of HMAC signatures in the header `webhook-signature`. */
  readonly version = 'v1';
  /** The secret key material. */
  readonly #bytes: Buffer;

  /** @throws WebhookInputError for any non-canonical encoding, since libraries decode those differently */
  constructor(text: string) {
    super();
    const bytes = decodePrefixedKey(text, 'whsec_');
    if (!bytes || StandardSecret.lengthOf(text) === undefined) {
      throw new WebhookInputError('Standard Webhooks secret', StandardSecret.rule);
    }
    this.#bytes = bytes;
  }

  /** Returns the number of bytes in a secret, or undefined if the secret is invalid. */
  static lengthOf(text: unknown): number | undefined {
    const length = decodePrefixedKey(text, 'whsec_')?.length ?? 0;
    return length >= 24 && length <= 75 ? length : undefined;
  }

  sign(content: Uint8Array): string {
    return `v1,${this.#hmac(content).digest('base64')}`;
  }

  verify(content: Uint8Array, signature: Uint8Array): boolean {
    return signature.length === 32 && timingSafeEqual(this.#hmac(content).digest(), signature);
  }

  fingerprint(): string {
    return keyFingerprint(this.#bytes);
  }

  protected describe(): string {
    return 'v1';
  }

  #hmac(content: Uint8Array): ReturnType<typeof createHmac> {
    return createHmac('sha256', this.#bytes).update(content);
  }
}

/** The DER prefix of PKCS #8 before the 32 bytes of a private Ed25519 key (RFC 8410). */
const privateKeyDerPrefix = Buffer.from('302e020100300506032b657004220420', 'hex');
/** The DER prefix of SPKI before the 32 bytes of a public Ed25519 key (RFC 8410). */
const publicKeyDerPrefix = Buffer.from('302a300506032b6570032100', 'hex');

/** A private Ed25519 key (`v1a`): `whsk_` and the base64 of its 32-byte seed, or of the seed and the public key. */
export class StandardPrivateKey extends Redacted implements StandardSigner {
  /** The key for receivers: `whpk_` and base64. */
  readonly publicKey: string;
  /** The Ed25519 private key. */
  readonly #key: KeyObject;
  /** The 32 secret bytes from which the Ed25519 key is derived. */
  readonly #seed: Buffer;

  /** @throws WebhookInputError */
  constructor(text: string) {
    super();
    const bytes = decodePrefixedKey(text, 'whsk_');
    const invalidKeyError = new WebhookInputError(
      'Standard Webhooks private key',
      'whsk_ and the padded base64 of a 32-byte Ed25519 seed, or of the seed and its public key',
    );
    if (bytes?.length !== 32 && bytes?.length !== 64) throw invalidKeyError;
    this.#seed = bytes.subarray(0, 32);
    this.#key = createPrivateKey({
      key: Buffer.concat([privateKeyDerPrefix, this.#seed]),
      format: 'der',
      type: 'pkcs8',
    });
    const publicBytes = createPublicKey(this.#key)
      .export({ format: 'der', type: 'spki' })
      .subarray(publicKeyDerPrefix.length);
    if (bytes.length === 64 && !bytes.subarray(32).equals(publicBytes)) throw invalidKeyError;
    this.publicKey = `whpk_${publicBytes.toString('base64')}`;
  }

  sign(content: Uint8Array): string {
    return `v1a,${sign(null, content, this.#key).toString('base64')}`;
  }

  fingerprint(): string {
    return keyFingerprint(this.#seed);
  }

  protected describe(): string {
    return `v1a, ${this.publicKey}`;
  }
}

/** A public Ed25519 key: `whpk_` and base64. It verifies `v1a` signatures, or with an `endpointId` those of `v2a`. */
export class StandardPublicKey implements StandardVerifier {
  /** The prefix of Ed25519 signatures in the header `webhook-signature`. */
  readonly version: 'v1a' | 'v2a';
  /** The id that `v2a` signatures must cover. */
  readonly #endpointId: string | undefined;
  /** The Ed25519 public key. */
  readonly #key: KeyObject;

  /**
   * @param options.endpointId the id that a sender of `v2a` signatures has given your endpoint. The key then refuses
   *   `v1a`, whose signatures would also be valid for the sender's other customers
   * @throws WebhookInputError
   */
  constructor(
    readonly text: string,
    options: { readonly endpointId?: string | undefined } = {},
  ) {
    const bytes = decodePrefixedKey(text, 'whpk_');
    if (bytes?.length !== 32) {
      throw new WebhookInputError('Standard Webhooks public key', 'whpk_ and the padded base64 of 32 bytes');
    }
    // An environment variable that is not set must not turn the key into one for `v1a`.
    if (Object.hasOwn(Object(options), 'endpointId')) {
      const id = trimAndUnquote(options.endpointId);
      if (typeof id !== 'string' || !idPattern.test(id)) throw new WebhookInputError('endpointId', idRule);
      this.#endpointId = id;
    }
    this.version = this.#endpointId === undefined ? 'v1a' : 'v2a';
    this.#key = createPublicKey({ key: Buffer.concat([publicKeyDerPrefix, bytes]), format: 'der', type: 'spki' });
  }

  verify(content: Uint8Array, signature: Uint8Array): boolean {
    const endpointId = this.#endpointId;
    const signed =
      endpointId === undefined ? content : createHash('sha256').update(`${endpointId}.`).update(content).digest();
    return signature.length === 64 && verify(null, signed, this.#key, signature);
  }
}

/** Decodes the base64 after a key's prefix, such as `whsec_`. It returns undefined for any other form. */
function decodePrefixedKey(encoded: unknown, prefix: string): Buffer | undefined {
  const text = trimAndUnquote(encoded);
  return typeof text === 'string' && text.startsWith(prefix) ? decodeBase64(text.slice(prefix.length)) : undefined;
}
