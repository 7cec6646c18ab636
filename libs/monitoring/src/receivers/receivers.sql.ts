import { inTenantsOf, isPaused, isWaiting, pendingIndexes } from '../../../queue/src';
import { minuteMs } from '../../../utils/src';
import { maxCountedDeliveries } from '../backlog/due.sql';
import { allEmailHandlersSql, failsAtRelay } from '../built-in-channels/relay-outages';

/**
 * SQL conditions for the pending deliveries `d` of the receiver `r` that have no ordering key, one for each range of an
 * index.
 */
export const pendingOfReceiver = [
  pendingIndexes.plain.where,
  ...inTenantsOf('r.channel', 'r.lane', 'r.tenant').map((tenant) => `${pendingIndexes.inLane.where} AND ${tenant}`),
  pendingIndexes.parked.where,
].map((where) => `${where} AND d.channel = r.channel AND d.lane = r.lane`);

/**
 * A query that counts the waiting deliveries with an ordering key, by channel and lane. Their index has no lane, so it
 * reads whole channels.
 *
 * @param channelsQuery a query for the channels
 * @param and a further SQL condition on the deliveries `d`
 */
export const waitingInOrderSql = (schema: string, channelsQuery: string, and = 'true'): string => `
  SELECT c.channel, d.lane, count(*) AS waiting, min(d.waiting_since) AS oldest
    FROM (${channelsQuery}) c CROSS JOIN LATERAL (
      SELECT d.lane, d.waiting_since FROM ${schema}.deliveries d
       WHERE ${pendingIndexes.ordered.where} AND d.channel = c.channel AND ${isWaiting} AND ${and}
       LIMIT ${maxCountedDeliveries}) d
   GROUP BY c.channel, d.lane`;

/** A query for the first deadline among the pending deliveries of the receiver `r`. */
export const firstDeadlineSql = (schema: string): string => `
  SELECT min(d.deadline) FROM ${schema}.deliveries d
   WHERE d.status = 'pending' AND d.deadline IS NOT NULL AND d.channel = r.channel AND d.lane = r.lane`;

/**
 * A subquery that adds each receiver's backlog to its row: the number `waiting`, the `oldest`, the `next` attempt
 * without a key, and the first `deadline`.
 *
 * @param receivers the name of a WITH expression with `channel`, `tenant` and `lane`
 */
export const withWaiting = (schema: string, receivers: string): string => `(
  WITH in_order AS MATERIALIZED (${waitingInOrderSql(schema, `SELECT DISTINCT channel FROM ${receivers}`)})
  SELECT r.*, (w.waiting + coalesce(o.waiting, 0))::integer AS waiting, least(w.oldest, o.oldest) AS oldest, w.next,
         (${firstDeadlineSql(schema)}) AS deadline
    FROM ${receivers} r
    LEFT JOIN in_order o ON o.channel = r.channel AND o.lane = r.lane
   CROSS JOIN LATERAL (
      SELECT count(*) AS waiting, min(waiting_since) AS oldest, min(due_at) AS next
        FROM (${pendingOfReceiver
          .map(
            (where) => `SELECT d.due_at, d.waiting_since FROM ${schema}.deliveries d WHERE ${where} AND ${isWaiting}`,
          )
          .join(' UNION ALL ')}) d) w)`;

/** A receiver is down once it has accepted nothing for this many attempts, and for this long. */
export const downThresholds = { minFailures: 3, minDurationMs: minuteMs } as const;

/** SQL condition: the receiver has reached the {@link downThresholds}. */
export const isDown = (r: string): string =>
  `(${r}.failing_since IS NOT NULL AND ${r}.failing_since <= now() - interval '${downThresholds.minDurationMs} ms'
    AND ${r}.failures >= ${downThresholds.minFailures})`;

/** SQL expression: since when the relay of the email handlers is down, by their attempts together. Otherwise null. */
export const relayDownSinceSql = (schema: string): string =>
  `(SELECT relay.failing_since FROM (${allEmailHandlersSql(schema, failsAtRelay('h'))}) relay
     WHERE ${isDown('relay')})`;

/** SQL condition: the receiver `r` is down, or is an email handler that fails because its relay is. */
export const isDownOrRelayIs = (schema: string): string =>
  `(${isDown('r')} OR ${failsAtRelay('r')} AND ${relayDownSinceSql(schema)} IS NOT NULL)`;

/** SQL aggregate: the number of the receivers `r`. The email handlers that fail at the relay count as one. */
const receiverCount = `(count(r.lane) FILTER (WHERE NOT ${failsAtRelay('r')})
  + (bool_or(${failsAtRelay('r')}) IS TRUE)::integer)::float8`;

/**
 * A query for the gauges of each channel's receivers. It leaves out paused receivers, and those that have failed for
 * more than a day: they are unlikely to be repaired, and would hide one that has just failed. $1 channels
 */
export const receiverGaugesSql = (schema: string): string => `
WITH failing AS MATERIALIZED (
  SELECT r.* FROM ${schema}.delivery_receivers r
   WHERE ${isDownOrRelayIs(schema)} AND r.failing_since > now() - interval '1 day' AND r.channel = ANY ($1::text[])
     AND NOT ${isPaused(schema, 'r')}
)
SELECT channel.name AS channel, ${receiverCount} AS failing, array_remove(array_agg(r.lane), NULL) AS "failingLanes",
       coalesce(extract(epoch FROM now() - min(r.failing_since)), 0)::float8 AS longest,
       (SELECT ${receiverCount} FROM ${schema}.delivery_receivers r
         WHERE r.channel = channel.name
           AND greatest(r.last_success_at, r.last_failure_at) > now() - interval '1 hour') AS active
  FROM unnest($1::text[]) AS channel (name)
  LEFT JOIN failing r ON r.channel = channel.name
 GROUP BY channel.name`;
