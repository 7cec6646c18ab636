// A batch inserts its deliveries with a key long after their events. It must leave out those whose event was rolled back
// with a savepoint in between.
//
// Reading the events to find that out would make all SERIALIZABLE transactions conflict, because each of them inserts
// into the pages that the others read. So the insert of an event adds a number, its "mark", to a setting of the
// transaction, which a rollback restores. Only events without a mark are looked up, since a commit or `RESET ALL`
// removes marks too.
import { takeOrdinalsSql } from '../../channels/order/ordinals.sql';
import { toArrayLiteral } from '../../core/delivery/row';
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { NamedSql } from '../../database/connections/named-sql';
import { deliveriesToJson, deliveryColumns, recordsetSql, type SqlText } from './columns';
import type { ExtraWork } from './insert.sql';
import type { NewDelivery } from './plan';

const marksSetting = 'deliveries.deferred';

/** SQL for the transaction's marks. A multirange stores consecutive numbers as one range, so it doesn't grow. */
const marksSql = `coalesce(nullif(current_setting('${marksSetting}', true), ''), '{}')::int8multirange`;

/** Makes an insert add `$mark` to the transaction's marks. */
export const addingMark: ExtraWork = {
  name: 'mark',
  parameters: ['mark'],
  sql: (_, select) => `${select}
  FROM set_config('${marksSetting}', (
         ${marksSql} + int8multirange(int8range($mark::text::bigint, $mark::text::bigint, '[]')))::text, true)`,
};

/** The common table expression `rolled_back`, which lists those of `$eventIds` that no longer exist. */
const rolledBackSql = (schema: string): string => `unmarked AS MATERIALIZED (
  SELECT n.id
    FROM unnest($eventIds::text::uuid[], $marks::text::bigint[]) AS n (id, mark)
   WHERE ((SELECT ${marksSql}) @> n.mark) IS NOT TRUE
), rolled_back AS (
  SELECT id FROM unmarked
  EXCEPT
  SELECT id FROM ${schema}.events WHERE EXISTS (SELECT FROM unmarked) AND id = ANY (ARRAY (SELECT id FROM unmarked))
)`;

/** Builds the values that {@link rolledBackSql} needs: each event of these deliveries once, with its mark. */
function markedEvents(deliveries: readonly NewDelivery[]): Record<'eventIds' | 'marks', string> {
  const marksByEventId = new Map(deliveries.map(({ eventId, mark }) => [eventId, mark ?? 'NULL']));
  return { eventIds: toArrayLiteral([...marksByEventId.keys()]), marks: toArrayLiteral([...marksByEventId.values()]) };
}

const rolledBackEventsSql = new NamedSql(
  ['token', 'eventIds', 'marks'],
  (schema) => `${rolledBackSql(schema)}, found AS (SELECT id FROM rolled_back WHERE ${isOpen('$token')})`,
);

/** Builds the statement that finds the events of deferred deliveries that were rolled back. */
export const rolledBackEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(rolledBackEventsSql.text(schema), { rows: 'SELECT id FROM found' });

/** Builds the parameters of {@link rolledBackEvents}. */
export const rolledBackEventsValues = (token: SqlText, deliveries: readonly NewDelivery[]): unknown[] =>
  rolledBackEventsSql.values({ token, ...markedEvents(deliveries) });

/**
 * The SQL expression for the last ordinal that was reserved for the ordering key of row `n`. It looks into a JSON
 * object, because a join with the keys could be planned as a nested loop. Names of channels have no spaces.
 */
const lastOrdinalSql = `((SELECT ordinals FROM latest) ->> (n.channel || ' ' || n.ordering_key))::bigint`;

/**
 * Takes ordinals and inserts the deliveries that a batch has deferred. If one of their events was rolled back, it locks
 * and writes nothing, and returns no row. All keys are locked before the first delivery is inserted.
 *
 * The ordinals in `$deliveries` are relative to the last one of their key.
 */
const insertOrderedSql = new NamedSql(['token', 'keys', 'eventIds', 'marks', 'deliveries'], (schema) => {
  const mayWrite = `${isOpen('$token')} AND NOT EXISTS (SELECT FROM rolled_back)`;
  const values = deliveryColumns.map(
    ({ name, toSql }) => toSql(`n.${name}`) + (name === 'ordinal' ? ` + ${lastOrdinalSql}` : ''),
  );
  return `${rolledBackSql(schema)}, ${takeOrdinalsSql(schema, '$keys', mayWrite)}, latest AS MATERIALIZED (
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
export const insertOrderedValues = (token: SqlText, keys: string, deliveries: readonly NewDelivery[]): unknown[] =>
  insertOrderedSql.values({
    token,
    keys,
    ...markedEvents(deliveries),
    deliveries: deliveriesToJson(deliveryColumns, deliveries),
  });
