// The statements of `LaneControl`. `d.status || ''` keeps the planner from using an index of statuses, because
// `lockByIds` must find each row by its primary key. `lane-row.sql.ts` explains the columns of a hold.
import { byId, stillPending, unleased } from '../../core/delivery/row';
import { inSubjectKeys, isAgeless, pendingInLane } from '../../channels/order/subject-keys';
import { uncountProbesSql } from '../../channels/pause/probes.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { cancelLocked, lockByIds } from './change.sql';
import { hurrySql } from './send-now.sql';

/** Moves a pending delivery that has not been attempted to the front of its lane, and returns its channel. $1 id */
export const sendFirstSql = (schema: string): string => `
WITH chosen AS MATERIALIZED (
  SELECT d.id, d.channel, d.lane FROM ${schema}.deliveries d
   WHERE d.id = $1 AND ${stillPending('d')} AND ${unleased('d')} AND d.attempts = d.attempts_at_retry FOR UPDATE
), ${hurrySql(schema, 'chosen')}
SELECT channel FROM chosen`;

/**
 * Selects the ids of a lane's deliveries that are being sent, wait for a retry, or were postponed. It leaves out those
 * that a person has retried for a later time.
 */
export const attemptedIdsSql = new NamedSql(['channel', 'tenant', 'lane'], (schema) =>
  pendingInLane('$lane')
    .map(
      (where) => `
SELECT d.id FROM ${schema}.deliveries d
 WHERE ${where} AND d.channel = $channel AND d.tenant = $tenant AND d.lane = $lane
   AND (d.attempts > d.attempts_at_retry OR (d.due_at > now() AND d.retried_at IS NULL))`,
    )
    .join(' UNION ALL '),
);

/**
 * Makes deliveries due, and restarts the count of their attempts. An attempt in flight becomes an extra one, so that
 * its failure brings no backoff. $1 ids
 */
export const restartSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', stillPending('d'))}
UPDATE ${schema}.deliveries d
   SET due_at = least(d.due_at, clock_timestamp()),
       attempts_at_retry = greatest(0, d.attempts - (d.claim_token IS NOT NULL)::integer),
       planned_at = CASE WHEN d.claim_token IS NOT NULL THEN clock_timestamp() END
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Selects the ids of a lane's pending and failed deliveries that have subject keys. */
export const orderedIdsSql = new NamedSql(
  ['channel', 'tenant', 'lane'],
  (schema) => `
SELECT d.id FROM ${schema}.deliveries d
 WHERE d.channel = $channel AND ${inSubjectKeys('d', '$lane')} AND d.status IN ('pending', 'failed')
   AND d.tenant = $tenant
 ORDER BY d.ordering_key, d.ordinal`,
);

/** Takes deliveries out of their ordering keys. $1 ids */
export const endOrderSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `d.status || '' IN ('pending', 'failed')`)}
UPDATE ${schema}.deliveries d
   SET ordering_key = NULL, ordinal = NULL, ages_from_turn = NULL, asleep = NULL,
       waiting_since = CASE WHEN ${isAgeless('d')} THEN clock_timestamp() ELSE d.waiting_since END
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Selects a lane's unclaimed pending deliveries. */
export const pendingSql = new NamedSql(['channel', 'tenant', 'lane', 'limitPerIndex'], (schema) =>
  pendingInLane('$lane')
    .map(
      (where) => `
(SELECT d.id, d.payload FROM ${schema}.deliveries d
  WHERE ${where} AND d.channel = $channel AND d.tenant = $tenant AND d.lane = $lane
    AND d.claim_token IS NULL LIMIT $limitPerIndex)`,
    )
    .join(' UNION ALL '),
);

/** Cancels pending deliveries, except those that a worker has claimed meanwhile. $1 ids · $2 their new `last_error` */
export const discardSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `${stillPending('d')} AND d.claim_token IS NULL`, 'SKIP LOCKED')},
     ${cancelLocked(schema, '$2::text')}
SELECT id FROM changed`;

/** Turns cancelled deliveries into failed ones without an ordering key. $1 ids · $2 their new `last_error` */
export const reopenSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `d.status || '' = 'cancelled'`)}
UPDATE ${schema}.deliveries d
   SET status = 'failed', last_error = $2, blocks_key = false,
       ordering_key = NULL, ordinal = NULL, ages_from_turn = NULL, asleep = NULL
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Makes the next probe of a held lane due, as if the last one had not been made. $1 channel · $2 lane */
export const repeatProbeSql = (schema: string): string => `
UPDATE ${schema}.delivery_lanes l
   SET turn_at = clock_timestamp(), look_at = clock_timestamp(), ${uncountProbesSql('1')}
 WHERE channel = $1 AND lane = $2 AND held_until > clock_timestamp() AND reason <> 'postponed'`;
