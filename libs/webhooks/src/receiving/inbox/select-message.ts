// A message whose kind can't be read is stored, not refused. Its sender would repeat the same bytes until it gives up,
// and a consumer would get them again forever.
import type { InboxSelection } from '../../../../handlers/src';
import { propertyOf } from '../../../../queue/src';
import type { CheckedMessage } from './inbox-message';
import { matchesKind, mayBeginWith } from './kind-pattern';

/** The bytes of a message, and how the default parser reads them. */
type MessageBody = Pick<CheckedMessage, 'body' | 'format'>;

/** A successfully parsed message body. The wrapper tells a payload of `undefined` from a failure to parse. */
export interface ParsedBody {
  readonly payload: unknown;
}

/** The `received(…)` selection of a handler that matches an inbox message, and the message's kind. */
export interface SelectionMatch {
  readonly selection: InboxSelection;
  readonly kind: string | undefined;
  /** The kind can't be read, so the handler may or may not want the message. */
  readonly isUncertain?: true;
}

/**
 * Returns the first of a handler's selections that matches a message. If the kind is in a body that is not JSON, each
 * selection's parser is used to read it.
 */
export function findSelection(
  selections: readonly InboxSelection[],
  message: MessageBody & Pick<CheckedMessage, 'kind' | 'kinds' | 'routingKey' | 'queue' | 'unreadField'>,
): SelectionMatch | undefined {
  const { kind, kinds, unreadField } = message;
  const certain = selections.find((selection) =>
    [kind, ...kinds].some((candidateKind) => selectsKind(selection, candidateKind)),
  );
  if (certain) return { selection: certain, kind };
  if (!unreadField) return findByRoute(selections, message);
  let uncertain: SelectionMatch | undefined;
  for (const selection of selections) {
    const pattern = selection.kind;
    if (kind !== undefined && pattern !== undefined && !mayBeginWith(pattern, kind)) continue;
    const field = propertyOf(tryParseBody(selection, message)?.payload, unreadField);
    if (typeof field !== 'string') {
      uncertain ??= { selection, kind, isUncertain: true };
      continue;
    }
    const fullKind = kind === undefined ? field : `${kind}.${field}`;
    if (selectsKind(selection, fullKind)) return { selection, kind: fullKind };
  }
  return uncertain;
}

/**
 * Finds a selection by the route of a broker's message. A queue's name matches no wildcard, because `orders.#` would
 * otherwise select every message of the queue `orders`.
 */
function findByRoute(
  selections: readonly InboxSelection[],
  { routingKey, queue }: Pick<CheckedMessage, 'routingKey' | 'queue'>,
): SelectionMatch | undefined {
  const selection = selections.find((candidate) =>
    routingKey ? selectsKind(candidate, routingKey) : candidate.kind === queue,
  );
  return selection && { selection, kind: routingKey || queue };
}

/** Whether a `received(…)` selection matches a message's kind. A selection without a kind matches every message. */
export const selectsKind = (selection: InboxSelection, kind: string | undefined): boolean =>
  selection.kind === undefined || matchesKind(selection.kind, kind);

/**
 * Parses a body with a selection's parser, or returns undefined if that throws. The error is dropped, because the
 * errors of parsers quote the body.
 */
export function tryParseBody(selection: InboxSelection, { body, format }: MessageBody): ParsedBody | undefined {
  try {
    return { payload: selection.parse(body, format) };
  } catch {
    return undefined;
  }
}
