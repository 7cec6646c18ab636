import { type Delivery, type DeliveryDraft, failed, type Outcome, retry, skipped } from '../../../../deliveries/src';
import {
  callOption,
  type Handler,
  handlerDraft,
  type InboxSelection,
  type OpenedMessage,
  type Placement,
} from '../../../../handlers/src';
import { DeliveriesLogger } from '../../../../options/src';
import type { QueueSeam } from '../../../../queue/src';
import { displayableKind } from '../verify/sender-log';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import type { CheckedMessage } from './inbox-message';
import { selectMessageSql, headersEncryptionContext, bodyEncryptionContext, type SealedRow } from './inbox.sql';
import { tryParseBody, type ParsedBody, findSelection, type SelectionMatch, selectsKind } from './select-message';

const logger = new DeliveriesLogger('Webhooks');

/** A source of a handler that selects inbox messages: one `received(…)`. */
type InboxSource = Handler['sources'][number] & { readonly messages: InboxSelection };

/**
 * The payload of a handler's delivery, which points to a stored message. Operators can see it, so it has nothing of the
 * body except id and kind.
 */
interface InboxReference {
  /** The id of the row in `webhook_inbox`. */
  readonly stored: string;
  /** The id that the sender gave the message. */
  readonly id: string;
  readonly kind?: string | undefined;
  /**
   * One of the handler's functions failed when the message was stored, so the delivery lacks its key, tenant, priority
   * or time.
   */
  readonly isUnkeyed?: true;
  /** The body field from which the kind could not be read. Each attempt tries to read it again. */
  readonly unreadField?: CheckedMessage['unreadField'];
  /** The kind in the matching `received(…)`. It is set if the message's kind is unsafe to show. */
  readonly selectedBy?: string | undefined;
  readonly format?: CheckedMessage['format'];
}

/**
 * Creates the draft of a delivery for each handler that selects a message.
 *
 * @param stored the id of the message's row in `webhook_inbox`
 */
export function createHandlerDrafts(
  handlers: readonly Handler[],
  message: CheckedMessage,
  stored: string,
): DeliveryDraft[] {
  const { id, unreadField, format } = message;
  return handlers.flatMap((handler) => {
    const sources = handler.sources.filter(
      (source): source is InboxSource => source.messages?.sender === message.source,
    );
    const selected = findSelection(
      sources.map(({ messages }) => messages),
      message,
    );
    if (!selected) return [];
    const source = sources.find(({ messages }) => messages === selected.selection)!;
    const kind = displayableKind(selected.kind);
    const reference: InboxReference = {
      stored,
      id,
      kind,
      ...(format && { format }),
      ...(kind !== selected.kind && { selectedBy: selected.selection.kind }),
    };
    // This delivery gets no ordering key, because a message that may be for another handler must not block this one.
    if (selected.isUncertain) return [handlerDraft(handler, source, { ...reference, unreadField }, {})];
    // The message is stored even if a handler's function can't read it. Its delivery then fails, visibly to operators.
    const { error, ...placement } = computePlacement(handler, () => tryParseBody(source.messages, message));
    // A handler that orders or delays its deliveries ignores the broker's key, which a scheduled delivery would block.
    const hasOwnOrder = handler.orderingKey ?? handler.latestOnly ?? handler.notBefore ?? handler.delay;
    const key = hasOwnOrder ? placement.key : message.orderingKey;
    const payload: InboxReference = error ? { ...reference, isUnkeyed: true } : reference;
    return [handlerDraft(handler, source, payload, { ...placement, key })];
  });
}

/**
 * Calls the handler's functions for the ordering key, tenant, priority and time of a delivery. `error` names the first
 * function that throws or returns an invalid value.
 */
function computePlacement(
  handler: Handler,
  parseBody: () => ParsedBody | undefined,
): Placement & { readonly error: string | undefined } {
  let error: string | undefined;
  let cachedBody: ParsedBody | undefined;
  // This throws for a body that can't be parsed, which counts as an error of the function that needs the payload.
  const payload = (): unknown => (cachedBody ??= parseBody())!.payload;
  const tryRead = <T>(kind: string, read: (handler: Handler, payload: () => unknown) => T): T | undefined => {
    try {
      return read(handler, payload);
    } catch {
      error ??= kind;
      return undefined;
    }
  };
  const key =
    tryRead('invalid_latest_only', callOption.latestOnly) ?? tryRead('invalid_ordering_key', callOption.orderingKey);
  return {
    key,
    tenant: tryRead('invalid_tenant', callOption.tenant),
    priority: tryRead('invalid_priority', callOption.priority),
    notBefore: tryRead('invalid_not_before', callOption.notBefore),
    error,
  };
}

/** Finds the selection of a handler that applies to a stored message, when its delivery is attempted. */
function selectStoredMessage(
  selections: readonly InboxSelection[],
  { kind, unreadField, selectedBy, format }: InboxReference,
  body: Buffer,
): SelectionMatch | undefined {
  if (unreadField) return findSelection(selections, { kind, kinds: [], unreadField, body, format });
  const named = selectedBy === undefined ? undefined : selections.find((candidate) => candidate.kind === selectedBy);
  const findByKind = (candidateKind: string | undefined): InboxSelection | undefined =>
    selections.find((candidate) => selectsKind(candidate, candidateKind));
  // A GitHub kind also matches without its action. No kind matches if the handler has changed since it was stored.
  const selection = named ?? findByKind(kind) ?? findByKind(kind?.split('.')[0]) ?? selections[0]!;
  return { selection, kind };
}

/**
 * Loads, decrypts and parses the message of a handler's delivery. If the handler can't run, it returns the outcome of
 * the attempt instead.
 */
export async function openInboxMessage(
  seam: QueueSeam,
  keyring: WebhookKeyring,
  delivery: Delivery,
  selections: readonly InboxSelection[],
  handler: Handler,
): Promise<OpenedMessage | Outcome> {
  const { stored, id, isUnkeyed, format } = delivery.payload as InboxReference;
  const [row] = await seam.queryForSend<SealedRow>('webhooks_inbox_message', selectMessageSql(seam.schema), [stored]);
  if (!row) return failed('message_missing');
  try {
    const open = (encryptionContext: typeof bodyEncryptionContext, sealed: string): Buffer =>
      keyring.openBytes(encryptionContext(selections[0]!.sender, stored), Buffer.from(sealed, 'base64'));
    const body = open(bodyEncryptionContext, row.body);
    const selected = selectStoredMessage(selections, delivery.payload as InboxReference, body);
    if (!selected) return skipped('other_kind');
    const parsed = !selected.isUncertain && tryParseBody(selected.selection, { body, format });
    if (!parsed) {
      logger.error(
        `${handler.place} can't read a message from "${row.source}". By default, the body must be JSON in UTF-8, or a form ` +
          `in its declared charset, with at most 10,000 fields and 32 levels. For other bodies, set or correct the option parse of received(…), and retry the delivery ${delivery.id}.`,
      );
      return failed('invalid_body');
    }
    // The functions are called again, so that a retry succeeds once the faulty one is corrected.
    const invalid = isUnkeyed && computePlacement(handler, () => parsed).error;
    if (invalid) return failed(invalid);
    const headers =
      row.headers && (JSON.parse(open(headersEncryptionContext, row.headers).toString()) as Record<string, string>);
    return { ...parsed, message: { id, kind: displayableKind(selected.kind), ...(headers && { headers }) } };
  } catch (error) {
    if (!(error instanceof SealBrokenError)) throw error;
    // The right storage key may be restored, or another process may have it.
    return retry(error.reason);
  }
}

/** Returns the body of a handler's delivery for operators, or null if it was cleaned up or can't be decrypted. */
export async function readInboxBody(
  seam: QueueSeam,
  keyring: WebhookKeyring,
  { payload }: Delivery,
): Promise<Buffer | null> {
  const { stored } = payload as InboxReference;
  const [row] = await seam.database.rows<SealedRow>(selectMessageSql(seam.schema), [stored]);
  try {
    return row ? keyring.openBytes(bodyEncryptionContext(row.source, stored), Buffer.from(row.body, 'base64')) : null;
  } catch (error) {
    if (error instanceof SealBrokenError) return null;
    throw error;
  }
}
