import { inspect } from 'node:util';
import { integerAsText } from '../../../../options/src';
import { checkedForApplication, WebhookClockError, WebhookInputError, WebhookSignatureError } from '../errors';

const namespacePattern = /^[A-Za-z0-9._:-]{1,128}$/;
/** Matches a valid kind of event, such as `invoice.ready`. */
export const kindPattern = /^[A-Za-z0-9._:-]{1,128}$/;
/** Matches a valid idempotency key of an event. */
const eventKeyPattern = /^[A-Za-z0-9._:/-]{1,255}$/;
/** Matches a valid id of a signing or storage key. Receivers see the ids of signing keys. */
export const keyIdPattern = /^[A-Za-z0-9._-]{1,64}$/;
/** Matches a message id as receivers see it. */
export const messageIdPattern = /^msg_[0-9a-f]{32}$/;

/**
 * Validates and returns the name of an outbox's namespace.
 *
 * @throws WebhookInputError
 */
export const checkNamespace = (value: unknown): string =>
  checkedForApplication(() => requirePattern(value, namespacePattern, 'namespace', '1 to 128 of A-Z a-z 0-9 . _ : -'));

/**
 * Validates and returns the kind of an event.
 *
 * @throws WebhookInputError
 */
export const checkKind = (value: unknown): string =>
  requirePattern(value, kindPattern, 'event kind', '1 to 128 of A-Z a-z 0-9 . _ : -');

/**
 * Validates and returns the idempotency key of an event.
 *
 * @throws WebhookInputError
 */
export const checkEventKey = (value: unknown, subject = 'event key', field?: string): string =>
  checkedForApplication(() =>
    requirePattern(value, eventKeyPattern, subject, '1 to 255 of A-Z a-z 0-9 . _ : / -', field),
  );

/**
 * Validates and returns the id of a signing or storage key.
 *
 * @throws WebhookInputError
 */
export const checkKeyId = (value: unknown, subject = 'signing key ID'): string =>
  checkedForApplication(() => requirePattern(value, keyIdPattern, subject, '1 to 64 of A-Z a-z 0-9 . _ -'));

/**
 * Validates and returns the name by which a caller of `dispatchNext` identifies itself.
 *
 * @throws WebhookInputError
 */
export const checkWorker = (value: unknown): string =>
  checkedForApplication(() => requirePattern(value, namespacePattern, 'worker', '1 to 128 of A-Z a-z 0-9 . _ : -'));

/**
 * Validates a tenant id, and returns it as text.
 *
 * @throws WebhookInputError
 */
export const checkTenant = (value: unknown, subject = 'tenant'): string =>
  checkedForApplication(() =>
    requirePattern(
      integerAsText(value),
      /^[\x21-\x7e]{1,128}$/,
      subject,
      '1 to 128 visible ASCII characters, or an integer',
      'tenant',
    ),
  );

/** Converts a delivery's UUID to its message id. */
export const messageIdOf = (deliveryId: string): string => `msg_${deliveryId.replaceAll('-', '')}`;

/**
 * Converts a message id to the delivery's UUID.
 *
 * @throws WebhookInputError
 */
export function deliveryIdOf(messageId: unknown): string {
  return uuidOf(requirePattern(messageId, messageIdPattern, 'message id', 'msg_ and 32 hexadecimal digits'));
}

/** The time in a UUID of version 7: its first 48 bits, in ms since 1970. */
export const timeOfUuid = (uuid: string): Date => new Date(parseInt(uuid.slice(0, 8) + uuid.slice(9, 13), 16));

/** Converts a valid message id to its UUID. */
export function uuidOf(messageId: string): string {
  const hex = messageId.slice(4);
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-');
}

/** Returns a text that matches the pattern, or throws a `WebhookInputError` that names the subject and the rule. */
function requirePattern(value: unknown, pattern: RegExp, subject: string, rule: string, field?: string): string {
  if (typeof value === 'string' && pattern.test(value)) return value;
  throw new WebhookInputError(subject, rule, field);
}

/** Decodes canonical base64url, and returns undefined for any other text. */
export const decodeBase64url = (text: string): Buffer | undefined => decodeCanonical(text, 'base64url');

/** Decodes canonical padded base64 (RFC 4648, section 4), and returns undefined for any other text. */
export const decodeBase64 = (text: string): Buffer | undefined => decodeCanonical(text, 'base64');

/**
 * Decodes text only if it is the canonical encoding of its bytes. Node's decoder skips unknown characters and ignores
 * leftover bits, so the result is encoded again and compared.
 */
function decodeCanonical(text: string, encoding: 'base64' | 'base64url'): Buffer | undefined {
  const bytes = Buffer.from(text, encoding);
  return bytes.toString(encoding) === text ? bytes : undefined;
}

/** The last second of the year 9999, the largest timestamp that the header allows. */
const maxTimestampSeconds = 253_402_300_799;
/** The latest valid time. The longest delivery window, seven days, must end before the year 10000. */
const maxClockSeconds = maxTimestampSeconds - 7 * 86_400;

/**
 * Parses seconds since 1970 from a header, in canonical form only.
 *
 * @returns undefined for anything else
 */
export function readTimestamp(text: string): number | undefined {
  if (!/^(0|[1-9][0-9]{0,11})$/.test(text)) return undefined;
  const seconds = Number(text);
  return seconds <= maxTimestampSeconds ? seconds : undefined;
}

/**
 * Validates and returns the clock skew that is allowed for a signature's timestamp.
 *
 * @throws WebhookInputError unless it is a whole number of seconds from 1 to 300
 */
export function checkSkew(maxSkew: number): number {
  if (Number.isInteger(maxSkew) && maxSkew >= 1 && maxSkew <= 300) return maxSkew;
  throw WebhookInputError.ofApplication('signature skew', '1 to 300 whole seconds');
}

/**
 * Requires a signed timestamp to be within `maxSkew` of the current time.
 *
 * @param now in ms since 1970; truncated to seconds, like the timestamp
 * @param maxSkew in seconds, inclusive
 * @throws WebhookClockError, WebhookSignatureError
 */
export function requireFresh(timestamp: number, now: number, maxSkew: number): void {
  const seconds = Math.floor(now / 1_000);
  if (!(now >= 0 && seconds <= maxClockSeconds)) throw new WebhookClockError();
  if (Math.abs(seconds - timestamp) <= maxSkew) return;
  const error = new WebhookSignatureError();
  staleTimestampErrors.add(error);
  throw error;
}

/**
 * The signature errors that a timestamp outside the tolerance caused, so that operators can see that reason. The errors
 * have no field for it, because applications may send them to a forger.
 */
export const staleTimestampErrors = new WeakSet<WebhookSignatureError>();

/** The maximum size in bytes of a body for an outbox: 64 KiB. */
export const maxBodyBytes = 65_536;

// `ignoreBOM` keeps a byte order mark in the text, so that JSON parsing rejects it.
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Checks that the bytes are JSON in UTF-8, and returns them unchanged.
 *
 * @throws WebhookInputError
 */
export function checkBody(bytes: unknown): Buffer {
  if (bytes instanceof Uint8Array && bytes.length <= maxBodyBytes && isJson(bytes)) return Buffer.from(bytes);
  throw WebhookInputError.ofApplication(
    'body',
    `the bytes of one valid JSON text in UTF-8, ${maxBodyBytes} at most`,
    'body',
  );
}

/** Whether the bytes are one valid JSON text in UTF-8. */
export const isJson = (bytes: Uint8Array): boolean => tryParseJson(bytes) !== undefined;

/** Parses UTF-8 bytes as JSON, or returns undefined if they are invalid. */
function tryParseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(utf8.decode(bytes));
  } catch {
    return undefined;
  }
}

/**
 * Parses a JSON body, and returns a function that reads its text fields by name. That function returns undefined for a
 * field that is not text, and for a body that is not JSON.
 */
export function jsonTextFields(body: Uint8Array): (name: string) => string | undefined {
  const json = Object(tryParseJson(body)) as Record<string, unknown>;
  return (name) => (typeof json[name] === 'string' ? json[name] : undefined);
}

/** Base class for objects that hold secrets: logging, inspecting or serializing them shows only a description. */
export abstract class Redacted {
  toString(): string {
    return `${this.constructor.name}(${this.describe()})`;
  }

  toJSON(): string {
    return this.toString();
  }

  [inspect.custom](): string {
    return this.toString();
  }

  /** A description without secrets. */
  protected abstract describe(): string;
}
