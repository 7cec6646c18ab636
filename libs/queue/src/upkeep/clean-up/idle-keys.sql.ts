// The statements with which `IdleKeys` deletes the rows of unused ordering keys.
//
// The rows are locked and deleted in two statements of one READ COMMITTED transaction, so that the DELETE sees
// everything committed before the lock. A single statement would miss a recorder that commits between its snapshot and
// the lock.
import { unfinished } from '../../core/delivery/row';
import { handlerOfLatestOnlySql } from '../../core/delivery/handler-rows';
import { inBacklog } from '../../core/delivery/states.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { eachOrderingSql } from './fragments.sql';

/**
 * Reads the next page of ordering keys. It uses the primary key, since an index on the time of the last record would
 * have to be updated by each record.
 */
export const pageOfOrderingsSql = new NamedSql(
  ['afterChannel', 'afterKey', 'limit', 'idleMs'],
  (schema) => `
SELECT o.channel, o.ordering_key, o.last_recorded_at <= now() - $idleMs::float8 * interval '1 ms' AS idle
  FROM ${schema}.delivery_orderings o
 WHERE (o.channel, o.ordering_key) > ($afterChannel, $afterKey)
 ORDER BY o.channel, o.ordering_key
 LIMIT $limit`,
);

/**
 * Locks the rows of keys that have been unused for `$idleMs` and whose last ordinal is at least that far behind the
 * clock. If such a key is used again, its ordinals start at the clock. Rows that a recorder has locked are skipped.
 */
export const lockIdleOrderingsSql = new NamedSql(['channel', 'keys', 'idleMs'], (schema) => {
  const isIdle = `o.last_recorded_at <= now() - $idleMs::float8 * interval '1 ms'
     AND o.last_ordinal <= (extract(epoch FROM now()) * 1000000)::bigint - ($idleMs::float8 * 1000)::bigint`;
  return `SELECT o.ordering_key FROM ${eachOrderingSql(schema, `AND ${isIdle} FOR UPDATE SKIP LOCKED`)}`;
});

/**
 * Deletes the locked rows of ordering keys that have no unfinished deliveries. Ended deliveries may remain: an ordered
 * delivery that succeeded or was cancelled is never sent again, and later deliveries of the key get higher ordinals. A
 * `latestOnly` key stays while its handler has an older event to prepare, which may belong to the key.
 */
export const deleteOrderingsSql = new NamedSql(
  ['channel', 'keys'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.delivery_orderings o
   WHERE o.ctid = ANY (ARRAY (SELECT o.ctid FROM ${eachOrderingSql(schema, 'OFFSET 0')}))
     AND NOT EXISTS (
       SELECT FROM ${schema}.deliveries d
        WHERE d.channel = o.channel AND d.ordering_key = o.ordering_key AND ${unfinished('d')} OFFSET 0)
     AND (o.newest_commit IS NULL OR (
       SELECT d.ordinal < o.newest_commit FROM ${schema}.deliveries d
        WHERE ${inBacklog('o.channel', handlerOfLatestOnlySql('o.ordering_key'))}
        ORDER BY d.ordinal
        LIMIT 1) IS NOT TRUE)
  RETURNING o.ordering_key
)
SELECT count(*)::integer AS count FROM deleted`,
);
