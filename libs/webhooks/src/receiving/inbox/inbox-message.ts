import type { BodyFormat } from '../../../../handlers/src';
import { isObject } from '../../../../options/src';
import { storableText } from '../../../../queue/src';
import { WebhookInboxError } from '../../core/errors';
import { gitHubJson } from '../verify/vendor-signatures';
import { isJson, jsonTextFields } from '../../core/sign/values';
import { bodyFormatOf } from './parse-body';

/** What the inbox stores: a verified webhook (`ReceivedMessage`), or a message from a broker. */
export interface InboxMessage {
  /** A sender in the option `receive`. */
  readonly source: string;
  /** An id of 1 to 255 characters that is the same on every attempt. A message with a known id is a duplicate. */
  readonly id: string;
  /** The kind by which handlers select the message. Default: the field `type` of a JSON body. */
  readonly kind?: string | undefined;
  /** The routing key of a message that has another kind. Handlers can select the message by either. */
  readonly routingKey?: string | undefined;
  /** The queue to which such a message was sent directly. Handlers can select the message by exactly this name. */
  readonly queue?: string | undefined;
  readonly body: Uint8Array;
  /** The media type of the body, with its charset. Default: JSON in UTF-8. */
  readonly contentType?: string | undefined;
  /**
   * Each handler gets messages with the same key in the order in which they were stored. A handler's own `orderingKey`
   * replaces it.
   */
  readonly orderingKey?: string | undefined;
  /** Values that handlers get as `message.headers`. They are stored encrypted. */
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
}

/** An inbox message that has been validated, with its kind resolved. */
export interface CheckedMessage extends InboxMessage {
  readonly body: Buffer;
  /** Undefined unless the body is a form. */
  readonly format: BodyFormat | undefined;
  /** The kinds by which handlers can select it. */
  readonly kinds: readonly string[];
  /** The body field that should hold the kind or its action. It is set only if the body is not valid JSON. */
  readonly unreadField: 'type' | 'action' | undefined;
}

/**
 * Validates a message for the inbox, and determines its kind.
 *
 * @param limit the maximum size of the body, in bytes
 * @throws WebhookInboxError if the message is invalid
 */
export function checkMessage(message: InboxMessage, limit: number): CheckedMessage {
  const { source, id, orderingKey, routingKey, queue, scheme } = message as InboxMessage & { readonly scheme?: string };
  const refuse = (field: string, rule: string): never => {
    throw new WebhookInboxError(source, `its ${field} ${rule}`, false);
  };
  if (typeof id !== 'string' || id.length < 1 || id.length > 255) refuse('id', 'must be text of 1 to 255 characters');
  storableText(id, 'id', refuse);
  if (!ArrayBuffer.isView(message.body)) refuse('body', 'must be a Buffer or a Uint8Array');
  const size = message.body.byteLength;
  if (size > limit) refuse('body', `has ${size} bytes, and the limit is ${limit}. Raise the sender's limit in receive`);
  for (const field of ['kind', 'routingKey', 'queue', 'contentType', 'orderingKey'] as const) {
    if (typeof (message[field] ?? '') !== 'string') refuse(field, 'must be text');
  }
  const isGitHub = scheme === 'github';
  const body = Buffer.from(isGitHub ? gitHubJson(message.body) : message.body);
  const kind = message.kind ?? jsonTextFields(body)('type');
  const kinds = selectableKinds(kind, isGitHub);
  const missingField = missingKindField(kind, isGitHub);
  const unreadField = missingField && body.length > 0 && !isJson(body) ? missingField : undefined;
  const format = isGitHub ? undefined : bodyFormatOf(message.contentType);
  const headers = textHeaders(message.headers);
  return { source, id, kind, kinds, routingKey, queue, unreadField, body, format, orderingKey, headers };
}

/** Returns the kinds by which handlers can select a message. GitHub's `issues.opened` also counts as `issues`. */
function selectableKinds(kind: string | undefined, isGitHub: boolean): string[] {
  if (kind === undefined) return [];
  return isGitHub ? [kind, ...kind.split('.', 1)] : [kind];
}

/** Returns the body field that would supply a missing kind, or the missing action of a GitHub event. */
function missingKindField(kind: string | undefined, isGitHub: boolean): CheckedMessage['unreadField'] {
  if (kind === undefined) return 'type';
  return isGitHub && !kind.includes('.') ? 'action' : undefined;
}

/**
 * Converts a message's headers to text. It drops values that aren't primitive, because applications pass on objects
 * that happen to have a field `headers`.
 */
function textHeaders(headers: unknown): Record<string, string> | undefined {
  const entries = Object.entries(isObject(headers) ? headers : {}).flatMap(([name, value]): [string, string][] =>
    ['string', 'number', 'boolean', 'bigint'].includes(typeof value) ? [[name, String(value)]] : [],
  );
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}
