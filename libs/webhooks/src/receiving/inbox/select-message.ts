import type { InboxSelection } from '../../../../handlers/src';
import { propertyOf } from '../../../../queue/src';
import type { CheckedMessage } from './inbox-message';
import { matchesKind, mayBeginWith } from './kind-pattern';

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
  { kind, kinds, unreadField, body }: Pick<CheckedMessage, 'kind' | 'kinds' | 'unreadField' | 'body'>,
): SelectionMatch | undefined {
  const certain = selections.find((selection) =>
    [kind, ...kinds].some((candidateKind) => selectsKind(selection, candidateKind)),
  );
  if (certain || !unreadField) return certain && { selection: certain, kind };
  let uncertain: SelectionMatch | undefined;
  for (const selection of selections) {
    const pattern = selection.kind;
    if (kind !== undefined && pattern !== undefined && !mayBeginWith(pattern, kind)) continue;
    const field = propertyOf(tryParseBody(selection, body)?.payload, unreadField);
    if (typeof field !== 'string') {
      uncertain ??= { selection, kind, isUncertain: true };
      continue;
    }
    const fullKind = kind === undefined ? field : `${kind}.${field}`;
    if (selectsKind(selection, fullKind)) return { selection, kind: fullKind };
  }
  return uncertain;
}

/** Whether a `received(…)` selection matches a message's kind. A selection without a kind matches every message. */
export const selectsKind = (selection: InboxSelection, kind: string | undefined): boolean =>
  selection.kind === undefined || matchesKind(selection.kind, kind);

/**
 * Parses a body with a selection's parser, or returns undefined if that throws. The error is dropped, because the
 * errors of parsers quote the body.
 */
export function tryParseBody(selection: InboxSelection, body: Buffer): ParsedBody | undefined {
  try {
    return { payload: selection.parse(body) };
  } catch {
    return undefined;
  }
}
