// The statements that insert the deliveries of a batch at its end, long after their events.
import { takeOrdinalsSql } from '../../channels/order/ordinals.sql';
import { toArrayLiteral } from '../../core/delivery/row';
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { NamedSql } from '../../database/connections/named-sql';
import { anyId, deliveriesToJson, deliveryColumns, type DeliveryRow, recordsetSql, type SqlText } from './columns';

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
 * Finds which of the events in $2 still exist in this transaction. Rolling back a savepoint removes those that were
 * recorded in it.
 */
export const survivingEvents = (schema: string): GuardedStatement =>
  new GuardedStatement(`surviving AS (SELECT id FROM ${schema}.events WHERE id = ${anyId('$2')} AND ${isOpen()})`, {
    rows: 'SELECT id FROM surviving',
  });
