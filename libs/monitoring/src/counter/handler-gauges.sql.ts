// One statement reads all handlers. A handler has 25 series, so that 100 handlers stay below 3,000.
import { isPaused, laneHeld } from '../../../queue/src';
import { backlogsSql } from '../backlog/backlog.sql';
import { jsonArraySql } from './gauges.sql';
import { isDown } from '../receivers/receivers.sql';

/**
 * SQL condition: the handler `known` is on hold for more than another minute. Shorter holds are ignored, because a rate
 * limit holds its handler for moments, and the gauge of its backlog must not flicker. The minute also lets a worker
 * start in time.
 */
const isHeldForLong = (schema: string): string =>
  laneHeld(schema, 'known.channel', 'known.lane', `h.held_until > now() + interval '1 minute'`);

/**
 * SQL expression: the start of the last ten-minute period in which the handler `known` had attempts of a kind. It
 * covers a handler that has no row as a receiver.
 *
 * @param attempts an SQL expression that counts those attempts in the row `c` of `delivery_counts`
 */
const lastActivePeriodSql = (schema: string, attempts: string): string => `(
  SELECT c.at
    FROM ${schema}.delivery_counts c
   WHERE c.channel = known.channel
     AND c.lane BETWEEN known.lane AND known.lane
     AND ${attempts} > 0
   ORDER BY c.lane DESC, c.at DESC
   LIMIT 1)`;

/**
 * SQL expression: when the handler `known` last succeeded. It is 1970 if only failures are known, and null if no
 * attempt is.
 */
const lastSuccessSql = (schema: string): string => `coalesce(
  r.last_success_at,
  ${lastActivePeriodSql(schema, 'c.succeeded')},
  CASE WHEN coalesce(r.last_failure_at, ${lastActivePeriodSql(schema, 'c.retried + c.failed')}) IS NOT NULL
       THEN 'epoch'::timestamptz END)`;

/** A query for the state of each handler that a process has reported. Other lanes never become labels. */
const handlerStatesSql = (schema: string): string => `
WITH known AS (
  SELECT h.channel, h.name AS lane, bool_or(h."isRun" OR h.subscribed) AS is_in_use
    FROM jsonb_to_recordset(${schema}.stored_handlers())
      AS h (channel text, name text, subscribed boolean, "isRun" boolean)
   GROUP BY h.channel, h.name
)
SELECT known.channel,
       known.lane AS handler,
       known.is_in_use AS "isInUse",
       ${isHeldForLong(schema)} AS "isHeld",
       ${isPaused(schema, 'known')} AS paused,
       CASE WHEN ${isDown('r')} THEN date_part('epoch', now() - r.failing_since) ELSE 0 END AS "failingFor",
       date_part('epoch', ${lastSuccessSql(schema)}) AS "lastSuccess"
  FROM known
  LEFT JOIN LATERAL (
    SELECT * FROM ${schema}.delivery_receivers r
     WHERE r.channel = known.channel AND r.lane = known.lane LIMIT 1) r ON true
 ORDER BY known.channel, known.lane`;

/** A query for one row with the `handlers`, and the `backlogs` that their gauges still need. $1 uncounted channels */
export const handlerGaugesSql = (schema: string): string => `
SELECT ${jsonArraySql(handlerStatesSql(schema))} AS handlers, (${backlogsSql(schema)}) AS backlogs`;
