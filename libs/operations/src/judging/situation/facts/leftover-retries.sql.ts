import { hasKeyOf, waitingInOrderSql, maxCountedDeliveries, pendingOfReceiver } from '../../../../../monitoring/src';
import { awaitsRandomBackoff, isLatestOnly, isOutdated, isWaiting, pendingIndexes } from '../../../../../queue/src';

/**
 * The SQL condition that the delivery `d` has failed, and its retry is not due yet. `|| ''` rules out the index of
 * errors, which also holds those of other receivers.
 */
const awaitsRetry = `${isWaiting} AND d.due_at > now() AND (d.last_error || '') IS NOT NULL`;

/** Selects the retries of the receiver `r` that are not due yet and have no ordering key. */
const unorderedRetriesSql = (schema: string): string =>
  pendingOfReceiver
    .map(
      (where) => `
  SELECT d.due_at, d.waiting_since, ${awaitsRandomBackoff} AS is_movable
    FROM ${schema}.deliveries d
   WHERE ${where} AND ${awaitsRetry}`,
    )
    .join(' UNION ALL ');

/**
 * Selects the retries with an ordering key that are not due yet, for the receivers in `back`. The index of keys has no
 * due time, so they are read from the index of errors, and only if one of the receivers uses keys.
 */
const orderedRetriesSql = (schema: string): string => `
  SELECT d.*
    FROM (SELECT channel, array_agg(lane) AS lanes FROM back GROUP BY channel) c
   CROSS JOIN LATERAL (
     SELECT d.channel, d.lane, d.ordering_key, d.waiting_since, ${isLatestOnly('d')} AS is_alone,
            ${awaitsRandomBackoff} AS is_movable
       FROM ${schema}.deliveries d
      WHERE (SELECT true FROM ${schema}.deliveries d
              WHERE ${pendingIndexes.ordered.where} AND d.channel = c.channel AND d.lane = ANY (c.lanes) LIMIT 1)
        AND d.status = 'pending' AND d.channel = c.channel AND d.last_error IS NOT NULL
        AND (d.lane || '') = ANY (c.lanes) AND (d.ordering_key || '') IS NOT NULL
        AND ${awaitsRetry} AND NOT ${isOutdated(schema)}
      LIMIT ${maxCountedDeliveries}) d`;

/** Selects the ordering keys of the channel `c` in which other deliveries can wait behind a retry. */
const keysWithRetrySql = 'SELECT ordering_key FROM in_keys WHERE NOT is_alone AND channel = c.channel';

/**
 * Selects the receivers whose outage has ended in the last day, and for which a message of that time still waits for
 * its retry. It counts only what "Send all" would bring forward: retries that are not due yet, and the deliveries
 * `behind` them in their ordering keys.
 */
export const leftoverRetriesSql = (schema: string): string => `
WITH back AS MATERIALIZED (
  SELECT DISTINCT ON (o.channel, o.lane) o.channel, o.lane, o.since, o.until, o.error, r.tenant, r.catching_up_until
    FROM (SELECT *
            FROM ${schema}.delivery_outages o
           WHERE o.until > now() - interval '1 day'
           ORDER BY o.until DESC
           LIMIT 1000) o
    JOIN ${schema}.delivery_receivers r ON r.channel = o.channel AND r.lane = o.lane AND r.failing_since IS NULL
   ORDER BY o.channel, o.lane, o.until DESC
), in_keys AS MATERIALIZED (${orderedRetriesSql(schema)}
), keyed AS MATERIALIZED (
  SELECT channel, lane, count(*) AS retries, count(*) FILTER (WHERE NOT is_alone) AS heads,
         min(waiting_since) AS oldest, bool_or(is_movable) AS any_movable
    FROM in_keys
   GROUP BY channel, lane
), in_order AS MATERIALIZED (
  ${waitingInOrderSql(schema, 'SELECT DISTINCT channel FROM keyed WHERE heads > 0', hasKeyOf(keysWithRetrySql))}
)
SELECT r.channel, nullif(r.lane, '') AS lane, r.since, r.until, r.error, plain.next, blocked.behind,
       (plain.retries + coalesce(k.retries, 0) + blocked.behind)::integer AS waiting,
       (r.catching_up_until > now() AND (plain.any_movable OR k.any_movable)) IS TRUE AS "isCatchingUp"
  FROM back r
  LEFT JOIN keyed k ON k.channel = r.channel AND k.lane = r.lane
  LEFT JOIN in_order o ON o.channel = r.channel AND o.lane = r.lane
 CROSS JOIN LATERAL (SELECT greatest(0, o.waiting - k.heads)::integer AS behind) blocked
 CROSS JOIN LATERAL (
   SELECT count(*) AS retries, min(waiting_since) AS oldest, min(due_at) AS next, bool_or(is_movable) AS any_movable
     FROM (${unorderedRetriesSql(schema)}) d) plain
 WHERE least(plain.oldest, k.oldest) < r.until`;
