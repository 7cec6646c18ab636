// The first line and the gauges read the same SQL: this file for deliveries that keep failing, and `senders.sql.ts` for
// the inbox. They use only the tables, so all processes agree. After each count, `operations` also exports its whole
// judgement as a gauge.
import {
  besideLatestOnly,
  handlerNameSql,
  isPaused,
  isHandlerChannelSql,
  shutdownKind,
  unfinished,
} from '../../../queue/src';
import { hasKeyOf, maxCountedDeliveries, maxExaminedHeads } from './due.sql';
import { isFaultOf } from '../errors/error-cause';
import { fromFailingKeys, failedAttemptsSql, minStuckFailures } from './streaks.sql';

/** The deliveries of a receiver that keep failing with the same error. */
export interface StuckRow {
  readonly channel: string;
  readonly lane: string;
  readonly error: string | null;
  /** Whether they have failed only during an outage that is over, so that their next attempt may well succeed. */
  readonly isLeftover: boolean;
  /** How many are still being retried. */
  readonly waiting: number;
  /** How many have failed and block their ordering key. */
  readonly blocking: number;
  /** How many have failed: the blocking ones, and those that the receiver has rejected in the last day. */
  readonly failed: number;
  /** How many deliveries wait behind them. */
  readonly blocked: number;
  /** How many were first tried before the receiver's last success. */
  readonly overtaken: number;
  /** How many were recorded after the receiver's last success. */
  readonly newer: number;
  readonly since: Date;
  readonly next: Date | null;
  readonly lastSuccessAt: Date | null;
  readonly isPaused: boolean;
  /** Whether some have their failures from deliveries that they replaced, and so may have no error themselves. */
  readonly inherits: boolean;
  /** The ids of the newest ones. */
  readonly sample: readonly string[];
  /** `waiting` and `blocking` together, in parts that each have one handler. Null for other channels. */
  readonly byHandler: readonly (readonly [handler: string, count: number])[] | null;
}

/** The stuck deliveries of some channels. `rows` is undefined if they could not be read. */
export interface StuckCount {
  readonly channels: readonly string[];
  readonly rows: readonly StuckRow[] | undefined;
}

/**
 * The approximate number of stuck deliveries per channel whose attempts are read. At least one is read for each
 * receiver and error.
 */
const maxExaminedDeliveries = 1_000;
/** The number of ids of stuck deliveries that each {@link StuckRow} lists as examples. */
const sampleSize = 20;

/** SQL condition: the receiver rejected the delivery `d` for its content, such as with 400 or 422. */
const isRejected = isFaultOf('message', 'd.last_error');
/** SQL condition: the only error of `d` is that a shutdown interrupted it, which is no failure of its handler. */
const wasOnlyInterrupted = `(d.is_pending AND d.failures <= 0 AND d.last_error = '${shutdownKind}')`;

/**
 * SQL expression: the name of the handler of `d`, or null in other channels. It comes from the destination, because an
 * email's lane doesn't name its handler.
 */
const handler = `CASE WHEN ${isHandlerChannelSql('c.channel')} THEN ${handlerNameSql('d.destination')} END COLLATE "C"`;

/** The select list for a delivery `d` that may be stuck, in the parts of {@link stuckSql}. */
const candidateColumns = `
       d.id,
       d.lane,
       ${handler} AS handler,
       d.status = 'pending' AS is_pending,
       d.ordering_key,
       d.ordinal,
       d.last_error,
       d.waiting_since,
       d.due_at,
       d.attempts_at_retry,
       ${failedAttemptsSql} AS failures`;

/**
 * The select list for the delivery `d` of a failing `latestOnly` key, which may be stuck. Its first attempt is that of
 * a replaced delivery, so none is looked up.
 */
const latestOnlyCandidateColumns = `
       d.id,
       d.lane,
       ${handler} AS handler,
       true AS is_pending,
       d.ordering_key,
       d.ordinal,
       coalesce(d.last_error, s.error) AS last_error,
       s.since,
       d.due_at,
       NULL::integer AS attempts_at_retry,
       ${minStuckFailures} AS failures`;

/** FROM and WHERE for the deliveries `d` of the channel `c`. */
const fromChannel = (schema: string): string => `FROM ${schema}.deliveries d WHERE d.channel = c.channel`;

/**
 * A query for a channel's deliveries whose last attempt failed: retries, failing `latestOnly` keys, and those that were
 * rejected in the last day.
 */
const lastAttemptFailedSql = (schema: string): string => `
  (SELECT ${candidateColumns}
     ${fromChannel(schema)}
      AND d.status = 'pending'
      AND d.last_error IS NOT NULL
      AND d.id NOT IN (SELECT id FROM failing_keys)
    LIMIT ${maxExaminedHeads})
   UNION ALL
  SELECT * FROM failing_keys
   UNION ALL
  (SELECT ${candidateColumns}
     ${fromChannel(schema)}
      AND d.status = 'failed'
      AND d.last_error >= '400'
      AND d.last_error < '500'
      AND coalesce(d.settled_at, d.created_at) > now() - interval '1 day'
      AND ${isRejected}
    LIMIT ${maxExaminedHeads})`;

/** SQL condition: the ordering key of `d` has a delivery whose last attempt failed. */
const hasErredKey = hasKeyOf('SELECT ordering_key FROM erred WHERE ordering_key IS NOT NULL');

/** A query for the ordering keys that have several deliveries, of which one has failed or is retried. */
function keysWithBacklogSql(schema: string): string {
  const inRange = (range: string): string => `
  SELECT d.ordering_key,
         min(d.ordinal) AS head,
         count(*) FILTER (WHERE d.status = 'pending') AS pending,
         min(d.ordinal) FILTER (WHERE d.status = 'failed') = min(d.ordinal) AS has_failed
    FROM (SELECT d.ordering_key, d.ordinal, d.status
            ${fromChannel(schema)}
             AND ${unfinished('d')}
             AND ${range}
           ORDER BY d.ordering_key
           LIMIT ${maxCountedDeliveries}) d
   GROUP BY d.ordering_key
  HAVING count(*) > 1
     AND (bool_or(d.status = 'failed') OR ${hasErredKey})`;
  return besideLatestOnly('c.channel').map(inRange).join(' UNION ALL ');
}

/**
 * A query that adds to each delivery of `erred` how many others it blocks. PostgreSQL never plans a FULL JOIN as a
 * nested loop, and OFFSET 0 keeps it from simplifying the join.
 */
const withBlockedCountSql = `
  SELECT e.*,
         coalesce(k.pending - 1, 0) AS blocked,
         k.head IS NULL OR e.is_pending AND e.ordinal = k.head AS is_head
    FROM erred e
    FULL JOIN queues k ON k.ordering_key = e.ordering_key
  OFFSET 0`;

/** A query for the failed deliveries that block their ordering key, with the columns of {@link withBlockedCountSql}. */
const failedHeadsSql = (schema: string): string => `
  SELECT head.*, k.pending, true
    FROM (SELECT * FROM queues WHERE has_failed LIMIT ${maxExaminedHeads}) k
   CROSS JOIN LATERAL (
     SELECT ${candidateColumns}
       ${fromChannel(schema)}
        AND ${unfinished('d')}
        AND d.ordering_key = k.ordering_key
        AND d.ordinal = k.head
      LIMIT 1) head`;

/** A query for a channel's stuck deliveries, with the number that each blocks. */
const stuckDeliveriesSql = (schema: string): string => `
  SELECT d.id,
         d.lane,
         d.handler,
         d.is_pending,
         d.last_error,
         d.waiting_since,
         d.due_at,
         d.attempts_at_retry,
         d.blocked
    FROM ((${withBlockedCountSql}) UNION ALL ${failedHeadsSql(schema)}) d
   WHERE d.is_head
     AND d.waiting_since < now() - interval '1 minute'
     AND (d.blocked > 0 OR d.is_pending AND d.failures >= ${minStuckFailures} OR ${isRejected})
     AND ${wasOnlyInterrupted} IS NOT TRUE`;

/**
 * A query for the receivers of stuck deliveries. `size` is how many similar deliveries form a slice, of which only one
 * has its attempts read. Up to {@link maxExaminedDeliveries} deliveries, it is 1.
 */
const receiversSql = (schema: string): string => `
  SELECT d.lane,
         (SELECT r.last_success_at
            FROM ${schema}.delivery_receivers r
           WHERE r.channel = c.channel
             AND r.lane = d.lane),
         CASE WHEN sum(count(*)) OVER () <= ${maxExaminedDeliveries} THEN 1
              ELSE 1 + count(*) * count(*) OVER () / ${maxExaminedDeliveries} END AS size
    FROM stuck d
   GROUP BY d.lane`;

/**
 * A query that numbers the stuck deliveries with the same receiver, handler and error, from the newest, to cut them
 * into slices (runs of such deliveries).
 */
const numberedSql = `
  SELECT d.*,
         row_number() OVER (PARTITION BY d.lane, d.handler, d.last_error, d.is_blocking, d.is_older
                            ORDER BY d.id DESC) - 1 AS nth
    FROM (SELECT d.*,
                 r.last_success_at,
                 r.size,
                 NOT d.is_pending AND d.blocked > 0 AS is_blocking,
                 d.waiting_since < r.last_success_at AS is_older
            FROM stuck d
            FULL JOIN receiver r ON r.lane = d.lane) d`;

/** A query that sums up each slice, a run of similar stuck deliveries, under the `id` of its newest. */
const slicesSql = `
  SELECT lane,
         handler,
         last_error,
         is_blocking,
         is_older,
         max(last_success_at) AS last_success_at,
         count(*),
         count(*) FILTER (WHERE is_pending) AS waiting,
         sum(blocked) AS blocked,
         min(waiting_since) AS since,
         min(due_at) FILTER (WHERE is_pending) AS next,
         (min(id::text) FILTER (WHERE nth % size = 0))::uuid AS id,
         min(attempts_at_retry) FILTER (WHERE nth % size = 0) AS attempts_at_retry,
         string_agg(id::text, ' ') FILTER (WHERE nth < ${sampleSize} OR nth % size = 0) AS ids
    FROM numbered
   GROUP BY lane, handler, last_error, is_blocking, is_older, nth / size`;

/** SQL expression: when the first or last attempt of `d` began, of those since an operator last retried it. */
const attemptStartSql = (schema: string, order: 'ASC' | 'DESC'): string => `(
  SELECT a.started_at
    FROM ${schema}.delivery_attempts a
   WHERE a.delivery_id = d.id
     AND a.number > d.attempts_at_retry
   ORDER BY a.number ${order}
   LIMIT 1)`;

/**
 * A query that adds the time of the first attempt to each slice (a run of similar stuck deliveries) that is older than
 * its receiver's last success. That time shows whether later deliveries have overtaken the slice, and whether it failed
 * only during an outage.
 */
const examinedSql = (schema: string): string => `
  SELECT d.*,
         CASE WHEN d.is_older
              THEN coalesce(${attemptStartSql(schema, 'ASC')}, CASE WHEN d.attempts_at_retry IS NULL THEN d.since END)
         END AS first_tried_at
    FROM slices d`;

/** SQL condition: one outage that has ended covers all attempts of `d`. */
const failedOnlyInOutage = (schema: string): string => `(
  SELECT true
    FROM ${schema}.delivery_outages o
   WHERE o.channel = c.channel
     AND o.lane = d.lane
     AND o.since <= d.first_tried_at + interval '1 minute'
     AND o.until >= ${attemptStartSql(schema, 'DESC')}
   LIMIT 1) IS TRUE`;

/** SQL aggregate: the number of stuck deliveries in the slices (runs of similar ones) that match a condition. */
const countWhereSql = (condition: string): string => `coalesce(sum(d.count) FILTER (WHERE ${condition}), 0)::integer`;

/**
 * A query for the stuck deliveries, as rows of {@link StuckRow}. A delivery is stuck if it has waited for a minute, its
 * last attempt failed, and it has failed three times, was rejected for its content, or blocks others. Other successes
 * at its receiver don't matter. With `latestOnly`, it inherits the failures of the deliveries that it replaced.
 * `isLeftover` and `overtaken` need attempts, so among many deliveries they are estimated from one of each slice (a run
 * of similar ones).
 *
 * $1 channels
 */
export const stuckSql = (schema: string): string => `
SELECT s.*, ${isPaused(schema, 's')} AS "isPaused"
  FROM unnest($1::text[]) AS c (channel)
 CROSS JOIN LATERAL (
  WITH failing_keys AS MATERIALIZED (SELECT ${latestOnlyCandidateColumns} ${fromFailingKeys(schema, 'c.channel')}),
       erred AS MATERIALIZED (${lastAttemptFailedSql(schema)}),
       queues AS MATERIALIZED (${keysWithBacklogSql(schema)}),
       stuck AS MATERIALIZED (${stuckDeliveriesSql(schema)}),
       receiver AS MATERIALIZED (${receiversSql(schema)}),
       numbered AS (${numberedSql}),
       slices AS (${slicesSql}),
       examined AS MATERIALIZED (${examinedSql(schema)})
  SELECT c.channel,
         d.lane,
         d.last_error AS error,
         NOT d.is_blocking AND d.first_tried_at IS NOT NULL AND ${failedOnlyInOutage(schema)} AS "isLeftover",
         sum(d.waiting)::integer AS waiting,
         ${countWhereSql('d.is_blocking')} AS blocking,
         sum(d.count - d.waiting)::integer AS failed,
         sum(d.blocked)::integer AS blocked,
         ${countWhereSql('d.first_tried_at < d.last_success_at')} AS overtaken,
         ${countWhereSql('NOT d.is_older')} AS newer,
         bool_or(d.attempts_at_retry IS NULL) AS inherits,
         min(d.since) AS since,
         min(d.next) AS next,
         max(d.last_success_at) AS "lastSuccessAt",
         to_jsonb((string_to_array(string_agg(d.ids, ' ' ORDER BY d.id DESC), ' '))[1:${sampleSize}]) AS sample,
         jsonb_agg(jsonb_build_array(d.handler, CASE WHEN d.is_blocking THEN d.count ELSE d.waiting END))
           FILTER (WHERE d.handler IS NOT NULL) AS "byHandler"
    FROM examined d
   GROUP BY 2, 3, 4) s`;
