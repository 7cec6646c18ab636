// The columns that recording writes, and how lists of rows reach PostgreSQL: as one JSON parameter.
import { toArrayLiteral } from '../../core/delivery/row';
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
export type SqlText = string | null;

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

/** The columns of a new delivery. The database functions `record_one` and `record_many` list them too. */
export const deliveryColumns: readonly Column<DeliveryRow>[] = [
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
export const dedupedColumns: typeof deliveryColumns = [
  ...deliveryColumns,
  column('dedupe_key', 'text', ({ draft }) => draft.dedupeKey),
  column('dedupe_digest', 'text', ({ draft }) => draft.dedupeDigest),
];

export const isoTimestamp = (time: Date | null): SqlText => time && time.toISOString();

/** The length from which deliveries share a payload in a list. To repeat a shorter one is cheaper than to look it up. */
const minSharedPayloadLength = 512;

/**
 * Builds the FROM item `n`, which reads the rows that {@link deliveriesToJson} has put into a parameter. The function
 * `record_many` reads them in the same way.
 */
export function recordsetSql(columns: readonly Column<DeliveryRow>[], parameter: string): string {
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
export const eventsToJson = (events: readonly NewEvent[]): string =>
  JSON.stringify(events.map((event) => fieldsOf(eventColumns, event)));

/**
 * Serializes deliveries like {@link eventsToJson}. Of consecutive rows with the same long payload, only the first has
 * it, and the others have that row's id as `payload_of`.
 */
export function deliveriesToJson(columns: readonly Column<DeliveryRow>[], rows: readonly DeliveryRow[]): string {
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

/**
 * Builds an `ANY (…)` over the UUIDs in a parameter. Without the subquery, a scan of a small table would parse the list
 * again for each row.
 */
export const anyId = (parameter: string): string => `ANY (ARRAY (SELECT unnest(${parameter}::text::uuid[])))`;
