import { abandonedSql, inSubjectKeys, skippedError, unfinished, webhooksChannel } from '../../../../queue/src';

/** SQL condition: the delivery `alias` is an unfinished webhook with the ordering key `key`. */
const unfinishedInKeySql = (alias: string, key: string): string =>
  `${alias}.channel = '${webhooksChannel}' AND ${alias}.ordering_key = ${key} AND ${unfinished(alias)}`;

/**
 * Reads where messages stand in the order of each endpoint: their newest delivery, if it was skipped or has an ordering
 * key. $1 tenant · $2 messages
 */
export const messagePositionsSql = (schema: string): string => `
SELECT m.id AS message, d.lane AS endpoint, d.id AS delivery, head.id IS NULL AS is_skipped,
       CASE WHEN head.id <> d.id THEN head.message END AS waits_for,
       CASE WHEN head.id = d.id THEN (
         SELECT count(*)::integer FROM ${schema}.deliveries b
          WHERE ${unfinishedInKeySql('b', 'd.ordering_key')} AND b.ordinal > d.ordinal
            AND b.status = 'pending') END AS blocks
  FROM ${schema}.webhook_messages m
 CROSS JOIN LATERAL (
   SELECT DISTINCT ON (d.lane) d.*
     FROM (SELECT d.id, d.lane, d.status, d.last_error, d.ordering_key, d.ordinal
             FROM ${schema}.deliveries d WHERE d.id = ANY (m.deliveries)
            UNION ALL
           SELECT o.key::uuid, o.value->>0, o.value->>1, o.value->>2, NULL, NULL FROM jsonb_each(m.outcomes) o) d
    ORDER BY d.lane, d.id DESC) d
  LEFT JOIN LATERAL (
   SELECT h.id, h.payload->>'message' AS message FROM ${schema}.deliveries h
    WHERE d.status IN ('pending', 'failed') AND ${unfinishedInKeySql('h', 'd.ordering_key')}
    ORDER BY h.ordinal LIMIT 1) head ON true
 WHERE m.tenant = $1 AND m.id = ANY ($2::uuid[])
   AND (head.id IS NOT NULL OR (d.status = 'cancelled' AND d.last_error = '${skippedError}'))`;

/**
 * SQL condition: the message `m` is first in its ordering key, has failed at least once, and has others behind it. It
 * reads the index entries of all deliveries that wait in order at the endpoints `own`.
 */
export const isBlockingSql = (schema: string): string => `m.id = ANY (ARRAY (
  SELECT (head.payload->>'message')::uuid
    FROM own CROSS JOIN LATERAL (
      SELECT d.ordering_key FROM ${schema}.deliveries d
       WHERE d.channel = '${webhooksChannel}' AND ${inSubjectKeys('d', 'own.id::text')}
         AND d.status IN ('pending', 'failed')
       GROUP BY d.ordering_key HAVING count(*) > 1) k
   CROSS JOIN LATERAL (
      SELECT h.status, h.last_error, h.payload FROM ${schema}.deliveries h
       WHERE ${unfinishedInKeySql('h', 'k.ordering_key')} ORDER BY h.ordinal LIMIT 1) head
   WHERE head.status <> 'cancelled' AND head.last_error IS NOT NULL))`;

/** Returns a row if the tenant has the message. $1 tenant · $2 message */
export const messageExistsSql = (schema: string): string =>
  `SELECT FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = $2`;

/**
 * Deletes ordered failures that are past their retention, so that the deliveries behind them are sent. It cancels only
 * those that had waited as long before the failure: at an endpoint that stays disabled, a key would otherwise grow
 * forever. Like all of clean-up, it waits for no lock on a delivery. `coalesce` rules out the index of unfinished
 * deliveries, which holds all that wait behind the failures. $1 retention in ms · $2 maximum number of failures
 */
export const endOldFailuresSql = (schema: string): string => `
WITH failure AS MATERIALIZED (
  SELECT d.id, d.ordering_key, d.settled_at FROM ${schema}.deliveries d
   WHERE d.channel = '${webhooksChannel}' AND d.status = 'failed'
     AND d.settled_at <= now() - $1::float8 * interval '1 ms'
     AND coalesce(d.ordering_key, '') <> '' AND d.ages_from_turn
   ORDER BY d.settled_at LIMIT $2
     FOR UPDATE SKIP LOCKED
), outdated AS MATERIALIZED (
  SELECT b.id FROM failure CROSS JOIN LATERAL (
    SELECT b.id FROM ${schema}.deliveries b
     WHERE ${unfinishedInKeySql('b', 'failure.ordering_key')} AND b.status = 'pending' AND b.claim_token IS NULL
       AND b.created_at < failure.settled_at - $1::float8 * interval '1 ms'
       FOR UPDATE SKIP LOCKED) b
), cancelled AS (${abandonedSql(schema, 'SELECT id FROM outdated')}
), deleted AS (
  DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT id FROM failure))
)
SELECT count(*)::integer AS count, to_jsonb(ARRAY (SELECT id FROM cancelled)) AS abandoned FROM failure`;
