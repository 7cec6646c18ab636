// Validates events and drafts before any SQL runs, so that invalid input leaves the caller's transaction usable. The
// functions name an invalid field by its `path`, and begin their error message with a `title`, such as `Event`.
import { validate, version } from 'uuid';
import { InvalidDraftError } from '../../core/errors';
import type { DeliveryDraft, DeliveryEvent } from '../../core/delivery/delivery';
import { storableText, strictJson } from './strict-json';
import { withGetters } from './instances/with-getters';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { maxSubjects } from '../story/names';

/**
 * Serializes a value for a jsonb column; see {@link strictJson}.
 *
 * @param limit the maximum size, in bytes of compact JSON
 * @param title what an error message begins with, such as `Event`
 * @throws InvalidDraftError with the path of the invalid part
 */
export function jsonText(
  value: unknown,
  path: string,
  limit: number,
  title: string,
  { mayLeaveOut = true } = {},
): string {
  const refuse = (at: string, rule: string): never => {
    throw new InvalidDraftError(at, rule, title);
  };
  const tooLarge = (size: number | 'more'): never =>
    refuse(path, `must be at most ${limit} bytes of JSON; got ${size}`);
  return strictJson(value, path, { limit, refuse, tooLarge, mayLeaveOut, isJsonb: true });
}

/** The maximum size of the payload of an event or delivery, in bytes of JSON. */
export const maxPayloadBytes = 256 * 1_024;
/** The maximum size of a delivery's recipient, in bytes of JSON. */
export const maxRecipientBytes = 2 * 1_024;
/** The maximum length of a delivery's destination, in characters. */
export const maxDestinationLength = 500;
/** The maximum length of a delivery's lane, and of its tenant, in characters. */
export const maxLaneLength = 255;
/** The maximum length of an event's type, and of its actor, in characters. */
const maxEventTextLength = 200;
/** The maximum length of an ordering key, and of a dedupe key, in characters. */
const maxKeyLength = 255;
/** The maximum length of a draft's `dedupeDigest`, in characters. */
const maxDigestLength = 128;

/** A checked event, ready to be inserted. */
export interface CheckedEvent {
  readonly type: string;
  /** The payload as JSON, or null if the event has none. The table then stores `{}`, and notes the difference. */
  readonly payload: string | null;
  readonly actor: string | null;
  /** A list has no repeats. */
  readonly subject?: string | readonly string[] | undefined;
}

/** A checked draft, ready to be inserted. JSON values are already serialized. */
export interface CheckedDraft {
  /** The delivery id that the caller chose, or null. */
  readonly id: string | null;
  readonly channel: string;
  readonly destination: string;
  readonly recipient: string | null;
  readonly payload: string;
  readonly orderingKey: string | null;
  /** The delivery's lane, or an empty string. */
  readonly lane: string;
  /** The delivery's tenant. If it is empty, the table stores the lane instead. */
  readonly tenant: string;
  readonly notBefore: Date | null;
  readonly deadline: Date | null;
  readonly dedupeKey: string | null;
  readonly dedupeDigest: string | null;
  readonly subject: string | undefined;
}

/**
 * Validates an event and serializes its payload, before any SQL runs.
 *
 * @throws InvalidDraftError
 */
export function checkEvent(event: DeliveryEvent): CheckedEvent {
  const title = 'Event';
  const fields = requireObject(event, 'event', title);
  refuseUnknownKeys(fields, ['type', 'payload', 'actor', 'subject'], 'event', title);
  const payload = withGetters(fields['payload']);
  return {
    type: requiredText(fields['type'], 'event.type', maxEventTextLength, title),
    payload: payload === undefined ? null : jsonText(payload, 'event.payload', maxPayloadBytes, title),
    actor: optionalText(fields['actor'], 'event.actor', maxEventTextLength, title),
    subject: optionalSubjects(fields['subject'], 'event.subject', title),
  };
}

/** The properties that a delivery draft may have. */
const draftKeys = [
  'id',
  'destination',
  'payload',
  'recipient',
  'orderingKey',
  'lane',
  'tenant',
  'notBefore',
  'deadline',
  'dedupeKey',
  'dedupeDigest',
  'subject',
] as const satisfies (keyof DeliveryDraft)[];

/**
 * Checks what a channel's `deliveries` returned.
 *
 * @throws InvalidDraftError for anything but a list, for example after a forgotten `return`
 */
export function checkDraftList(channel: string, drafts: unknown): readonly DeliveryDraft[] {
  if (Array.isArray(drafts)) return drafts as DeliveryDraft[];
  const found = drafts === null ? 'null' : typeof drafts;
  throw new InvalidDraftError('deliveries()', `must return a list of drafts; got ${found}`, `Channel "${channel}"`);
}

/**
 * Validates a channel's draft of a delivery and serializes its JSON values, before any SQL runs.
 *
 * @param title what an error message begins with
 * @throws InvalidDraftError
 */
export function checkDraft(
  channel: string,
  draft: DeliveryDraft,
  title = `Draft of channel "${channel}"`,
): CheckedDraft {
  const fields = requireObject(draft, 'draft', title);
  refuseUnknownKeys(fields, draftKeys, 'draft', title);
  const dedupeKey = optionalText(fields['dedupeKey'], 'dedupeKey', maxKeyLength, title);
  const dedupeDigest = optionalText(fields['dedupeDigest'], 'dedupeDigest', maxDigestLength, title);
  if (dedupeDigest !== null && dedupeKey === null) {
    throw new InvalidDraftError('dedupeDigest', 'requires a dedupeKey', title);
  }
  const orderingKey = optionalText(fields['orderingKey'], 'orderingKey', maxKeyLength, title);
  const notBefore = optionalDate(fields['notBefore'], 'notBefore', title);
  if (orderingKey !== null && notBefore !== null && !hasLatestOnlyKey({ channel, orderingKey })) {
    throw new InvalidDraftError(
      'notBefore',
      'cannot be combined with an orderingKey, because it would break the order',
      title,
    );
  }
  const lane = optionalText(fields['lane'], 'lane', maxLaneLength, title);
  const tenant = optionalText(fields['tenant'], 'tenant', maxLaneLength, title);
  if (tenant !== null && lane === null) throw new InvalidDraftError('tenant', 'requires a lane', title);
  return {
    id: optionalId(fields['id'], title),
    channel,
    destination: requiredText(fields['destination'], 'destination', maxDestinationLength, title),
    recipient:
      fields['recipient'] === undefined
        ? null
        : // Without its id, a recipient couldn't be found to delete the person's data.
          jsonText(fields['recipient'], 'recipient', maxRecipientBytes, title, { mayLeaveOut: false }),
    payload: jsonText(fields['payload'], 'payload', maxPayloadBytes, title),
    orderingKey,
    lane: lane ?? '',
    tenant: tenant ?? '',
    notBefore,
    // `pg` returns Infinity for the timestamp 'infinity'.
    deadline: fields['deadline'] === Infinity ? null : optionalDate(fields['deadline'], 'deadline', title),
    dedupeKey,
    dedupeDigest,
    subject: optionalSubject(fields['subject'], 'subject', title),
  };
}

/** Returns `value` if it is an object other than an array, and throws an InvalidDraftError otherwise. */
function requireObject(value: unknown, path: string, title: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  const typeName = value === null ? 'null' : typeof value;
  const found = Array.isArray(value) ? 'a list' : typeName;
  throw new InvalidDraftError(path, `must be an object; got ${found}`, title);
}

function refuseUnknownKeys(fields: object, known: readonly string[], path: string, title: string): void {
  const unknown = Object.keys(fields).find((key) => !known.includes(key));
  if (unknown === undefined) return;
  throw new InvalidDraftError(`${path}.${unknown.slice(0, 100)}`, `is unknown; known are ${known.join(', ')}`, title);
}

/** Validates a text field of an event or draft like {@link requiredText}, but returns null if it is missing. */
function optionalText(value: unknown, path: string, limit: number, title: string): string | null {
  return value === undefined || value === null ? null : requiredText(value, path, limit, title);
}

/** Validates a text field of an event or draft: it must have 1 to `limit` characters that PostgreSQL can store. */
function requiredText(value: unknown, path: string, limit: number, title: string): string {
  const refuse = (at: string, rule: string): never => {
    throw new InvalidDraftError(at, rule, title);
  };
  if (typeof value !== 'string') return refuse(path, `must be text; got ${value === null ? 'null' : typeof value}`);
  if (value.length < 1 || value.length > limit) {
    return refuse(path, `must have 1 to ${limit} characters; got ${value.length}`);
  }
  return storableText(value, path, refuse);
}

/**
 * Validates the `subject` of an event or draft, and converts a number to text. Only operators use the subject, so
 * neither its length nor an empty text fails the caller's transaction.
 */
function optionalSubject(value: unknown, path: string, title: string): string | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  if (typeof value === 'string') return requiredText(value, path, Infinity, title);
  if (typeof value === 'bigint' || Number.isFinite(value)) return (value as number | bigint).toString();
  const found = typeof value === 'number' ? value : typeof value;
  throw new InvalidDraftError(path, `must be text or a number; got ${found}`, title);
}

/**
 * Validates one subject or a list of them. A list loses its repeated and empty entries.
 *
 * @param title what an error message begins with
 */
export function optionalSubjects(value: unknown, path: string, title: string): string | string[] | undefined {
  if (!Array.isArray(value)) return optionalSubject(value, path, title);
  const subjects = new Set(value.flatMap((each, index) => optionalSubject(each, `${path}[${index}]`, title) ?? []));
  if (subjects.size <= maxSubjects) return [...subjects];
  throw new InvalidDraftError(path, `must have at most ${maxSubjects} different subjects; got ${subjects.size}`, title);
}

/** Validates the delivery id that a draft may set, which must be a UUID of version 7 in lower case. */
function optionalId(value: unknown, title: string): string | null {
  if (value === undefined || value === null) return null;
  const valid = typeof value === 'string' && validate(value) && version(value) === 7 && value === value.toLowerCase();
  if (valid) return value;
  throw new InvalidDraftError(
    'id',
    'must be a UUID of version 7 in lower case, as generated by v7() of the package uuid',
    title,
  );
}

/** Validates an optional date of a draft, and returns a copy of it. */
function optionalDate(value: unknown, path: string, title: string): Date | null {
  if (value === undefined || value === null) return null;
  // PostgreSQL can't parse the ISO format that JavaScript uses for years outside 0 to 9999.
  const valid = value instanceof Date && value.getTime() >= 0 && value.getTime() < Date.UTC(10_000, 0);
  if (!valid) throw new InvalidDraftError(path, 'must be a valid Date between the years 1970 and 9999', title);
  return new Date(value);
}
