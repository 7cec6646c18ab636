import { type Delivery, type DeliveryDraft, failed, type Outcome, retry, skipped } from 'nest-deliveries';
import {
  askFor,
  type Handler,
  handlerDraft,
  type InboxSelection,
  type OpenedMessage,
  type Placement,
} from '../../../handlers/src';
import type { QueueSeam } from '../../../queue/src';
import { shownKind } from '../receive/sender-log';
import { SealBrokenError, type WebhookKeyring } from '../seal/keyring';
import type { CheckedMessage } from './inbox-message';
import { bodySql, headersPlace, inboxPlace, type SealedRow } from './inbox.sql';
import { parse, type Parsed, select, type Selected, selects } from './select-message';

/** The payload of a handler's delivery. Operators can see it, so it has nothing else of the body. */
interface Reference {
  /** Id of the row in `webhook_inbox`. */
  readonly stored: string;
  readonly id: string;
  readonly kind?: string | undefined;
  /**
   * One of the handler's functions failed when the message was stored, so the delivery lacks its key, tenant, priority
   * or time.
   */
  readonly isUnkeyed?: true;
  /** Set if the kind could not be read. Each attempt tries again. */
  readonly unreadField?: CheckedMessage['unreadField'];
  /** The kind in `received(…)`, if that of the message is unfit to be shown. */
  readonly selectedBy?: string | undefined;
}

/**
 * The deliveries of the handlers that select a message.
 *
 * @param stored id of its row
 */
export function draftsFor(handlers: readonly Handler[], message: CheckedMessage, stored: string): DeliveryDraft[] {
  const { id, unreadField } = message;
  return handlers.flatMap((handler) => {
    const sources = handler.sources.filter(({ messages }) => messages!.sender === message.source);
    const selected = select(
      sources.map(({ messages }) => messages!),
      message,
    );
    if (!selected) return [];
    const source = sources.find(({ messages }) => messages === selected.selection)!;
    const kind = shownKind(selected.kind);
    const reference: Reference = {
      stored,
      id,
      kind,
      ...(kind !== selected.kind && { selectedBy: selected.selection.kind }),
    };
    // It gets no ordering key, because a message that may be for another handler must not block this one.
    if (selected.isUncertain) return [handlerDraft(handler, source, { ...reference, unreadField }, {})];
    // A body that a function can't read is stored anyway. Its delivery fails where operators see it.
    const { error, ...placement } = placementOf(handler, () => parse(source.messages!, message.body));
    // A scheduled delivery would block the key of a broker's message.
    const hasOwnOrder = handler.orderingKey ?? handler.latestOnly ?? handler.notBefore ?? handler.delay;
    const key = hasOwnOrder ? placement.key : message.orderingKey;
    return [
      handlerDraft(handler, source, error ? { ...reference, isUnkeyed: true } : reference, { ...placement, key }),
    ];
  });
}

/** What the handler's functions return. `error` names the first one that throws or returns something invalid. */
function placementOf(
  handler: Handler,
  parsed: () => Parsed | undefined,
): Placement & { readonly error: string | undefined } {
  let error: string | undefined;
  let once: Parsed | undefined;
  // It throws for a body that can't be parsed, which counts as an error of the function that asks.
  const payload = (): unknown => (once ??= parsed())!.payload;
  const ask = <T>(kind: string, read: (handler: Handler, payload: () => unknown) => T): T | undefined => {
    try {
      return read(handler, payload);
    } catch {
      error ??= kind;
      return undefined;
    }
  };
  const key = ask('invalid_latest_only', askFor.latestOnly) ?? ask('invalid_ordering_key', askFor.orderingKey);
  return {
    key,
    tenant: ask('invalid_tenant', askFor.tenant),
    priority: ask('invalid_priority', askFor.priority),
    notBefore: ask('invalid_not_before', askFor.notBefore),
    error,
  };
}

function selectAgain(
  selections: readonly InboxSelection[],
  { kind, unreadField, selectedBy }: Reference,
  body: Buffer,
): Selected | undefined {
  if (unreadField) return select(selections, { kind, kinds: [], unreadField, body });
  const named = selectedBy === undefined ? undefined : selections.find((each) => each.kind === selectedBy);
  const matching = (one: string | undefined): InboxSelection | undefined =>
    selections.find((each) => selects(each, one));
  // GitHub's kinds are also selected without their action. No kind matches if the handler has changed since.
  return { selection: named ?? matching(kind) ?? matching(kind?.split('.')[0]) ?? selections[0]!, kind };
}

/** Reads the message of a handler's delivery. */
export async function openStored(
  seam: QueueSeam,
  keyring: WebhookKeyring,
  delivery: Delivery,
  selections: readonly InboxSelection[],
  handler: Handler,
): Promise<OpenedMessage | Outcome> {
  const { stored, id, isUnkeyed } = delivery.payload as Reference;
  const [row] = await seam.queryForSend<SealedRow>('webhooks_inbox_message', bodySql(seam.schema), [stored]);
  if (!row) return failed('message_missing');
  try {
    const open = (place: typeof inboxPlace, sealed: string): Buffer =>
      keyring.openBytes(place(selections[0]!.sender, stored), Buffer.from(sealed, 'base64'));
    const body = open(inboxPlace, row.body);
    const selected = selectAgain(selections, delivery.payload as Reference, body);
    if (!selected) return skipped('other_kind');
    const parsed = !selected.isUncertain && parse(selected.selection, body);
    if (!parsed) return failed('invalid_body');
    // Asked again, so that a retry runs once the function is corrected.
    const invalid = isUnkeyed && placementOf(handler, () => parsed).error;
    if (invalid) return failed(invalid);
    const headers = row.headers && (JSON.parse(open(headersPlace, row.headers).toString()) as Record<string, string>);
    return { ...parsed, message: { id, kind: shownKind(selected.kind), ...(headers && { headers }) } };
  } catch (error) {
    if (!(error instanceof SealBrokenError)) throw error;
    // The right key may come back, or another process may have it.
    return retry(error.reason);
  }
}

/** The body of a handler's delivery, for operators. Null if clean-up has deleted it, or it can't be decrypted. */
export async function storedBody(
  seam: QueueSeam,
  keyring: WebhookKeyring,
  { payload }: Delivery,
): Promise<Buffer | null> {
  const { stored } = payload as Reference;
  const [row] = await seam.database.rows<SealedRow>(bodySql(seam.schema), [stored]);
  try {
    return row ? keyring.openBytes(inboxPlace(row.source, stored), Buffer.from(row.body, 'base64')) : null;
  } catch (error) {
    if (error instanceof SealBrokenError) return null;
    throw error;
  }
}
