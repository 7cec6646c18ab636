import { closest } from 'fastest-levenshtein';
import { integerAsText, isObject, formatForError } from '../../../../options/src';
import { storableText } from '../../../../queue/src';
import { WebhookInputError } from '../../core/errors';
import { checkContent, type CheckedContent, type Content } from './content';
import { checkTenant } from '../../core/sign/values';

/** How many messages one call of `publish` takes at most. */
const maxMessagesPerPublish = 10_000;
/** The total size of the bodies in one call of `publish`. The process and PostgreSQL each hold several copies. */
const maxBytesPerPublish = 32 * 1_024 * 1_024;

/** The maximum length of a message's key or subject, in characters. A `dedupeKey` has the same limit. */
const maxKeyOrSubjectLength = 255;

/** The module's options against which published messages are validated. */
export interface MessageRules {
  readonly eventTypes: ReadonlySet<string>;
  /** The maximum size of a body, in bytes. */
  readonly maxSize: number;
}

/** A message that has passed validation, and is ready to be stored. */
export interface CheckedMessage {
  readonly tenant: string;
  readonly key: string | undefined;
  readonly subject: string | undefined;
  readonly content: CheckedContent;
}

/**
 * Validates the list of messages of one `publish`. A message that the list repeats under the same key is the same
 * object in the result.
 *
 * @throws WebhookInputError
 */
export function checkMessages(given: readonly unknown[], rules: MessageRules): CheckedMessage[] {
  const refuse = (limit: string): never => {
    throw new WebhookInputError('list of messages', `at most ${limit}; publish it in parts`, 'messages');
  };
  if (given.length > maxMessagesPerPublish) refuse(`${maxMessagesPerPublish} messages`);
  const byKey = new Map<string, CheckedMessage>();
  let bytes = 0;
  return Array.from(given, (entry, index) => {
    const message = checkMessage(entry, rules, `messages[${index}].`);
    const { tenant, key, content } = message;
    bytes += content.size;
    if (bytes > maxBytesPerPublish) refuse(`${maxBytesPerPublish} bytes in all bodies`);
    if (key === undefined) return message;
    const name = `${tenant} ${key}`;
    const first = byKey.get(name) ?? message;
    byKey.set(name, first);
    if (first === message) return message;
    if (first.content.type === content.type && content.isSameAs(first.content.bodyAt(0))) return first;
    throw new WebhookInputError(
      `messages[${index}].key`,
      'different from that of an earlier message with other content',
      'key',
    );
  });
}

/**
 * Validates one message that the application publishes.
 *
 * @param path the prefix of field names in errors, such as `messages[2].`
 * @throws WebhookInputError
 */
export function checkMessage(given: unknown, { eventTypes, maxSize }: MessageRules, path = ''): CheckedMessage {
  if (!isObject(given)) throw new WebhookInputError(path.slice(0, -1) || 'message', 'an object', 'message');
  const { tenant, type, key, subject, data, body } = given as Content & Record<'tenant' | 'key' | 'subject', unknown>;
  if (!eventTypes.has(type)) throw new WebhookInputError(`${path}type`, unknownTypeRule(type, eventTypes), 'type');
  return {
    tenant: checkTenant(tenant, `${path}tenant`),
    key: checkKeyOrSubject(key, 'key', path),
    subject: checkKeyOrSubject(subject, 'subject', path),
    content: checkContent({ type, data, body }, maxSize, path),
  };
}

/** Returns the error text for an unknown event type. Only the application sees it, so it may name types. */
function unknownTypeRule(given: unknown, catalogTypes: ReadonlySet<string>): string {
  const type = typeof given === 'string' ? given.slice(0, maxKeyOrSubjectLength) : given;
  const nearest =
    typeof type === 'string' && catalogTypes.size > 0 ? `; the nearest is "${closest(type, [...catalogTypes])}"` : '';
  return `in the catalogue (${Array.isArray(type) ? 'a list' : formatForError(type)} is not${nearest})`;
}

/**
 * Validates a message's optional key or subject, and returns it as text.
 *
 * @throws WebhookInputError
 */
export function checkKeyOrSubject(given: unknown, field: 'key' | 'subject', path = ''): string | undefined {
  if (given === undefined || given === null) return undefined;
  const value = integerAsText(given);
  const refuse = (at: string, rule: string): never => {
    throw new WebhookInputError(at, rule, field);
  };
  const fits = typeof value === 'string' && value.length >= 1 && value.length <= maxKeyOrSubjectLength;
  return fits
    ? storableText(value, path + field, refuse)
    : refuse(path + field, `text of 1 to ${maxKeyOrSubjectLength} characters`);
}
