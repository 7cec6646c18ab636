import { handlerNameSql, lastFailureSql, isHandlerChannelSql, NamedSql, shutdownKind } from '../../../../queue/src';
import { incomingChannelSql, shownChannelSql } from '../../core/sql/incoming.sql';
import { pendingRanges } from '../../core/sql/pending.sql';

/** The number of failed deliveries, and of those being retried, that are read to group the failures. */
export const maxRowsPerState = 2_000;
/** The maximum number of combinations of channel and error that are read for each state. */
const maxErrorKinds = 100;
/** The number of deliveries that may always be read for one error, however many other errors there are. */
const minRowsPerKind = 200;

/** The columns of the delivery `d` that are needed to group failures. */
const failureColumns = `d.id,
  d.status,
  ${shownChannelSql('d.channel')} AS channel,
  d.lane,
  d.destination,
  d.last_error`;
/** The SQL expression for the name of the handler of the delivery `d`. */
const handlerName = handlerNameSql('d.destination');
/** The SQL order of deliveries with errors, newest first, which matches `deliveries_erred_idx`. */
const newestFirst = 'coalesce(d.settled_at, d.created_at) DESC';

/**
 * Defines the CTE `seen` with the newest failures of the channel `$channel`, or of all channels. Each error has a
 * separate limit, so that a flood of one doesn't hide the others.
 */
function channelFailuresCtes(schema: string): string {
  const next = (status: string, channel: string, after: string): string => `
    SELECT d.status, d.channel, d.last_error, ${channel} AS asked
      FROM ${schema}.deliveries d
     WHERE d.status = ${status}
       AND d.last_error IS NOT NULL
       AND ${after}
       AND ($channel::text IS NULL OR d.channel = ${channel})
     ORDER BY d.channel, d.last_error
     LIMIT 1`;
  const first = next('s.status', 'c.asked', 'true');
  const following = next('kind.status', 'kind.asked', '(d.channel, d.last_error) > (kind.channel, kind.last_error)');
  return `kind AS (
  SELECT n.*, 1 AS nth
    FROM unnest('{pending,failed}'::text[]) s (status)
   CROSS JOIN (SELECT $channel::text UNION SELECT ${incomingChannelSql('$channel')}) c (asked)
   CROSS JOIN LATERAL (${first}) n
   UNION ALL
  SELECT n.*, kind.nth + 1
    FROM kind
   CROSS JOIN LATERAL (${following}) n
   WHERE kind.nth < ${maxErrorKinds}
), seen AS (
  SELECT d.*,
         count(*) OVER (PARTITION BY k.status, k.channel, k.last_error) = k.most AS capped
    FROM (SELECT *, greatest(${minRowsPerKind}, ${maxRowsPerState} / count(*) OVER (PARTITION BY status)) AS most
            FROM kind) k
   CROSS JOIN LATERAL (
      SELECT ${failureColumns}
        FROM ${schema}.deliveries d
       WHERE d.status = k.status
         AND d.channel = k.channel
         AND d.last_error = k.last_error
         AND d.last_error IS NOT NULL
       ORDER BY ${newestFirst}
       LIMIT k.most) d
)`;
}

/**
 * Defines the CTE `seen` with the failures of the lane `$lane`. No index has the pending errors of a lane, so a short
 * lane is read whole. A long one is searched by error, because its errors may be far behind what is due.
 */
function laneFailuresCtes(schema: string, isHandler: boolean): string {
  const inLane = `d.channel = $channel AND d.lane = $lane`;
  const waiting = pendingRanges(schema, {
    states: undefined,
    channel: '$channel',
    handler: isHandler ? '$lane::text' : undefined,
  })
    .map(({ where }) => `SELECT ${failureColumns} FROM ${schema}.deliveries d WHERE ${where} AND ${inLane}`)
    .join(' UNION ALL ');
  const isLong = `(SELECT count(*) FROM waiting) = ${maxRowsPerState}`;
  const failedIn = (channel: string): string => `
    SELECT ${failureColumns}
      FROM ${schema}.deliveries d
     WHERE d.status = 'failed'
       AND d.channel = ${channel}
       AND d.lane = $lane
     ORDER BY d.settled_at DESC
     LIMIT ${maxRowsPerState}`;
  const retryingInLongLane = `
    SELECT ${failureColumns}
      FROM ${schema}.deliveries d
     WHERE ${isLong}
       AND d.status = 'pending'
       AND d.last_error IS NOT NULL
       AND d.channel = $channel
       AND d.lane || '' = $lane
     LIMIT ${maxRowsPerState}`;
  return `waiting AS MATERIALIZED (${waiting} LIMIT ${maxRowsPerState}), seen AS (
  SELECT d.*,
         count(*) OVER (PARTITION BY d.status) >= ${maxRowsPerState} AS capped
    FROM ((${failedIn('$channel')})
           UNION ALL
          (${failedIn(incomingChannelSql('$channel'))})
           UNION ALL
          (SELECT * FROM waiting WHERE NOT ${isLong})
           UNION ALL
          (${retryingInLongLane})) d
   WHERE d.last_error IS NOT NULL
)`;
}

/**
 * Groups the failed deliveries and those being retried by channel, error and place in the code, the largest group
 * first. Details are read only for the newest attempt of each. A delivery that a shutdown has only interrupted hasn't
 * failed.
 *
 * `$channel` and `$lane` are null for all. With `$isOwnFirst`, failures of handlers, of channels without lanes, and
 * errors thrown by the application come first.
 */
export const failuresSql = (
  hasLane: boolean,
  isHandler = false,
): NamedSql<'channel' | 'lane' | 'limit' | 'withDetails' | 'isOwnFirst'> =>
  new NamedSql(
    ['channel', 'lane', 'limit', 'withDetails', 'isOwnFirst'],
    (schema) => `
WITH RECURSIVE ${hasLane ? laneFailuresCtes(schema, isHandler) : channelFailuresCtes(schema)}, grouped AS (
  SELECT d.channel,
         d.last_error AS error,
         a.place,
         bool_or(d.capped) AS capped,
         max(a.ended_at) AS "lastAt",
         coalesce($lane::text, CASE WHEN min(d.lane) = max(d.lane) THEN nullif(min(d.lane), '') END) AS lane,
         CASE WHEN ${isHandlerChannelSql('d.channel')} AND min(${handlerName}) = max(${handlerName})
              THEN min(${handlerName}) END AS handler,
         $isOwnFirst::boolean
           AND (${isHandlerChannelSql('d.channel')} OR a.place IS NOT NULL OR max(d.lane) = '') AS is_first,
         count(*) FILTER (WHERE d.status = 'pending')::integer AS retrying,
         count(*) FILTER (WHERE d.status = 'failed')::integer AS failed,
         (array_agg(d.id ORDER BY a.ended_at DESC NULLS LAST))[1] AS id
    FROM seen d
    LEFT JOIN LATERAL (${lastFailureSql(schema, 'a.place, a.ended_at')}) a ON true
   WHERE d.status <> 'pending'
      OR d.last_error <> '${shutdownKind}'
   GROUP BY d.channel, d.last_error, a.place
   ORDER BY is_first DESC, count(*) DESC, d.channel, d.last_error, a.place
   LIMIT $limit
)
SELECT g.channel,
       g.lane,
       g.handler,
       g.error,
       g.place,
       g.retrying,
       g.failed,
       g.capped,
       g."lastAt",
       g.id AS "deliveryId",
       a.error_class AS "errorClass",
       CASE WHEN $withDetails THEN a.details ELSE a.details - 'message' - 'stack' END AS details
  FROM grouped g
 CROSS JOIN LATERAL (SELECT g.id, g.error AS last_error) d
  LEFT JOIN LATERAL (${lastFailureSql(schema, 'a.error_class, a.details')}) a ON true
 ORDER BY g.is_first DESC, g.retrying + g.failed DESC, g.channel, g.error, g.place`,
  );
