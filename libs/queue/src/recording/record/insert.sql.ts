import { answerStatement, guardedCall, GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { prepared } from '../../database/connections/host-connection';
import { NamedSql, numberParameters, orderValues } from '../../database/connections/named-sql';
import { isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { toArrayLiteral } from '../../core/delivery/row';
import { takeOrdinalsSql } from '../../channels/order/ordinals.sql';
import { callWithStory, enteringCallWithStory, type StoryCall, storyParameters, storySql } from '../story/story.sql';
import type { CheckedDraft, CheckedEvent } from './check-draft';

/** An event that is ready to be inserted, with the ids of its deliveries. */
export interface NewEvent extends CheckedEvent {
  readonly id: string;
  readonly deliveryIds: readonly string[];
}

/** A delivery, ready to be inserted. */
export interface DeliveryRow {
  readonly id: string;
  readonly eventId: string;
  readonly draft: CheckedDraft;
  /** The delivery's position within its ordering key, or null if it has no such key. */
  readonly ordinal: string | null;
  /** The W3C trace context of the span that recorded the delivery, or null without OpenTelemetry. */
  readonly traceparent: string | null;
}

/** The value of a statement's parameter. All values are sent as text, or as NULL. */
type SqlText = string | null;

/** A column that an insert writes. */
interface Column<Row> {
  readonly name: string;
  /** Returns a row's value for this column, as text. */
  readonly readValue: (row: Row) => SqlText;
  /** Builds the SQL expression that converts the text to the column's type. */
  readonly toSql: (value: string) => string;
}

/** Describes a column of an insert whose text value is cast to the SQL type `type`. */
const column = <Row>(name: string, type: string, readValue: Column<Row>['readValue']): Column<Row> => ({
  name,
  readValue,
  toSql: (value) => `${value}::${type}`,
});

/** The columns that the insert of an event writes. */
const eventColumns: readonly Column<NewEvent>[] = [
  column('id', 'uuid', ({ id }) => id),
  column('type', 'text', ({ type }) => type),
  column('payload', 'jsonb', ({ payload }) => payload),
  column('actor', 'text', ({ actor }) => actor),
  column('delivery_ids', 'uuid[]', ({ deliveryIds }) => toArrayLiteral(deliveryIds)),
];

/** Describes a timestamp column that gets the draft's `notBefore`, or the current time if that is later. */
const dueColumn = (name: string): Column<DeliveryRow> => ({
  name,
  readValue: ({ draft }) => isoTimestamp(draft.notBefore),
  toSql: (value) => `greatest(clock_timestamp(), ${value}::timestamptz)`,
});

/**
 * The columns of a new delivery. The functions `record_one` and `record_many`, and `insertOneSql`, list their values
 * too.
 */
const deliveryColumns: readonly Column<DeliveryRow>[] = [
  column('id', 'uuid', ({ id }) => id),
  column('event_id', 'uuid', ({ eventId }) => eventId),
  column('channel', 'text', ({ draft }) => draft.channel),
  column('destination', 'text', ({ draft }) => draft.destination),
  column('recipient', 'jsonb', ({ draft }) => draft.recipient),
  column('payload', 'jsonb', ({ draft }) => draft.payload),
  column('lane', 'text', ({ draft }) => draft.lane),
  column('tenant', 'text', ({ draft }) => draft.tenant),
  column('ordering_key', 'text', ({ draft }) => draft.orderingKey),
  column('ordinal', 'bigint', ({ ordinal }) => ordinal),
  column('traceparent', 'text', ({ traceparent }) => traceparent),
  column('deadline', 'timestamptz', ({ draft }) => isoTimestamp(draft.deadline)),
  dueColumn('due_at'),
  dueColumn('waiting_since'),
];

/** The columns of a new delivery that has a dedupe key. */
const dedupedColumns: typeof deliveryColumns = [
  ...deliveryColumns,
  column('dedupe_key', 'text', ({ draft }) => draft.dedupeKey),
  column('dedupe_digest', 'text', ({ draft }) => draft.dedupeDigest),
];

const isoTimestamp = (time: Date | null): SqlText => time && time.toISOString();

/**
 * Builds an `ANY (…)` over the UUIDs in a parameter. Without the subquery, a scan of a small table would parse the list
 * again for each row.
 */
export const anyId = (parameter: string): string => `ANY (ARRAY (SELECT unnest(${parameter}::text::uuid[])))`;

/** The length from which deliveries share a payload in a list. To repeat a shorter one is cheaper than to look it up. */
const minSharedPayloadLength = 512;

/**
 * Builds the FROM item `n`, which reads the rows that {@link deliveriesToJson} has put into a parameter. The function
 * `record_many` reads them in the same way.
 */
function recordsetSql(columns: readonly Column<DeliveryRow>[], parameter: string): string {
  const list = `json_to_recordset(${parameter}::text::json)`;
  const names = columns.map(({ name }) => name);
  const payloadsById = `SELECT jsonb_object_agg(s.id, s.payload) FROM ${list} AS s (id text, payload text)
                         WHERE s.payload IS NOT NULL`;
  return `(
    SELECT ${names.filter((name) => name !== 'payload').join(', ')},
           coalesce(payload, (${payloadsById}) ->> payload_of) AS payload
      FROM ${list} AS given (${names.map((name) => `${name} text`).join(', ')}, payload_of text)) n`;
}

/**
 * Returns the values of a row by their columns, without those that are null. JSON values stay text, because
 * `json_to_recordset` would turn a JSON null into an SQL NULL.
 */
function fieldsOf<Row>(columns: readonly Column<Row>[], row: Row): Record<string, string | undefined> {
  const fields: Record<string, string | undefined> = {};
  for (const { name, readValue } of columns) fields[name] = readValue(row) ?? undefined;
  return fields;
}

/** Serializes events into one JSON parameter. An array for each column would take this process five times as long. */
const eventsToJson = (events: readonly NewEvent[]): string =>
  JSON.stringify(events.map((event) => fieldsOf(eventColumns, event)));

/**
 * Serializes deliveries like {@link eventsToJson}. Of consecutive rows with the same long payload, only the first has
 * it, and the others have that row's id as `payload_of`.
 */
function deliveriesToJson(columns: readonly Column<DeliveryRow>[], rows: readonly DeliveryRow[]): string {
  let owner: DeliveryRow | undefined;
  const list = rows.map((row) => {
    const { payload } = row.draft;
    const fields = fieldsOf(columns, row);
    if (payload.length >= minSharedPayloadLength && payload === owner?.draft.payload) {
      return Object.assign(fields, { payload: undefined, payload_of: owner.id });
    }
    owner = row;
    return fields;
  });
  return JSON.stringify(list);
}

/** The arguments of `record_one` after the call's token. They are the parameters of {@link insertOneSql} too. */
export const recordOneParameters = [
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
] as const;

/** The arguments of `record_one`, with the call's token. */
const insertOneParameters = ['token', ...recordOneParameters] as const;

/** The arguments of `record_many` after the call's token. */
export const recordManyParameters = ['events', 'deliveries'] as const;

/** Writes one event with its only delivery, which is what most transactions record. It is faster than a list. */
export const insertOne = (schema: string): GuardedStatement =>
  Object.assign(guardedCall(schema, 'record_one', recordOneParameters), {
    cheaper: prepared('deliveries_insert_one', numberParameters(recordOneParameters, insertOneSql(schema))),
  });

/** A pair of insert statements: one for a single event with a single delivery, and one for lists. */
export interface Inserts {
  readonly one: GuardedStatement;
  readonly many: GuardedStatement;
}

/**
 * Builds the inserts that also enter the caller's transaction. They store the events' story (searchable names and
 * cause) too, if there is one.
 */
export function enteringInserts(schema: string, storyFunction?: StoryCall['of']): Inserts {
  return {
    one: enteringCallWithStory(schema, 'record_one', recordOneParameters, storyFunction),
    many: enteringCallWithStory(schema, 'record_many', recordManyParameters, storyFunction),
  };
}

/** Builds the inserts that write events and their story (searchable names and cause), through a {@link StoryCall}. */
export function insertsWithStory(schema: string, storyFunction: StoryCall['of']): Inserts {
  const one = callWithStory(schema, 'record_one', recordOneParameters, storyFunction);
  const many = callWithStory(schema, 'record_many', recordManyParameters, storyFunction);
  // `record_story` looks for the events, and can't see what another part of the same statement inserts.
  if (storyFunction === 'record_story') return { one, many };
  const sql = `${insertOneSql(schema)} RETURNING ${storySql(schema, storyFunction, `''`)}`;
  const text = numberParameters([...recordOneParameters, ...storyParameters[storyFunction]], sql);
  return { one: Object.assign(one, { cheaper: prepared('deliveries_insert_subject', text) }), many };
}

/**
 * Inserts one event and its delivery like the function `record_one`, but without checking the transaction's token. That
 * saves PostgreSQL about 8 % of the CPU time of a small transaction.
 *
 * @param otherParts further common table expressions, each followed by a comma
 */
export const insertOneSql = (schema: string, otherParts = ''): string => `
WITH ${otherParts}event AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_ids, occurred_at)
  VALUES ($eventId::uuid, $type, $eventPayload, $actor, ARRAY[$id::uuid], statement_timestamp())
)
INSERT INTO ${schema}.deliveries (${deliveryColumns.map(({ name }) => name).join(', ')}, created_at)
VALUES ($id::uuid, $eventId::uuid, $channel, $destination, $recipient, $payload, $lane, $tenant, $orderingKey,
        $ordinal, $traceparent, $deadline,
        greatest(statement_timestamp(), $notBefore::timestamptz),
        greatest(statement_timestamp(), $notBefore::timestamptz),
        statement_timestamp())`;

/** Builds the parameters of {@link insertOne}. */
export const insertOneValues = (
  token: SqlText,
  event: NewEvent,
  { id, draft, ordinal, traceparent }: DeliveryRow,
): SqlText[] =>
  orderValues(insertOneParameters, {
    token,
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

/** Writes events and their deliveries. */
export const insertMany = (schema: string): GuardedStatement =>
  guardedCall(schema, 'record_many', recordManyParameters);

/** Builds the parameters of {@link insertMany}. */
export const insertManyValues = (
  token: SqlText,
  newEvents: readonly NewEvent[],
  rows: readonly DeliveryRow[],
): SqlText[] => [token, eventsToJson(newEvents), deliveriesToJson(deliveryColumns, rows)];

/**
 * The SQL expression for the last ordinal that was reserved for the ordering key of row `n`. It looks into a JSON
 * object, because a join with the keys could be planned as a nested loop. Names of channels have no spaces.
 */
const lastOrdinalSql = `((SELECT ordinals FROM latest) ->> (n.channel || ' ' || n.ordering_key))::bigint`;

/**
 * Takes ordinals and inserts the deliveries that a batch has deferred. If one of their events was rolled back, it locks
 * and writes nothing, and returns no row. All keys are locked before the first delivery is inserted.
 *
 * `$eventIds` has each event once. The ordinals in `$deliveries` are relative to the last one of their key.
 */
const insertOrderedSql = new NamedSql(['token', 'keys', 'eventIds', 'deliveries'], (schema) => {
  const allExist = `(SELECT count(id) = cardinality($eventIds::text::uuid[]) FROM ${schema}.events
                     WHERE id = ${anyId('$eventIds')})`;
  const values = deliveryColumns.map(
    ({ name, toSql }) => toSql(`n.${name}`) + (name === 'ordinal' ? ` + ${lastOrdinalSql}` : ''),
  );
  return `${takeOrdinalsSql(schema, '$keys', `${isOpen('$token')} AND ${allExist}`)}, latest AS MATERIALIZED (
  SELECT jsonb_object_agg(channel || ' ' || ordering_key, last_ordinal) AS ordinals
    FROM taken
  HAVING count(*) > 0
), inserted AS (
  INSERT INTO ${schema}.deliveries (${deliveryColumns.map(({ name }) => name).join(', ')}, created_at)
  SELECT ${values.join(', ')}, clock_timestamp()
    FROM ${recordsetSql(deliveryColumns, '$deliveries')}
   WHERE EXISTS (SELECT FROM latest)
)`;
});

/** Builds the statement that runs {@link insertOrderedSql} in the caller's transaction. */
export const insertOrdered = (schema: string): GuardedStatement =>
  new GuardedStatement(insertOrderedSql.text(schema), { rows: 'SELECT true AS is_inserted FROM latest' });

/** Builds the parameters of {@link insertOrdered}. */
export const insertOrderedValues = (
  token: SqlText,
  keys: string,
  eventIds: readonly string[],
  rows: readonly DeliveryRow[],
): unknown[] =>
  insertOrderedSql.values({
    token,
    keys,
    eventIds: toArrayLiteral(eventIds),
    deliveries: deliveriesToJson(deliveryColumns, rows),
  });

/**
 * Builds the statement that takes ordinals, and then writes events and their deliveries. Its values are those of
 * {@link insertMany}, then the keys, then those of the story. The ordinals in `$deliveries` are relative to the last
 * one of their key.
 *
 * The argument of `record_many` reads `taken`, so the function starts only when all keys are locked. It then reads the
 * clock, so the times of a key rise with its ordinals. `record_one` would store the time at which the statement began.
 */
export function insertWithOrdinals(schema: string, storyFunction?: StoryCall['of']): GuardedStatement {
  const deliveries = `(
    SELECT jsonb_agg(n.given || jsonb_build_object('ordinal', (n.given->>'ordinal')::bigint + (
             SELECT last_ordinal
               FROM taken
              WHERE channel = n.given->>'channel' AND ordering_key = n.given->>'ordering_key')))::text
      FROM jsonb_array_elements($deliveries::text::jsonb) AS n (given))`;
  const call = `${schema}.record_many($token, $events, ${deliveries})`;
  const sql = `WITH ${takeOrdinalsSql(schema, '$keys', isOpen('$token'))}
SELECT ${storyFunction ? storySql(schema, storyFunction, call) : call} AS answer`;
  const storyNames = storyFunction ? storyParameters[storyFunction] : [];
  const text = numberParameters(['token', ...recordManyParameters, 'keys', ...storyNames], sql);
  return answerStatement('deliveries_record_ordered', text);
}

/**
 * Inserts deliveries whose dedupe key is not used by a retained delivery of their channel. Waits for an open
 * transaction that inserted the same key, and inserts if that one rolls back. Rows are inserted in key order, so that
 * two calls with the same keys can't deadlock.
 */
export const insertDeduped = (schema: string): GuardedStatement =>
  new GuardedStatement(`inserted AS (${insertDedupedSql(schema, '$2', isOpen())})`, {
    rows: 'SELECT id FROM inserted',
  });

/**
 * The INSERT of {@link insertDeduped}, for the rows in a parameter. Among rows with one key, the lowest id wins.
 *
 * The trigger `fan_out` moves a subscribed handler's delivery to the incoming channel, where its dedupe key is free
 * until it is prepared. Only a delivery with an ordering key needs that, to keep its place. The trigger moves no row
 * that was created before the transaction began, so the others are dated just before that.
 */
export const insertDedupedSql = (schema: string, parameter: string, condition: string): string => `
  INSERT INTO ${schema}.deliveries (${dedupedColumns.map(({ name }) => name).join(', ')}, created_at)
  SELECT ${dedupedColumns.map(({ name, toSql }) => toSql(`n.${name}`)).join(', ')},
         CASE WHEN ${isHandlerChannelSql('n.channel')} AND n.ordering_key IS NULL THEN now() - interval '1 us'
              ELSE clock_timestamp() END
    FROM ${recordsetSql(dedupedColumns, parameter)}
   WHERE ${condition}
   ORDER BY n.channel, n.dedupe_key, n.id::uuid
  ON CONFLICT (channel, dedupe_key) WHERE dedupe_key IS NOT NULL DO NOTHING
  RETURNING id`;

/** Builds the parameters of {@link insertDeduped} and {@link dedupeHolders}. */
export const dedupedValues = (token: SqlText, rows: readonly DeliveryRow[]): SqlText[] => [
  token,
  deliveriesToJson(dedupedColumns, rows),
];

/**
 * Finds the deliveries that use the dedupe keys, and whether they are the same: same destination, same recipient, and
 * same payload, or same digest if either delivery has one. A key without a row in the result is free again.
 *
 * `OFFSET 0` looks up each key by itself. If the statistics know no dedupe keys, a join reads all of them.
 */
export const dedupeHolders = (schema: string): GuardedStatement =>
  new GuardedStatement(
    `holder AS (
  SELECT n.id AS draft_id, d.id,
         d.destination = n.destination AND d.recipient IS NOT DISTINCT FROM n.recipient::jsonb AND
         CASE WHEN n.dedupe_digest IS NOT NULL OR d.dedupe_digest IS NOT NULL
              THEN n.dedupe_digest IS NOT DISTINCT FROM d.dedupe_digest
              ELSE d.payload = n.payload::jsonb END AS same
    FROM ${recordsetSql(dedupedColumns, '$2')}
   CROSS JOIN LATERAL (
      SELECT d.id, d.destination, d.recipient, d.payload, d.dedupe_digest
        FROM ${schema}.deliveries d
       WHERE d.channel = n.channel
         AND d.dedupe_key = n.dedupe_key
      OFFSET 0) d
   WHERE ${isOpen()}
)`,
    { rows: 'SELECT draft_id, id, same FROM holder' },
  );

/**
 * Deletes the deliveries that a call inserted before it failed. $2 is the list of their ids.
 *
 * It doesn't use ROLLBACK TO SAVEPOINT, because the caller may run other statements of the transaction at the same time
 * (`Promise.all`). Those that arrived after the savepoint would be undone too, although their promises resolved.
 */
export const deleteDeliveries = (schema: string): GuardedStatement =>
  new GuardedStatement(`deleted AS (DELETE FROM ${schema}.deliveries WHERE id = ${anyId('$2')} AND ${isOpen()})`);

/**
 * Finds which of the events in $2 still exist in this transaction. Rolling back a savepoint removes those that were
 * recorded in it.
 */
export const survivingEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(`surviving AS (SELECT id FROM ${schema}.events WHERE id = ${anyId('$2')} AND ${isOpen()})`, {
    rows: 'SELECT id FROM surviving',
  });
