// Of the deliveries with one `latestOnly` key, only the newest has to run. These SQL fragments find the outdated ones,
// and end them. They read the delivery `d` of the statement that they are part of.
import { isLatestOnly, isTickSql, replacedByPrefix, replacedError } from '../../core/delivery/handler-rows';
import { shutdownKind } from '../../core/delivery/outcome';
import { byId, unfinished, unleased } from '../../core/delivery/row';

/** SQL that follows FROM: the unfinished deliveries `o` before (`<`) or after (`>`) `d` in its ordering key. */
const keySiblingsSql = (schema: string, side: '<' | '>', d = 'd'): string => `${schema}.deliveries o
   WHERE o.channel = ${d}.channel AND ${unfinished('o')}
     AND o.ordering_key = ${d}.ordering_key AND o.ordinal ${side} ${d}.ordinal`;

/** SQL for the id of the newest unfinished delivery after `d` in its ordering key, or null. */
const newestLaterIdSql = (schema: string): string =>
  `(SELECT o.id FROM ${keySiblingsSql(schema, '>')} ORDER BY o.ordinal DESC LIMIT 1)`;

/** SQL condition: the unfinished delivery `d` won't start again, because its `latestOnly` key has a newer one. */
export const isOutdated = (schema: string): string =>
  `(${isLatestOnly('d')} AND ${newestLaterIdSql(schema)} IS NOT NULL)`;

/** SQL for the id of the delivery that has replaced `d`, or will as soon as one of the two is due. Otherwise null. */
export const replacedBySql = (schema: string): string => `CASE
  WHEN NOT ${isLatestOnly('d')} THEN NULL
  WHEN d.status IN ('pending', 'failed') AND ${unleased('d')} THEN ${newestLaterIdSql(schema)}::text
  WHEN d.status = 'succeeded' THEN (
    SELECT substring(a.error FROM '^${replacedByPrefix}(.*)') FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id AND a.number = d.attempts + 1) END`;

/** SQL for the error of the last failed attempt of the unleased delivery `o`, or null if it has had none. */
const lastFailureSql = (schema: string): string => `CASE
    WHEN o.status = 'failed' THEN o.last_error
    WHEN o.claim_token IS NOT NULL THEN 'crashed'
    ELSE (SELECT a.error FROM ${schema}.delivery_attempts a
           WHERE a.delivery_id = o.id AND a.outcome IN ('retried', 'failed', 'crashed') AND a.error <> '${shutdownKind}'
           ORDER BY a.number DESC LIMIT 1) END`;

/**
 * Common table expressions that end the older deliveries of `latestOnly` keys as skipped, and list them as `outdated`.
 * They leave those that are running or locked. An attempt whose lease has expired loses its token, so a transactional
 * handler can no longer commit.
 *
 * A tick that has had a failed attempt ends as failed instead, because the next tick doesn't do its work. It leaves its
 * key, so that it blocks nothing and isn't replaced again.
 *
 * @param newest a query for `id`, `channel`, `ordering_key` and `ordinal` of one delivery per key
 * @param olderCondition a further condition on the older delivery `o`
 */
export const replaceOlderSql = (
  schema: string,
  newest: string,
  limit: number | 'ALL',
  olderCondition = 'true',
): string => `outdated AS MATERIALIZED (
  SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at, newest.id AS newest,
         CASE WHEN ${isTickSql('o')} THEN ${lastFailureSql(schema)} END AS tick_error
    FROM (${newest}) newest CROSS JOIN LATERAL (
    SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at, o.channel, o.destination, o.status, o.last_error
      FROM ${keySiblingsSql(schema, '<', 'newest')}
       AND NOT o.blocks_key AND ${unleased('o')} AND ${olderCondition}
     ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
   LIMIT ${limit}
), replaced AS (
  UPDATE ${schema}.deliveries d
     SET status = CASE WHEN tick_error IS NULL THEN 'succeeded' ELSE 'failed' END,
         last_error = coalesce(tick_error, '${replacedError}'),
         settled_at = CASE WHEN tick_error IS NOT NULL AND d.status = 'failed' THEN d.settled_at ELSE clock_timestamp() END,
         ordering_key = CASE WHEN tick_error IS NULL THEN d.ordering_key END,
         ordinal = CASE WHEN tick_error IS NULL THEN d.ordinal END,
         deadline = CASE WHEN tick_error IS NULL THEN d.deadline ELSE clock_timestamp() END,
         claim_token = NULL, lease_expires_at = NULL, planned_at = NULL,
         crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
    FROM outdated WHERE ${byId('d', 'outdated.id')}
), replacement AS (
  INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
  SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', '${replacedByPrefix}' || newest
    FROM outdated
   UNION ALL
  SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed'
    FROM outdated WHERE claim_token IS NOT NULL
)`;

/**
 * SQL condition for use with {@link replaceOlderSql}: that leaves no unfinished delivery before `d`, or the key of `d`
 * is not `latestOnly`.
 */
export const replacesAllOlder = (schema: string): string => `(NOT ${isLatestOnly('d')}
  OR (SELECT o.id FROM ${keySiblingsSql(schema, '<')}
         AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)`;
