// Events are inserted by one of three database functions. This file builds the statement that calls one, and what the
// same statement does to save round trips:
//
//   [WITH …] SELECT record_story(record_one($token, …), …) AS answer [FROM …]
//
// The INSERTs are in `migrations/functions`, at the repository's root: `record_one.sql`, `record_many.sql` and
// `record_leased.sql`.
import { takeOrdinalsSql } from '../../channels/order/ordinals.sql';
import {
  answerStatement,
  enteringCall,
  type GuardedStatement,
  isOpen,
} from '../../database/connections/guarded-statement';
import { numberParameters, orderValues, placeholders } from '../../database/connections/named-sql';
import { recordLeasedParameters } from '../lease/lease.sql';
import { type StoryCall, storyParameters, storySql } from '../story/story.sql';
import {
  deliveriesToJson,
  deliveryColumns,
  type DeliveryRow,
  eventsToJson,
  isoTimestamp,
  type NewEvent,
  type SqlText,
} from './columns';
import { hasOne } from './has-one';
import { rowsPerSlice, toJsonInSlices } from './slices';

/** The database functions that insert events with their deliveries, and the names of their arguments after the token. */
const insertParameters = {
  /** One event with one delivery, which is what most calls record. PostgreSQL needs a quarter more work for a list. */
  record_one: [
    'eventId',
    'type',
    'eventPayload',
    'actor',
    'id',
    'channel',
    'destination',
    'recipient',
    'payload',
    'lane',
    'tenant',
    'orderingKey',
    'ordinal',
    'traceparent',
    'deadline',
    'notBefore',
  ],
  /** Any number of events and deliveries. */
  record_many: ['events', 'deliveries'],
  /** One event whose deliveries are leased to this process. */
  record_leased: recordLeasedParameters,
} as const;

/** A call of a database function that inserts events and their deliveries. */
export interface InsertCall {
  readonly of: keyof typeof insertParameters;
  /** The values of the function's {@link insertParameters}. */
  readonly values: readonly SqlText[];
  /** The call that stores the events' searchable names and cause, if they have any. */
  readonly story: StoryCall | undefined;
  /** The argument of `note_recording`, if the statement must say which application records these events. */
  readonly note?: string | undefined;
}

/** Makes a call store a note too, if there is one. */
export const withNote = (call: InsertCall, note: string | undefined): InsertCall => (note ? { ...call, note } : call);

/** Chooses the cheapest function that inserts these events and deliveries, and builds its arguments. */
export function insertCall(
  events: readonly NewEvent[],
  deliveries: readonly DeliveryRow[],
  story: StoryCall | undefined,
): InsertCall {
  const isOne = hasOne(events) && hasOne(deliveries) && hasOne(events[0].deliveryIds);
  return isOne ? recordOneCall(events[0], deliveries[0], story) : recordManyCall(events, deliveries, story);
}

/** Like {@link insertCall}, but returns a promise if the rows are too many to serialize without a break. */
export function slicedInsertCall(
  events: readonly NewEvent[],
  deliveries: readonly DeliveryRow[],
  story: StoryCall | undefined,
): InsertCall | Promise<InsertCall> {
  if (events.length + deliveries.length <= rowsPerSlice) return insertCall(events, deliveries, story);
  const lists = [
    toJsonInSlices(events, eventsToJson),
    toJsonInSlices(deliveries, (slice) => deliveriesToJson(deliveryColumns, slice)),
  ];
  return Promise.all(lists).then((values) => ({ of: 'record_many', values, story }));
}

function recordOneCall(event: NewEvent, delivery: DeliveryRow, story: StoryCall | undefined): InsertCall {
  const { id, draft, ordinal, traceparent } = delivery;
  const values = orderValues(insertParameters.record_one, {
    eventId: event.id,
    type: event.type,
    eventPayload: event.payload,
    actor: event.actor,
    id,
    channel: draft.channel,
    destination: draft.destination,
    recipient: draft.recipient,
    payload: draft.payload,
    lane: draft.lane,
    tenant: draft.tenant,
    orderingKey: draft.orderingKey,
    ordinal,
    traceparent,
    deadline: isoTimestamp(draft.deadline),
    notBefore: isoTimestamp(draft.notBefore),
  });
  return { of: 'record_one', values, story };
}

/** Builds the call of `record_many`. */
export function recordManyCall(
  events: readonly NewEvent[],
  deliveries: readonly DeliveryRow[],
  story: StoryCall | undefined,
): InsertCall {
  return { of: 'record_many', values: [eventsToJson(events), deliveriesToJson(deliveryColumns, deliveries)], story };
}

/** Lists the values of a call's statement that follow the token, and precede those of its {@link ExtraWork}. */
export function insertValues({ values, story, note }: InsertCall): readonly SqlText[] {
  const withStory = story ? [...values, ...story.values] : values;
  return note ? [...withStory, note] : withStory;
}

/** What an insert's statement does first, instead of a separate statement. */
export interface ExtraWork {
  /** Tells its statements apart from the others, in the cache. */
  readonly name: string;
  /** The names of its parameters, which are the statement's last. */
  readonly parameters: readonly string[];
  /** Builds the whole statement around the `SELECT` that calls the insert's function. */
  readonly sql: (schema: string, select: string) => string;
  /** SQL that replaces the arguments of the insert's function. */
  readonly argumentsSql?: string;
}

/**
 * Locks the ordering keys in `$keys` and takes their ordinals, for a call of `record_many`. The ordinals in
 * `$deliveries` are relative to the last one of their key.
 *
 * The function's argument reads `taken`, so the function starts only when all keys are locked. It then reads the clock,
 * so the times of a key rise with its ordinals. `record_one` would store the time at which the statement began.
 */
export const takingOrdinals: ExtraWork = {
  name: 'ordinals',
  parameters: ['keys'],
  sql: (schema, select) => `WITH ${takeOrdinalsSql(schema, '$keys', isOpen('$token'))}\n${select}`,
  argumentsSql: `$events, (
    SELECT jsonb_agg(n.given || jsonb_build_object('ordinal', (n.given->>'ordinal')::bigint + (
             SELECT last_ordinal
               FROM taken
              WHERE channel = n.given->>'channel' AND ordering_key = n.given->>'ordering_key')))::text
      FROM jsonb_array_elements($deliveries::text::jsonb) AS n (given))`,
};

/** Makes the insert's statement enter the caller's transaction too; see {@link enteringCall}. */
export const entering = { name: 'entering' } as const;

/** The statements that {@link insertStatement} has built, by all that their text depends on. */
const statements = new Map<string, GuardedStatement>();

/** Returns the statement for a call. Its values are the token, the {@link insertValues}, and those of `extra`. */
export function insertStatement(
  schema: string,
  call: InsertCall,
  extra?: ExtraWork | typeof entering,
): GuardedStatement {
  const key = `${call.of} ${call.story?.of} ${call.note !== undefined} ${extra?.name} ${schema}`;
  let statement = statements.get(key);
  if (!statement) {
    statement = buildStatement(schema, call, extra);
    statements.set(key, statement);
  }
  return statement;
}

function buildStatement(schema: string, call: InsertCall, extra?: ExtraWork | typeof entering): GuardedStatement {
  const { of, story, note } = call;
  const parameters = [...insertParameters[of], ...(story ? storyParameters[story.of] : []), ...(note ? ['note'] : [])];
  const callSql = (token: string, argumentsSql = placeholders(insertParameters[of])): string => {
    const insertSql = `${schema}.${of}(${token}, ${argumentsSql})`;
    const withStorySql = story ? storySql(schema, story.of, insertSql) : insertSql;
    return note ? `${schema}.note_recording(${withStorySql}, $note)` : withStorySql;
  };
  // The entering statement proves that the transaction is open, so the function gets no token to check.
  if (extra && !('sql' in extra)) return enteringCall(schema, callSql('NULL'), parameters);
  const select = `SELECT ${callSql('$token', extra?.argumentsSql)} AS answer`;
  const sql = extra ? extra.sql(schema, select) : select;
  return answerStatement(
    `deliveries_${of}`,
    numberParameters(['token', ...parameters, ...(extra?.parameters ?? [])], sql),
  );
}
