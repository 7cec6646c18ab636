// Signing keys are requested and checked for each attempt. If the keys change at runtime, no token is signed with a key
// that clients can't verify. An attempt without a usable key is retried with `SigningKeyError`.
import { createHash, createPrivateKey, type JsonWebKey, KeyObject, type webcrypto } from 'node:crypto';
import { trimAndUnquote } from '../../options/src';
import { SigningKeyError } from './errors';

/** The type of key that the RSA algorithms need, as error messages name it. */
const rsaKeyType = 'RSA of 2048 bits or more';

/**
 * The key that each algorithm needs (RFC 7518, section 3.1; RFC 8037, section 3.1). `none` and shared secrets are
 * excluded.
 */
const keyTypes = {
  RS256: rsaKeyType,
  ES256: 'P-256',
  EdDSA: 'Ed25519',
  RS384: rsaKeyType,
  RS512: rsaKeyType,
  PS256: rsaKeyType,
  PS384: rsaKeyType,
  PS512: rsaKeyType,
  ES384: 'P-384',
  ES512: 'P-521',
  Ed25519: 'Ed25519',
} as const;

/** A JWS algorithm that can sign logout tokens. */
type Algorithm = keyof typeof keyTypes;

/** All JWS algorithms that can sign logout tokens. */
const algorithms = Object.keys(keyTypes) as Algorithm[];
/** The JWK name of each elliptic curve, by its name in OpenSSL. */
const jwkCurveNames: Readonly<Record<string, string>> = { prime256v1: 'P-256', secp384r1: 'P-384', secp521r1: 'P-521' };

/** The most common algorithms. `SigningKey['alg']` has all. */
export const signingAlgorithms = ['RS256', 'ES256', 'EdDSA'] as const;

/** One of the most common algorithms. `SigningKey['alg']` has all. */
export type SigningAlgorithm = (typeof signingAlgorithms)[number];

/** A private key. Its public key must be in the issuer's JWKS under the same `kid`. */
export interface SigningKey {
  readonly kid: string;
  readonly alg: Algorithm;
  /** The private key. The text of a PEM file is also accepted, as from `ConfigService`. */
  readonly privateKey: KeyObject | webcrypto.CryptoKey;
}

/** A private key as in RFC 7517. */
interface Jwk {
  readonly kty?: string | undefined;
  readonly kid?: string | undefined;
  readonly alg?: string | undefined;
  readonly use?: string | undefined;
}

/** A key as `signingKeys` may return it. */
export type GivenKey = SigningKey | (Omit<SigningKey, 'privateKey'> & { readonly privateKey: Jwk }) | Jwk;

/** The algorithm for clients that registered none (OpenID Connect Registration 1.0, section 2). */
export const defaultAlgorithm = 'RS256';

/**
 * Returns the first key for the algorithm.
 *
 * @throws SigningKeyError
 */
export function signingKeyFor(alg: string, keys: readonly GivenKey[]): SigningKey {
  for (const rawKey of keys) {
    const key = (rawKey.alg ?? alg) === alg && readKey(rawKey).find((candidate) => candidate.alg === alg);
    if (key) return key;
  }
  throw new SigningKeyError(
    `signingKeys has no key for ${alg}, which ${alg === defaultAlgorithm ? 'clients expect unless they registered another algorithm' : 'a client registered'}. Add one, and publish its public half in the JWKS.`,
  );
}

/**
 * Checks the result of `signingKeys`.
 *
 * @throws SigningKeyError unless every key is usable and at least one is for the default algorithm
 */
export function requireSigningKeys(keys: readonly GivenKey[]): void {
  if (!Array.isArray(keys)) {
    throw new SigningKeyError('signingKeys must return a list of keys. Write [{ kid, alg, privateKey }].');
  }
  for (const key of keys) readKey(key);
  signingKeyFor(defaultAlgorithm, keys);
}

/**
 * Checks a key, and returns one signing key for each algorithm that it signs with. A JWK without `alg` signs with every
 * algorithm that fits it, and an encryption key with none.
 *
 * @throws SigningKeyError
 */
function readKey(rawKey: GivenKey): SigningKey[] {
  if (!isJwk(rawKey)) return [requireSigningKey(Object(rawKey) as object)];
  if (rawKey.use === 'enc' || /^(?:RSA|ECDH)/.test(rawKey.alg ?? '')) return [];
  const kid = rawKey.kid ?? jwkThumbprint(rawKey);
  const privateKey = toKeyObject(rawKey, kid);
  const fitting = algorithms.filter((alg) => keyTypes[alg] === privateKeyType(privateKey));
  const wanted = rawKey.alg === undefined && fitting.length > 0 ? fitting : [rawKey.alg ?? defaultAlgorithm];
  return wanted.map((alg) => requireSigningKey({ kid, alg, privateKey }));
}

const isJwk = (key: unknown): key is Jwk => typeof (Object(key) as Jwk).kty === 'string';

/** Returns the thumbprint of a JWK (RFC 7638). oidc-provider publishes it as the `kid` of a key that has none. */
function jwkThumbprint(key: Jwk): string {
  const { crv, e, kty, n, x, y } = key as JsonWebKey;
  return createHash('sha256').update(JSON.stringify({ crv, e, kty, n, x, y })).digest('base64url');
}

/**
 * Checks that a key has a `kid`, a supported algorithm, and a private key that fits the algorithm.
 *
 * @throws SigningKeyError for a key that relying parties could not verify, or should not trust
 */
function requireSigningKey(rawKey: { kid?: unknown; alg?: unknown; privateKey?: unknown }): SigningKey {
  const { kid } = rawKey;
  if (typeof kid !== 'string' || kid === '') {
    throw new SigningKeyError(
      'The signing key has no kid, by which relying parties find its public key in the JWKS. Add one.',
    );
  }
  const alg = algorithms.find((candidate) => candidate === rawKey.alg);
  if (!alg) {
    throw new SigningKeyError(
      `alg of signing key ${JSON.stringify(kid)} must be one of ${algorithms.join(', ')}; got ${JSON.stringify(rawKey.alg)}.`,
    );
  }
  const privateKey = toKeyObject(rawKey.privateKey, kid);
  if (privateKey && privateKeyType(privateKey) === keyTypes[alg]) return { kid, alg, privateKey };
  throw new SigningKeyError(
    `privateKey of signing key ${JSON.stringify(kid)} must be a private key for ${alg}: ${keyTypes[alg]}. ` +
      'Generate one, and publish its public half in the JWKS.',
  );
}

/** Returns the type of a private key as `keyTypes` names it, or undefined if the key is unsupported or too short. */
function privateKeyType(key: KeyObject | undefined): string | undefined {
  if (key?.type !== 'private') return undefined;
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {};
  if (key.asymmetricKeyType === 'rsa') return modulusLength >= 2_048 ? rsaKeyType : undefined;
  return key.asymmetricKeyType === 'ed25519' ? 'Ed25519' : jwkCurveNames[namedCurve];
}

/**
 * Converts a JWK, PEM text or `CryptoKey` to a `KeyObject`. Returns undefined for other values.
 *
 * @throws SigningKeyError for a JWK or text that can't be read
 */
function toKeyObject(key: unknown, kid: string): KeyObject | undefined {
  if (key instanceof KeyObject) return key;
  const isText = typeof key === 'string' || key instanceof Uint8Array;
  try {
    if (isJwk(key)) return createPrivateKey({ key: key as JsonWebKey, format: 'jwk' });
    // In environment variables, line breaks are often written as `\n`.
    if (isText) return createPrivateKey(trimAndUnquote(Buffer.from(key).toString()).replaceAll('\\n', '\n'));
    return KeyObject.from(key as webcrypto.CryptoKey);
  } catch {
    if (!isText && !isJwk(key)) return undefined;
    const problem = isText
      ? 'is not a private key in PEM without a passphrase. Pass the whole text, from -----BEGIN PRIVATE KEY----- on, or createPrivateKey({ key, passphrase })'
      : 'is a JWK without its private part, or a damaged one. Pass the key that you sign with, not the published one';
    throw new SigningKeyError(`privateKey of signing key ${JSON.stringify(kid)} ${problem}.`);
  }
}
