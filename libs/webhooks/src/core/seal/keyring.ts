import { trimAndUnquote } from '../../../../options/src';
import {
  decrypt,
  encrypt,
  maxCipherKeys,
  packEncrypted,
  parseCipherKeys,
  SealBrokenError,
  unpackEncrypted,
} from '../../../../utils/src';
import { WebhookInputError } from '../errors';
import { keyFingerprint } from '../sign/signing-key';
import { checkKeyId, decodeBase64url, Redacted } from '../sign/values';

export { SealBrokenError };

/** A key that encrypts stored webhooks: 32 random bytes that are not used for anything else. */
export class WebhookStorageKey extends Redacted {
  readonly id: string;
  /** The secret key material. */
  readonly #bytes: Buffer;

  /**
   * @param id stored with everything that is sealed under the key
   * @throws WebhookInputError
   */
  constructor(id: string, bytes: Uint8Array) {
    super();
    this.id = checkKeyId(id, 'storage key ID');
    if (!(bytes instanceof Uint8Array) || bytes.length !== 32) {
      throw WebhookInputError.ofApplication('storage key', '32 random bytes');
    }
    this.#bytes = Buffer.from(bytes);
  }

  /** Returns a hexadecimal digest that identifies the key without revealing it. */
  fingerprint(): string {
    return keyFingerprint(this.#bytes);
  }

  /** Returns the secret bytes of the key. Use them only for the cipher. */
  bytes(): Buffer {
    return this.#bytes;
  }

  protected describe(): string {
    return this.id;
  }
}

/**
 * A sealed (encrypted) value: AES-256-GCM, with the key id, a random 96-bit nonce, and the ciphertext with its 128-bit
 * tag.
 */
export interface Sealed {
  readonly v: 1;
  readonly key: string;
  readonly nonce: string;
  readonly data: string;
}

/** The format of a keyring's text, as error messages describe it. */
const keyringRule = 'id:base64 pairs, the primary key first, each with 32 random bytes: WEBHOOK_KEYS="2026-09:…"';

/**
 * The storage keys of an application. The primary key seals new values; older keys only open existing ones.
 *
 * Random 96-bit nonces are safe for 2^32 values per key (NIST SP 800-38D, section 8.3). Rotate the primary key before
 * that.
 */
export class WebhookKeyring extends Redacted {
  /** The storage keys, by their id. */
  readonly #keys: ReadonlyMap<string, WebhookStorageKey>;

  /**
   * @param older at most 7
   * @throws WebhookInputError for duplicate ids, more than 8 keys in total, or an invalid key
   */
  constructor(
    readonly primary: WebhookStorageKey,
    ...older: readonly WebhookStorageKey[]
  ) {
    super();
    const keys = [primary, ...older];
    if (!keys.every((key) => key instanceof WebhookStorageKey)) {
      throw WebhookInputError.ofApplication('keyring', 'made of storage keys: new WebhookStorageKey(id, bytes)');
    }
    this.#keys = new Map(keys.map((key) => [key.id, key]));
    if (keys.length > maxCipherKeys) throw WebhookInputError.ofApplication('keyring', `${maxCipherKeys} keys at most`);
    if (this.#keys.size !== keys.length) throw WebhookInputError.ofApplication('keyring', 'keys of different ids');
  }

  /**
   * Reads the keys from an environment variable: `id:base64` pairs, separated by commas or spaces, the primary key
   * first. Create the 32 bytes of a key with `openssl rand -base64 32`.
   *
   * @throws WebhookInputError
   */
  static from(text: string | undefined): WebhookKeyring {
    const refuse = (problem: string): never => {
      throw WebhookInputError.ofApplication('text of the keyring', `${keyringRule}, but ${problem}`);
    };
    const keys = parseCipherKeys(trimAndUnquote(text ?? ''), refuse);
    const [primary, ...older] = keys.map((key) => new WebhookStorageKey(key.id, key.bytes()));
    if (primary) return new WebhookKeyring(primary, ...older);
    const cause = text === undefined ? 'not set' : 'empty';
    const advice = 'Set it to the output of: echo "1:$(openssl rand -base64 32)"';
    throw WebhookInputError.ofApplication(
      'text of the keyring',
      `given, but its variable, such as WEBHOOK_KEYS, is ${cause}. ${advice}`,
    );
  }

  /**
   * Encrypts a value under the primary key, in a form that can be stored as JSON.
   *
   * @param place the encryption context (associated data). The value can't be opened with another one
   * @internal
   */
  seal(place: readonly string[], plain: Uint8Array): Sealed {
    const { nonce, data } = encrypt(this.primary, place, plain);
    return { v: 1, key: this.primary.id, nonce: nonce.toString('base64url'), data: data.toString('base64url') };
  }

  /**
   * Decrypts a sealed text, with the encryption context that it was sealed with.
   *
   * @throws SealBrokenError
   */
  open(place: readonly string[], sealed: unknown): Buffer {
    const { v, key, nonce, data } = Object(sealed) as Partial<Record<keyof Sealed, unknown>>;
    const iv = typeof nonce === 'string' ? decodeBase64url(nonce) : undefined;
    const bytes = typeof data === 'string' ? decodeBase64url(data) : undefined;
    if (v !== 1 || typeof key !== 'string') throw new SealBrokenError('not_authentic');
    const missing = Buffer.alloc(0);
    return decrypt(this.#keys, place, { keyId: key, nonce: iv ?? missing, data: bytes ?? missing });
  }

  /**
   * Encrypts a value like {@link seal}, but in a binary form that is a third smaller: the length and the text of the
   * key's id, the nonce, and the ciphertext with its tag.
   *
   * @internal
   */
  sealBytes(place: readonly string[], plain: Uint8Array): Buffer {
    return packEncrypted(encrypt(this.primary, place, plain));
  }

  /**
   * Decrypts a result of {@link sealBytes}, with the same encryption context.
   *
   * @throws SealBrokenError
   * @internal
   */
  openBytes(place: readonly string[], sealed: Buffer): Buffer {
    return decrypt(this.#keys, place, unpackEncrypted(sealed));
  }

  /**
   * Whether a value was sealed under the primary key.
   *
   * @internal
   */
  isCurrent(sealed: Sealed): boolean {
    return sealed.key === this.primary.id;
  }

  /** Whether one of the keys has this fingerprint. */
  holds(fingerprint: string): boolean {
    return this.keys().some((key) => key.fingerprint() === fingerprint);
  }

  /**
   * Returns all storage keys, the primary key first.
   *
   * @internal
   */
  keys(): WebhookStorageKey[] {
    return [...this.#keys.values()];
  }

  protected describe(): string {
    return [...this.#keys.keys()].join(', ');
  }
}

/** The kind and body of an outbox event, which are only stored encrypted. */
export interface Message {
  readonly kind: string;
  readonly body: Buffer;
}

/**
 * Encrypts the kind and body of an outbox event.
 *
 * @param context the encryption context, which identifies the event's delivery. It can't be opened with another one
 */
export function sealMessage(
  keyring: WebhookKeyring,
  context: readonly string[],
  { kind, body }: { readonly kind: string; readonly body: Uint8Array },
): Sealed {
  // A kind has at most 128 ASCII characters, so its length fits into one byte.
  const plain = Buffer.concat([Buffer.from([kind.length]), Buffer.from(kind, 'latin1'), body]);
  return keyring.seal(['message', ...context], plain);
}

/**
 * Decrypts the kind and body of an outbox event.
 *
 * @throws SealBrokenError
 */
export function openMessage(keyring: WebhookKeyring, context: readonly string[], sealed: unknown): Message {
  const plain = keyring.open(['message', ...context], sealed);
  const start = 1 + plain.readUInt8(0);
  return { kind: plain.toString('latin1', 1, start), body: plain.subarray(start) };
}
