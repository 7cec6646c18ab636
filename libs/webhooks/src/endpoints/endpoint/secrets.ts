// With a single signature, a second rotation doesn't prolong the overlap, because the customer already knows when the
// first secret ends. A call in the overlap's last quarter is the exception, because it comes from a schedule.
import { randomBytes } from 'node:crypto';
import { trimAndUnquote } from '../../../../options/src';
import { WebhookInputError, WebhookStateError } from '../../core/errors';
import type { SigningKeys } from '../../core/send/post-webhook';
import { WebhookSigningKey } from '../../core/sign/signing-key';
import { StandardPrivateKey, StandardSecret } from '../../core/sign/standard';

/** A secret, as sealed with its endpoint. */
export interface StoredSecret {
  /** The key id of `rullst-v1`. */
  readonly id: string;
  /** The key of the symmetric schemes, in base64: 32 bytes, or 24 to 75 if it was imported. */
  readonly shared: string;
  /** The seed of the Ed25519 key: 32 bytes in base64. */
  readonly seed: string;
  /** A secret that was imported as text, for the `headers` of a format. */
  readonly text?: string;
  /** When the secret stops signing, in ms since 1970. Undefined for the current secret. */
  readonly expiresAt?: number;
  /** How long after its rotation the secret takes over a single signature, in ms. Stored secrets may lack it. */
  readonly noticeMs?: number;
  /** The call with an idempotency key that made it. */
  readonly origin?: SecretOrigin;
}

/** The idempotent call that created a secret. It lets a repeat of that call show the secret again. */
export interface SecretOrigin {
  /** The digest that identifies the call. */
  readonly call: string;
  /** A digest of the settings of a new endpoint. */
  readonly settings?: string;
  /** When a rotation created the secret, in ms since 1970. */
  readonly at?: number;
}

/** How long a repeat of an idempotent call returns the same secret again. */
export const secretRepeatWindowMs = 600_000;

/**
 * What a tenant needs to verify requests. Returned only by the call that creates the secret, and by its repeats for ten
 * minutes.
 */
export interface ShownSecrets {
  /** The secret of `standard` (`whsec_…`), or the text that a format with `headers` signs with. */
  readonly secret?: string;
  /** The public key of `ed25519`: `whpk_…`. */
  readonly publicKey?: string;
  /** The key id of `rullst-v1`. */
  readonly keyId?: string;
  readonly signingKey?: string;
}

/** The maximum number of secrets per endpoint, expiring ones included. */
const maxSecrets = 5;

/** The maximum length of a secret that is imported as text, in characters. */
const maxTextLength = 1_024;
/** The minimum length of a text secret that a customer enters. The application may import shorter ones that exist. */
const minCustomerTextLength = 16;

/**
 * Creates a secret for an endpoint: a random one, or one from the `imported` text.
 *
 * @param schemes empty if the endpoint's format signs its requests
 * @param imported a secret that receivers already know
 * @param isFromCustomer whether a customer has entered it
 * @throws WebhookInputError
 */
export function newSecret(
  schemes: readonly EndpointScheme[],
  imported: string | undefined,
  isFromCustomer: boolean,
): StoredSecret {
  const generated = {
    id: `key-${randomBytes(6).toString('hex')}`,
    shared: randomBytes(32).toString('base64'),
    seed: randomBytes(32).toString('base64'),
  };
  if (imported === undefined) return generated;
  if (schemes.length === 0) return { ...generated, text: checkSecretText(imported, isFromCustomer) };
  const length = StandardSecret.lengthOf(imported);
  if (length === undefined) {
    const advice = isFromCustomer
      ? ''
      : '. To keep other secrets, give the endpoint a format with headers (the option endpoints.formats)';
    throw new WebhookInputError('secret', StandardSecret.rule + advice, 'secret');
  }
  const shared = trimAndUnquote(imported).slice('whsec_'.length);
  if (schemes.includes('rullst-v1') && length !== 32) {
    throw new WebhookInputError(
      'secret',
      'whsec_ and the base64 of exactly 32 bytes for the scheme rullst-v1',
      'secret',
    );
  }
  return { ...generated, shared };
}

/**
 * Validates a secret that is imported as text. It is never trimmed, because receivers sign with all its characters.
 *
 * @throws WebhookInputError
 */
function checkSecretText(given: unknown, isFromCustomer: boolean): string {
  const minLength = isFromCustomer ? minCustomerTextLength : 0;
  const isText = typeof given === 'string' && !/\p{Surrogate}/u.test(given);
  if (isText && given.length >= minLength && given.length <= maxTextLength) return given;
  const rule = isFromCustomer
    ? `text of ${minLength} to 1,024 characters`
    : "text of at most 1,024 characters, or '' for none";
  throw new WebhookInputError('secret', rule, 'secret');
}

/**
 * The secrets that have not expired.
 *
 * @param secrets newest first
 * @param now in ms since 1970
 */
const liveSecrets = (secrets: readonly StoredSecret[], now: number): StoredSecret[] =>
  secrets.filter(({ expiresAt }) => expiresAt === undefined || expiresAt > now);

/**
 * Whether a rotation may replace the secret with this id. That must be the current one. Without an overlap, it may be
 * any that still signs, because another rotation must not keep a leaked secret alive.
 *
 * @param secrets newest first
 * @param now in ms since 1970
 */
export function canReplace(secrets: readonly StoredSecret[], id: string, overlapMs: number, now: number): boolean {
  const replaceable = overlapMs === 0 ? liveSecrets(secrets, now) : secrets.slice(0, 1);
  return replaceable.some((secret) => secret.id === id);
}

/** Whether requests carry a signature that only one secret makes: that of a format, or of `rullst-v1`. */
const hasSingleSignature = (schemes: readonly EndpointScheme[]): boolean =>
  schemes.length === 0 || schemes.includes('rullst-v1');

/** A request to rotate an endpoint's secret. */
export interface Rotation {
  readonly next: StoredSecret;
  readonly overlapMs: number;
  /** Whether a secret that has not begun to sign is dropped, also if it is about to. */
  readonly dropsUnused: boolean;
  /** The digest of an idempotent call. */
  readonly call: string | undefined;
}

/** A secret counts as installed by its receiver once no more than this share of its overlap is left. */
const installedShareLeft = 1 / 4;

/**
 * Returns when the overlap of a rotation ends, for an endpoint with a single signature.
 *
 * A rotation during an overlap usually replaces a secret that was lost. It keeps that overlap's end, so that the lost
 * secret never signs. But one near the end comes from a schedule whose period equals the overlap. That one gets its
 * whole overlap, because its receiver would otherwise have only seconds to install the new secret.
 */
function endOfSingleOverlap(
  secrets: readonly StoredSecret[],
  { overlapMs, dropsUnused }: Rotation,
  now: number,
): number {
  const leftMs = (endOfOverlap(secrets, now)?.getTime() ?? Infinity) - now;
  const isInstalled = !dropsUnused && leftMs <= (secrets[0]?.noticeMs ?? overlapMs) * installedShareLeft;
  return now + (isInstalled ? overlapMs : Math.min(overlapMs, leftMs));
}

/**
 * Returns an endpoint's secrets after a rotation. No old secret outlives the new overlap, so an overlap of 0 disables a
 * leaked secret immediately, even if an earlier rotation gave it longer.
 *
 * @param secrets newest first
 * @param now in ms since 1970
 * @throws WebhookStateError if the endpoint has too many valid secrets
 */
export function rotateSecrets(
  secrets: readonly StoredSecret[],
  schemes: readonly EndpointScheme[],
  rotation: Rotation,
  now: number,
): [StoredSecret, ...StoredSecret[]] {
  const { next, overlapMs, call } = rotation;
  const overlapEndsAt = hasSingleSignature(schemes) ? endOfSingleOverlap(secrets, rotation, now) : now + overlapMs;
  const outgoing = liveSecrets(
    secrets.map((old) => ({ ...old, expiresAt: Math.min(old.expiresAt ?? Infinity, overlapEndsAt) })),
    now,
  );
  const current = { ...next, noticeMs: overlapEndsAt - now, ...(call && { origin: { call, at: now } }) };
  if (outgoing.length < maxSecrets) return [current, ...outgoing];
  throw new WebhookStateError(
    `The endpoint has ${maxSecrets} valid secrets already. Wait until one expires, or rotate with an overlap of 0, which ends them all.`,
  );
}

/**
 * Returns the secret that an earlier rotation with the same idempotency key created, if any.
 *
 * @param now in ms since 1970
 * @throws WebhookStateError if that secret may no longer be shown
 */
export function findRepeatedRotation(
  secrets: readonly StoredSecret[],
  call: string | undefined,
  now: number,
): StoredSecret | undefined {
  if (call === undefined) return undefined;
  const secret = secrets.find(({ origin }) => origin?.call === call);
  if (!secret) return undefined;
  const rotatedAt = secret.origin?.at;
  const isRecent = rotatedAt !== undefined && now - rotatedAt < secretRepeatWindowMs;
  if (secret === secrets[0] && isRecent) return secret;
  throw new WebhookStateError('This request has rotated the secret already. Rotate again to get a new one.');
}

/**
 * When the last of the earlier secrets stops signing.
 *
 * @param now in ms since 1970
 */
export function endOfOverlap(secrets: readonly StoredSecret[], now: number): Date | undefined {
  const ends = liveSecrets(secrets, now).flatMap(({ expiresAt }) => expiresAt ?? []);
  return ends.length === 0 ? undefined : new Date(Math.max(...ends));
}

/** The keys that sign one attempt at an endpoint. */
export interface EndpointKeys extends SigningKeys {
  /** The valid shared secrets, newest first, for the application's `legacyHeaders`. */
  readonly secrets: readonly Buffer[];
  /** The oldest valid secret as it was imported or shown, for the `headers` of a format. */
  readonly secretText: string;
}

/**
 * The keys that sign now. Standard Webhooks sends a signature for each valid secret. `rullst-v1` sends only one: during
 * an overlap it uses the oldest secret, so receivers have until the end of the overlap to add the new one.
 *
 * @param secrets newest first
 * @param now in ms since 1970
 */
export function currentSigningKeys(
  secrets: readonly StoredSecret[],
  schemes: readonly EndpointScheme[],
  now: number,
): EndpointKeys {
  const live = liveSecrets(secrets, now);
  const oldest = live.at(-1)!;
  return {
    rullst: schemes.includes('rullst-v1') ? new WebhookSigningKey(oldest.id, rullstKeyText(oldest)) : undefined,
    standard: [
      ...(schemes.includes('standard') ? live.map(({ shared }) => new StandardSecret(`whsec_${shared}`)) : []),
      ...(schemes.includes('ed25519') ? live.map(({ seed }) => new StandardPrivateKey(`whsk_${seed}`)) : []),
    ],
    secrets: live.map(({ shared }) => Buffer.from(shared, 'base64')),
    secretText: secretAsText(oldest),
  };
}

/** Returns a secret in the forms that a tenant needs to verify the endpoint's schemes. */
export function revealSecret(secret: StoredSecret, schemes: readonly EndpointScheme[]): ShownSecrets {
  return {
    ...((schemes.length === 0 || schemes.includes('standard')) && { secret: secretAsText(secret) }),
    ...(schemes.includes('ed25519') && { publicKey: new StandardPrivateKey(`whsk_${secret.seed}`).publicKey }),
    ...(schemes.includes('rullst-v1') && { keyId: secret.id, signingKey: rullstKeyText(secret) }),
  };
}

/** Returns a secret as it was imported as text, or else as `whsec_…`. */
const secretAsText = ({ text, shared }: StoredSecret): string => text ?? `whsec_${shared}`;

/** Returns a secret as the signing key of `rullst-v1`, in base64url. */
const rullstKeyText = ({ shared }: StoredSecret): string => Buffer.from(shared, 'base64').toString('base64url');

/** How requests are signed: `standard` with a shared secret (`v1`), `ed25519` with a key pair (`v1a`). */
export type EndpointScheme = 'rullst-v1' | 'standard' | 'ed25519';
