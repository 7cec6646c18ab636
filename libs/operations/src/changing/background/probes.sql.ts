import { isFaultOf } from '../../../../monitoring/src';
import { emailHandlersChannel, isBehind, isScheduled, isWaiting, NamedSql } from '../../../../queue/src';
import { isChangeableSql } from './change.sql';
import type { OperationKind } from './operation';

/**
 * Evaluates the probes of an operation. It opens the receivers whose probe arrived or was rejected as a single message,
 * and returns those whose probe failed. A receiver that starts to fail later is probed again. In a channel without
 * lanes and among emails, a refused message says nothing about the others. A probe that no worker takes, as during a
 * pause, also opens its receiver, because the other deliveries can't do harm either.
 *
 * $1 operation
 */
export const evaluateProbesSql = (schema: string): string => `
WITH judged AS (
  SELECT r.channel, r.lane, d.last_error,
         CASE WHEN d.id IS NULL OR d.status = 'cancelled' OR (d.status = 'pending' AND ${isScheduled}) THEN 'again'
              WHEN d.status = 'succeeded' THEN 'arrived'
              WHEN d.status = 'failed' AND (r.lane = '' OR r.channel = '${emailHandlersChannel}') THEN 'arrived'
              WHEN d.status = 'failed' OR (d.attempts > r.probe_attempts AND d.claim_token IS NULL)
              THEN CASE WHEN ${isFaultOf('message', 'd.last_error')} THEN 'arrived' ELSE 'failed' END
              WHEN d.claim_token IS NULL AND d.due_at < now() - interval '3 s' THEN 'arrived' END AS outcome
    FROM ${schema}.delivery_operation_receivers r LEFT JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[r.probe])
   WHERE r.operation = $1 AND r.probe IS NOT NULL
), tried AS (
  UPDATE ${schema}.delivery_operation_receivers r
     SET probe = NULL, failures = r.failures + (judged.outcome = 'failed')::integer,
         error = CASE judged.outcome WHEN 'failed' THEN judged.last_error ELSE r.error END,
         opened_at = clock_timestamp(),
         state = CASE judged.outcome WHEN 'arrived' THEN 'open' ELSE 'trying' END
    FROM judged
   WHERE r.operation = $1 AND r.channel = judged.channel AND r.lane = judged.lane AND judged.outcome IS NOT NULL
  RETURNING r.channel, r.lane, r.failures, r.error, judged.outcome
), slowed AS (
  UPDATE ${schema}.delivery_operation_receivers r
     SET state = 'trying', failures = 0
    FROM ${schema}.delivery_receivers known
   WHERE r.operation = $1 AND r.state = 'open' AND known.channel = r.channel AND known.lane = r.lane
     AND known.failing_since > r.opened_at
)
SELECT channel, lane, failures, error FROM tried WHERE outcome = 'failed'`;

/** Marks receivers as given up, so that the operation leaves their other deliveries. */
export const giveUpSql = new NamedSql(
  ['operation', 'channels', 'lanes'],
  (schema) => `
UPDATE ${schema}.delivery_operation_receivers r
   SET state = 'gave_up'
  FROM unnest($channels::text[], $lanes::text[]) AS given (channel, lane)
 WHERE r.operation = $operation AND r.channel = given.channel AND r.lane = given.lane`,
);

/**
 * Selects what is needed to choose the next probes, with one row per receiver in the given order. `candidates` is an
 * even sample of the remaining deliveries, which always includes the newest. `errors` has the errors of the latest
 * probes, each of which is the last delivery taken from its part.
 */
export const candidatesSql = (
  kind: OperationKind,
): NamedSql<'operation' | 'channels' | 'lanes' | 'sampleSize' | 'asOf'> =>
  new NamedSql(
    ['operation', 'channels', 'lanes', 'sampleSize', 'asOf'],
    (schema) => `
SELECT (SELECT coalesce(jsonb_agg(
                  jsonb_build_object('id', d.id, 'part', rest.part, 'error', d.last_error, 'attempts', d.attempts)
                  ORDER BY rest.part, at), '[]')
          FROM (SELECT p.part, p.ids[p.taken + 1 :] AS ids,
                       sum(cardinality(p.ids) - p.taken) OVER (ORDER BY p.part DESC)
                         - (cardinality(p.ids) - p.taken) AS newer
                  FROM ${schema}.delivery_operation_parts p
                 WHERE p.operation = $operation AND p.channel = r.channel AND p.lane = r.lane
                   AND p.taken < cardinality(p.ids)) rest
         CROSS JOIN generate_series(cardinality(rest.ids) - ((step - rest.newer % step) % step)::integer,
                                    1, -step) AS at
         CROSS JOIN LATERAL (
            SELECT d.id, d.last_error, d.attempts FROM ${schema}.deliveries d
             WHERE d.id = rest.ids[at] AND ${isChangeableSql(kind, '$asOf::timestamptz')}
               AND ${isWaiting} AND NOT ${isBehind(schema)}
             LIMIT 1) d) AS candidates,
       to_jsonb(ARRAY (
         SELECT (SELECT d.last_error FROM ${schema}.deliveries d WHERE d.id = p.ids[p.taken])
           FROM ${schema}.delivery_operation_parts p
          WHERE p.operation = $operation AND p.channel = r.channel AND p.lane = r.lane AND p.taken > 0
            AND (p.part < 0 OR p.taken < cardinality(p.ids)))) AS errors
  FROM unnest($channels::text[], $lanes::text[]) WITH ORDINALITY AS given (channel, lane, n)
  JOIN ${schema}.delivery_operation_receivers r
    ON r.operation = $operation AND r.channel = given.channel AND r.lane = given.lane
 CROSS JOIN greatest(1, ceil((r.expected - r.taken)::float8 / $sampleSize::integer)::integer) AS step
 ORDER BY given.n`,
  );

/**
 * Moves the next probe of each receiver into a new part before all others. Such parts are numbered below 0. Every
 * process takes the parts in the same order, so any of them can continue the operation.
 */
export const moveProbesToFrontSql = new NamedSql(
  ['operation', 'channels', 'lanes', 'ids', 'parts'],
  (schema) => `
WITH chosen AS (
  SELECT * FROM unnest($channels::text[], $lanes::text[], $ids::uuid[], $parts::integer[])
    AS c (channel, lane, id, part)
), removed AS (
  UPDATE ${schema}.delivery_operation_parts p
     SET ids = array_remove(p.ids, c.id)
    FROM chosen c
   WHERE p.operation = $operation AND p.channel = c.channel AND p.lane = c.lane AND p.part = c.part
)
INSERT INTO ${schema}.delivery_operation_parts (operation, channel, lane, part, first_id, last_id, ids)
SELECT $operation, c.channel, c.lane,
       (SELECT min(p.part) - 1 FROM ${schema}.delivery_operation_parts p
         WHERE p.operation = $operation AND p.channel = c.channel AND p.lane = c.lane),
       c.id, c.id, ARRAY[c.id]
  FROM chosen c`,
);
