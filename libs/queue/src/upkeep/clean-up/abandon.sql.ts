// The statements with which `KeyAbandoner` gives up ordering keys that an old failure blocks. They run in this order,
// in one READ COMMITTED transaction, so each sees everything that was committed before it started. README.md has the
// proof.
//
// The event `deliveries_abandoned` doesn't contain the ordering key, because it is kept for 400 days and a key may be an
// email address. Until they are deleted, the cancelled deliveries show the key; their error kind is `abandoned`.
import { abandonedSql } from '../change/change.sql';
import { unfinished } from '../../core/delivery/row';
import { isLatestOnly } from '../../core/delivery/handler-rows';
import { NamedSql } from '../../database/connections/named-sql';
import { eachOrderingSql, handlerFilterSql } from './fragments.sql';

/**
 * Builds the SQL that locks failed deliveries that have an ordering key and are past their retention, oldest first. An
 * operator who retries or cancels one of them waits for this transaction and then finds the delivery deleted. Rows that
 * an operator has locked are skipped. `coalesce` rules out the index of unfinished deliveries, which holds all that
 * wait behind the failures. The subquery rules out the indexes of failures, which have another column before the time.
 *
 * `$lastFailedUs`, in µs since 1970, and `$lastId` identify the last failure of the previous batch.
 */
const buildLockFailuresSql = (schema: string, handlerFilter = ''): string => `
SELECT d.id, d.ordering_key, d.ordinal, (extract(epoch FROM d.settled_at) * 1000000)::float8 AS failed_us
  FROM ${schema}.deliveries d
 WHERE d.channel = $channel
   AND d.status = (SELECT 'failed')
   AND d.status <> 'pending'
   AND d.settled_at <= now() - $retentionMs::float8 * interval '1 ms'
   AND coalesce(d.ordering_key, '') <> ''
   ${handlerFilter}
   AND (d.settled_at, d.id) > (timestamptz 'epoch' + $lastFailedUs::float8 * interval '1 us', $lastId::uuid)
 ORDER BY d.settled_at, d.id
 LIMIT $limit
   FOR UPDATE SKIP LOCKED`;

/** Locks a channel's failures that are past their retention; see {@link buildLockFailuresSql}. */
export const lockFailuresSql = new NamedSql(
  ['channel', 'retentionMs', 'lastFailedUs', 'lastId', 'limit'],
  buildLockFailuresSql,
);

/** Locks failures like {@link lockFailuresSql}, but only those of a `HandlerChoice`. */
export const lockHandlerFailuresSql = new NamedSql(
  [...lockFailuresSql.parameters, 'handlerNames', 'isAmong'],
  (schema) => buildLockFailuresSql(schema, handlerFilterSql),
);

/** Locks the rows of ordering keys, as `record` does. It skips keys under which an open transaction has recorded. */
export const lockOrderingsSql = new NamedSql(
  ['channel', 'keys'],
  (schema) => `SELECT o.ordering_key FROM ${eachOrderingSql(schema, 'FOR UPDATE SKIP LOCKED')}`,
);

/**
 * Counts the pending deliveries behind each failure in its ordering key, and stops at the key with which the total
 * reaches `$maxRows`. The count of a `latestOnly` key is 0, because nothing waits for a failure there.
 */
export const countWaitingSql = new NamedSql(
  ['channel', 'ids', 'keys', 'ordinals', 'maxRows'],
  (schema) => `
WITH RECURSIVE counted AS (
  SELECT 0 AS n, 0::bigint AS waiting, 0::bigint AS total
  UNION ALL
  SELECT counted.n + 1, behind.waiting, counted.total + behind.waiting + 1
    FROM counted CROSS JOIN LATERAL (
      SELECT count(*) AS waiting
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel
         AND d.ordering_key = ($keys::text[])[counted.n + 1]
         AND d.ordinal > ($ordinals::bigint[])[counted.n + 1]
         AND NOT ${isLatestOnly('d')}
         AND ${unfinished('d')}
         AND d.status = 'pending') behind
   WHERE counted.total < $maxRows AND counted.n < cardinality($ids::uuid[])
)
SELECT ($ids::uuid[])[n] AS id, waiting::integer FROM counted WHERE n > 0 ORDER BY n`,
);

/**
 * Cancels the deliveries behind each failure, deletes the failure and records an audit event. If some of a key's
 * deliveries can't be locked, the whole key is left to the next pass.
 *
 * The arrays have one element for each failure. `$waitingCounts` has the number of deliveries behind it.
 */
export const abandonSql = new NamedSql(
  ['channel', 'ids', 'keys', 'ordinals', 'waitingCounts', 'auditEventIds'],
  (schema) => `
WITH
failure AS (
  SELECT *
    FROM unnest($ids::uuid[], $keys::text[], $ordinals::bigint[], $waitingCounts::integer[], $auditEventIds::uuid[])
         AS f (id, ordering_key, ordinal, waiting, event_id)
),
-- Locks the deliveries behind each failure.
locked AS MATERIALIZED (
  SELECT f.id, f.event_id, f.waiting, ARRAY (
           SELECT d.id
             FROM ${schema}.deliveries d
            WHERE d.channel = $channel
              AND d.ordering_key = f.ordering_key
              AND d.ordinal > f.ordinal
              AND NOT ${isLatestOnly('d')}
              AND ${unfinished('d')}
              AND d.status = 'pending'
              AND d.claim_token IS NULL
              FOR UPDATE OF d SKIP LOCKED) AS behind
    FROM failure f
),
-- The failures behind which all deliveries could be locked.
whole AS MATERIALIZED (
  SELECT * FROM locked WHERE cardinality(behind) = waiting
),
cancelled AS (${abandonedSql(schema, 'SELECT unnest(behind) FROM whole')}
),
deleted AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM whole))
  RETURNING d.id
),
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT event_id, 'deliveries_abandoned', jsonb_build_object('channel', $channel::text, 'cancelled', waiting),
         'clean-up', id, true, clock_timestamp()
    FROM whole
)
SELECT (SELECT count(*) FROM deleted)::integer AS keys, (SELECT count(*) FROM cancelled)::integer AS cancelled`,
);
