import type { InboxSelection } from '../../../handlers/src';
import { propertyOf } from '../../../queue/src';
import type { CheckedMessage } from './inbox-message';
import { matchesKind, mayBeginWith } from './kind-pattern';

export interface Parsed {
  readonly payload: unknown;
}

export interface Selected {
  readonly selection: InboxSelection;
  readonly kind: string | undefined;
  /** The kind can't be read, so the handler may or may not want the message. */
  readonly isUncertain?: true;
}

/**
 * The first of a handler's selections that wants a message. If its kind is in a body that is not JSON, their parsers
 * get to read it.
 */
export function select(
  selections: readonly InboxSelection[],
  { kind, kinds, unreadField, body }: Pick<CheckedMessage, 'kind' | 'kinds' | 'unreadField' | 'body'>,
): Selected | undefined {
  const certain = selections.find((each) => [kind, ...kinds].some((one) => selects(each, one)));
  if (certain || !unreadField) return certain && { selection: certain, kind };
  let uncertain: Selected | undefined;
  for (const selection of selections.filter((each) => kind === undefined || mayBeginWith(each.kind!, kind))) {
    const field = propertyOf(parse(selection, body)?.payload, unreadField);
    const read = typeof field === 'string' ? [kind ?? [], field].flat().join('.') : undefined;
    if (read === undefined) uncertain ??= { selection, kind, isUncertain: true };
    else if (selects(selection, read)) return { selection, kind: read };
  }
  return uncertain;
}

export const selects = (selection: InboxSelection, kind: string | undefined): boolean =>
  selection.kind === undefined || matchesKind(selection.kind, kind);

/** The error is dropped, because those of parsers quote the body. */
export function parse(selection: InboxSelection, body: Buffer): Parsed | undefined {
  try {
    return { payload: selection.parse(body) };
  } catch {
    return undefined;
  }
}
