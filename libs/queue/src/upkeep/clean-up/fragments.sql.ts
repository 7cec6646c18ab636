// The SQL fragments that the statements of clean-up share.
//
// No statement of clean-up joins a table, also in the triggers. With a short retention, a vacuum often finds a table
// empty. The planner then expects one row, and finds a walk through any index as cheap as a look-up. So batches delete
// with `ANY (ARRAY (…))`, look up two-column keys one by one in a `LATERAL` subquery, and end `NOT EXISTS` with
// `OFFSET 0`. `test/cost/statistics` counts the rows and pages of each step of each plan in that state.
import { handlerNameSql } from '../../core/delivery/handler-rows';

/** An SQL condition, starting with AND, that limits the deliveries `d` to a `HandlerChoice`. */
export const handlerFilterSql = `AND (${handlerNameSql('d.destination')} = ANY ($handlerNames::text[])) = $isAmong`;

/**
 * SQL condition for the rows of a batch that deletes oldest first: those that are `ageMs` old, from the cursor on.
 * Deleted rows stay in the index until the next vacuum, and without the cursor each batch would read past all of them.
 * The cursor's own time is included, because more rows may have it.
 *
 * The subqueries hide both times from the planner, which would otherwise read past the deleted rows too, to find the
 * oldest time. It then expects few rows, so hide the `LIMIT` as well, or it may read and sort all expired rows for each
 * batch.
 *
 * @param cursor a parameter with the `last` of the previous batch, or null in the first batch of a pass
 */
export const expiredFrom = (time: string, ageMs: string, cursor: string): string =>
  `${time} >= (SELECT coalesce(${cursor}::timestamptz, '-infinity'))
   AND ${time} <= (SELECT now() - ${ageMs}::float8 * interval '1 ms')`;

/**
 * A FROM item `o` with the rows of the channel `$channel` and the ordering keys `$keys`. It looks up each key by
 * itself. With `= ANY`, statistics that call the table empty make the planner read all keys of the channel.
 *
 * @param rest follows the conditions on the key. It must end with a lock or an `OFFSET`, or the planner may make a join
 */
export const eachOrderingSql = (
  schema: string,
  rest: string,
): string => `unnest($keys::text[]) k (ordering_key) CROSS JOIN LATERAL (
  SELECT o.ctid, o.ordering_key
    FROM ${schema}.delivery_orderings o
   WHERE o.channel = $channel
     AND o.ordering_key = k.ordering_key
   ${rest}) o`;
