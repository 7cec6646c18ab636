import { NIL } from 'uuid';
import { answerStatement, type GuardedStatement } from '../../database/connections/guarded-statement';
import { numberParameters, orderValues, placeholders } from '../../database/connections/named-sql';
import { toArrayLiteral } from '../../core/delivery/row';
import type { Cause } from './cause';
import { maxSubjects, type NameKind, nameKinds, type Names, storedName } from './names';

/** The `delivery_id` in `delivery_subjects` for a name that applies to all deliveries of the event. */
export const wholeEvent = NIL;

/**
 * Returns the `delivery_id` of an event's subject: {@link wholeEvent} for the first, and the following UUIDs for the
 * others. The primary key allows one name of each kind, and version 2.0.0 expects at most one row with `wholeEvent`.
 * The function `drop_unused_subjects` knows these ids too.
 */
const subjectSlot = (index: number): string => `${NIL.slice(0, -1)}${index}`;

/** SQL condition: the row `alias` of `delivery_subjects` applies to all deliveries of its event. */
export const isOfWholeEventSql = (alias: string): string => `${alias}.delivery_id < '${subjectSlot(maxSubjects)}'`;

/** The value of an SQL parameter of type text, which may be null. */
type TextParameter = string | null;

/** A row of `delivery_subjects`: one name by which operators can find an event or a delivery. */
export interface NameRow {
  readonly event_id: string;
  readonly delivery_id: string;
  readonly kind: NameKind;
  readonly name: string;
}

/** The database functions that store names and causes, each with the names of its arguments after the first. */
export const storyParameters = {
  record_subject: ['namedEventId', 'namedDeliveryId', 'nameKind', 'name'],
  record_story: ['names', 'storyEventIds', 'causeEventId', 'causeDeliveryId'],
} as const;

/**
 * A call of the database function that stores the "story" of new events: their searchable names and their cause. It
 * wraps the call that writes the events, so it takes no extra round trip.
 */
export interface StoryCall {
  /** The name of the database function. */
  readonly of: keyof typeof storyParameters;
  /** The values of the function's {@link storyParameters}. They follow those of the call that it wraps. */
  readonly values: readonly TextParameter[];
}

/** A new event, with the subjects by which operators can search for it. */
interface NamedEvent {
  readonly id: string;
  readonly subject?: string | readonly string[] | undefined;
}

/** A new delivery, with the names by which operators can search for it. */
interface NamedDelivery {
  readonly id: string;
  readonly eventId: string;
  readonly names: Names;
}

/** Builds the call that stores the names and the cause of new events. Returns undefined if they have neither. */
export function storyCall(
  events: readonly NamedEvent[],
  deliveries: readonly NamedDelivery[],
  cause: Cause | undefined,
): StoryCall | undefined {
  const rows = nameRows(events, deliveries);
  if (!cause && rows.length <= 1) {
    const [onlyRow] = rows;
    if (!onlyRow) return undefined;
    const values = orderValues(storyParameters.record_subject, {
      namedEventId: onlyRow.event_id,
      namedDeliveryId: onlyRow.delivery_id,
      nameKind: onlyRow.kind,
      name: onlyRow.name,
    });
    return { of: 'record_subject', values };
  }
  return generalStoryCall(events, deliveries, cause, rows);
}

/** Builds the call of `record_story`, which takes any number of names, with or without a cause. */
export function generalStoryCall(
  events: readonly NamedEvent[],
  deliveries: readonly NamedDelivery[],
  cause: Cause | undefined,
  rows: readonly NameRow[] = nameRows(events, deliveries),
): StoryCall {
  const values = orderValues(storyParameters.record_story, {
    names: rows.length > 0 ? JSON.stringify(rows) : null,
    storyEventIds: toArrayLiteral(events.map(({ id }) => id)),
    causeEventId: cause?.eventId ?? null,
    causeDeliveryId: cause?.id ?? null,
  });
  return { of: 'record_story', values };
}

/**
 * Lists the rows of `delivery_subjects` for new events and deliveries. It leaves out a name by which the delivery is
 * found anyway, such as an ordering key that is also the first subject.
 */
function nameRows(events: readonly NamedEvent[], deliveries: readonly NamedDelivery[]): NameRow[] {
  const firstSubjects = new Map<string, string | undefined>();
  const rows: NameRow[] = [];
  for (const { id, subject } of events) {
    if (typeof subject === 'string') {
      firstSubjects.set(id, subject);
      rows.push({ event_id: id, delivery_id: wholeEvent, kind: 'subject', name: storedName(subject) });
    } else if (subject !== undefined) {
      firstSubjects.set(id, subject[0]);
      for (const [index, name] of subject.entries()) {
        rows.push({ event_id: id, delivery_id: subjectSlot(index), kind: 'subject', name: storedName(name) });
      }
    }
  }
  for (const { id, eventId, names } of deliveries) {
    const known = [firstSubjects.get(eventId)];
    for (const kind of nameKinds) {
      const name = names[kind];
      if (!name || known.includes(name)) continue;
      known.push(name);
      rows.push({ event_id: eventId, delivery_id: id, kind, name: storedName(name) });
    }
  }
  return rows;
}

/**
 * SQL for a {@link StoryCall}, which stores names and causes, and passes on the result of the call that it wraps. Its
 * parameters are the {@link storyParameters}.
 *
 * @param answer SQL for the text that it returns
 */
export const storySql = (schema: string, of: StoryCall['of'], answer: string): string =>
  `${schema}.${of}(${answer}, ${placeholders(storyParameters[of])})`;

/** Builds the statement that runs a {@link StoryCall} for deliveries that already exist. */
export const storyAloneSql = (schema: string, of: StoryCall['of']): string =>
  numberParameters(storyParameters[of], `SELECT ${storySql(schema, of, `''`)}`);

/**
 * Builds the statement for a `guardedCall` that is wrapped in a {@link StoryCall}.
 *
 * @param parameters the names of the function's arguments after the token
 */
export function callWithStory(
  schema: string,
  name: string,
  parameters: readonly string[],
  of: StoryCall['of'],
): GuardedStatement {
  const call = `${schema}.${name}($token, ${placeholders(parameters)})`;
  const sql = `SELECT ${storySql(schema, of, call)} AS answer`;
  return answerStatement(
    `deliveries_${name}_${of.slice('record_'.length)}`,
    numberParameters(['token', ...parameters, ...storyParameters[of]], sql),
  );
}
