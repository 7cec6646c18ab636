import { isObject } from '../../../options/src';
import { storableText } from '../../../queue/src';
import { WebhookInboxError } from '../errors';
import { gitHubJson } from '../receive/vendor-signatures';
import { isJson, textField } from '../sign/values';

/** What the inbox stores: a verified webhook (`ReceivedMessage`), or a message from a broker. */
export interface InboxMessage {
  /** A sender in the option `receive`. */
  readonly source: string;
  /** The same on every attempt of the sender, 1 to 255 characters. A message with a known id is a duplicate. */
  readonly id: string;
  /** What handlers select by. Default: the field `type` of a JSON body. */
  readonly kind?: string | undefined;
  readonly body: Uint8Array;
  /**
   * Each handler gets messages with the same key in the order in which they were stored. A handler's own `orderingKey`
   * replaces it.
   */
  readonly orderingKey?: string | undefined;
  /** Values that handlers get as `message.headers`. They are stored encrypted. */
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
}

export interface CheckedMessage extends InboxMessage {
  readonly body: Buffer;
  /** The kinds by which handlers can select it. */
  readonly kinds: readonly string[];
  /** The field of the body that has the kind or its second half, if the body is not valid JSON. */
  readonly unreadField: 'type' | 'action' | undefined;
}

/**
 * @param limit of the body, in bytes
 * @throws WebhookInboxError
 */
export function checkMessage(message: InboxMessage, limit: number): CheckedMessage {
  const { source, id, orderingKey, scheme } = message as InboxMessage & { readonly scheme?: string };
  const refuse = (field: string, rule: string): never => {
    throw new WebhookInboxError(source, `its ${field} ${rule}`, false);
  };
  if (typeof id !== 'string' || id.length < 1 || id.length > 255) refuse('id', 'must be text of 1 to 255 characters');
  storableText(id, 'id', refuse);
  if (!ArrayBuffer.isView(message.body)) refuse('body', 'must be a Buffer or a Uint8Array');
  const size = message.body.byteLength;
  if (size > limit) refuse('body', `has ${size} bytes, and the limit is ${limit}`);
  for (const field of ['kind', 'orderingKey'] as const) {
    if (typeof (message[field] ?? '') !== 'string') refuse(field, 'must be text');
  }
  const body = Buffer.from(scheme === 'github' ? gitHubJson(message.body) : message.body);
  const kind = message.kind ?? textField(body)('type');
  const kinds = kind === undefined ? [] : scheme === 'github' ? [kind, kind.split('.')[0]!] : [kind];
  const missing = kind === undefined ? 'type' : scheme === 'github' && !kind.includes('.') ? 'action' : undefined;
  const unreadField = missing && body.length > 0 && !isJson(body) ? missing : undefined;
  return { source, id, kind, kinds, unreadField, body, orderingKey, headers: textHeaders(message.headers) };
}

/** Leaves out what isn't a plain value, since applications pass on objects that happen to have a field `headers`. */
function textHeaders(given: unknown): Record<string, string> | undefined {
  const entries = Object.entries(isObject(given) ? given : {}).flatMap(([name, value]): [string, string][] =>
    ['string', 'number', 'boolean', 'bigint'].includes(typeof value) ? [[name, String(value)]] : [],
  );
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}
