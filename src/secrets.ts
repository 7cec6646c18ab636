import { createHash, generateKeyPairSync, hkdfSync, randomBytes, type JsonWebKey } from 'node:crypto';

const algorithms = ['RS256', 'ES256', 'EdDSA'] as const;

/** A private signing key with its id. Clients can't register an algorithm here: they get that of the current key. */
export type PrivateJwk = JsonWebKey & { readonly kid: string; readonly alg: (typeof algorithms)[number] };

/**
 * Secrets that must be the same in all replicas and after restarts, and are not in the database. The first entry of
 * each list is the current one.
 */
export interface Secrets {
  /**
   * The keys from which the tokens of links are derived: 32 bytes each, as base64url. Keep older keys while links that
   * use them are valid.
   */
  readonly tokenDigestKeys: readonly string[];
  /** Keys for ID tokens and logout tokens. All of them are published. */
  readonly signingKeys: readonly PrivateJwk[];
}

/** Generates random secrets, with one key of each kind. */
export function newSecrets(): Secrets {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const kid = randomBytes(6).toString('hex');
  return {
    tokenDigestKeys: [randomBytes(32).toString('base64url')],
    signingKeys: [{ ...privateKey.export({ format: 'jwk' }), kid, alg: 'RS256' }],
  };
}

/** Derives the key for one purpose from a token digest key (HKDF, RFC 5869). */
export const deriveKey = (key: string, purpose: string): Buffer =>
  Buffer.from(
    hkdfSync('sha256', Buffer.from(key, 'base64url'), Buffer.alloc(0), `reference application: ${purpose}`, 32),
  );

/** Returns the option `encryptionKeys` of `EmailModule`, with one key for each token digest key. */
export const emailKeys = ({ tokenDigestKeys }: Secrets): string =>
  tokenDigestKeys
    .map((key) => deriveKey(key, 'queued emails'))
    .map((bytes) => `${createHash('sha256').update(bytes).digest('hex').slice(0, 16)}:${bytes.toString('base64')}`)
    .join();

/**
 * Parses the JSON of the variable `SECRETS` or of the local secrets file.
 *
 * @param source its origin, for errors
 * @throws RangeError that contains no secrets
 */
export function readSecrets(json: string, source = 'SECRETS'): Secrets {
  const input = parseJson(json, source) as Partial<Secrets> | undefined;
  const keys = input?.tokenDigestKeys;
  if (!Array.isArray(keys) || keys.length === 0 || !keys.every((key) => /^[\w-]{43}$/.test(String(key)))) {
    throw new RangeError(
      `${source}: tokenDigestKeys must be a list of 32-byte keys in base64url, beginning with the current one.`,
    );
  }
  const signingKeys = input?.signingKeys;
  if (!Array.isArray(signingKeys) || signingKeys.length === 0 || !signingKeys.every(hasIdAndAlgorithm)) {
    throw new RangeError(
      `${source}: signingKeys must be a list of private JWKs with kid and alg (${algorithms.join(', ')}), beginning with the current one.`,
    );
  }
  return { tokenDigestKeys: keys, signingKeys };
}

function hasIdAndAlgorithm(jwk: Partial<PrivateJwk> | null): boolean {
  return Boolean(jwk?.kid) && algorithms.some((algorithm) => algorithm === jwk?.alg);
}

function parseJson(json: string, source: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    // Don't include the parser's message, which quotes the input.
    throw new RangeError(`${source} must be JSON: { "tokenDigestKeys": […], "signingKeys": […] }.`);
  }
}
