import { NIL } from 'uuid';
import { answering, type GuardedStatement } from '../database/guarded-statement';
import { arrayOf } from '../delivery/row';
import type { Cause } from './cause';
import { type NameKind, nameKinds, type Names, storedName } from './names';

/** As `delivery_id` in `delivery_subjects`: all deliveries of the event. */
export const wholeEvent = NIL;

type Text = string | null;

interface NameRow {
  readonly event_id: string;
  readonly delivery_id: string;
  readonly kind: NameKind;
  readonly name: string;
}

/** The functions that store names and causes, with the number of their arguments after the first. */
const arities = { record_subject: 4, record_story: 4 } as const;

/**
 * The call that stores the names and the cause of new events. It wraps the call that writes them, so it takes no round
 * trip.
 */
export interface StoryCall {
  readonly of: keyof typeof arities;
  readonly values: readonly Text[];
}

interface NamedEvent {
  readonly id: string;
  readonly subject?: string | undefined;
}

interface NamedDelivery {
  readonly id: string;
  readonly eventId: string;
  readonly names: Names;
}

/** Undefined if there is nothing to store. */
export function storyCall(
  events: readonly NamedEvent[],
  deliveries: readonly NamedDelivery[],
  cause: Cause | undefined,
): StoryCall | undefined {
  const rows = nameRows(events, deliveries);
  if (!cause && rows.length === 0) return undefined;
  if (!cause && rows.length === 1) {
    const { event_id, delivery_id, kind, name } = rows[0]!;
    return { of: 'record_subject', values: [event_id, delivery_id, kind, name] };
  }
  const names = rows.length > 0 ? JSON.stringify(rows) : null;
  const ids = arrayOf(events.map(({ id }) => id));
  return { of: 'record_story', values: [names, ids, cause?.eventId ?? null, cause?.id ?? null] };
}

/** Leaves out a name by which the delivery is found anyway, such as an ordering key that is also the subject. */
function nameRows(events: readonly NamedEvent[], deliveries: readonly NamedDelivery[]): NameRow[] {
  const subjects = new Map<string, string>();
  const rows: NameRow[] = [];
  for (const { id, subject } of events) {
    if (subject === undefined) continue;
    subjects.set(id, subject);
    rows.push({ event_id: id, delivery_id: wholeEvent, kind: 'subject', name: storedName(subject) });
  }
  for (const { id, eventId, names } of deliveries) {
    const known = [subjects.get(eventId)];
    for (const kind of nameKinds) {
      const name = names[kind];
      if (!name || known.includes(name)) continue;
      known.push(name);
      rows.push({ event_id: eventId, delivery_id: id, kind, name: storedName(name) });
    }
  }
  return rows;
}

const parameters = (count: number, after: number): string =>
  Array.from({ length: count }, (_, index) => `$${after + index + 1}`).join(', ');

/**
 * SQL for a {@link StoryCall}.
 *
 * @param answer SQL for the text that it returns
 * @param after number of parameters before its values
 */
export const storySql = (schema: string, of: StoryCall['of'], answer: string, after: number): string =>
  `${schema}.${of}(${answer}, ${parameters(arities[of], after)})`;

/** A `guardedCall` inside a {@link StoryCall}, whose values follow its own. */
export const callWithStory = (schema: string, name: string, count: number, of: StoryCall['of']): GuardedStatement =>
  answering(
    `deliveries_${name}_${of.slice('record_'.length)}`,
    `SELECT ${storySql(schema, of, `${schema}.${name}(${parameters(count, 0)})`, count)} AS answer`,
  );
