import {
  afterTenantsOf,
  inTenantsOfHandler,
  isTenantOfHandler,
  laneHeld,
  lanePaused,
  isHandlerChannelSql,
  unfinished,
  unleased,
  pendingIndexes,
} from '../../../queue/src';
import { handlerPlansSql, longAttemptMs } from './handler-plans.sql';

/** The most lanes, and the most ordering keys, that are checked for overdue deliveries. */
const maxCheckedLanesOrKeys = 1_000;
/** The most deliveries per lane that are searched for one that is being sent. */
const maxSearchedPerLane = 100;
/**
 * The most tenants of one handler that are checked for overdue deliveries, so that they don't hide other handlers.
 * Their stored names begin with the handler's name.
 */
const maxCheckedTenants = 100;
/** SQL condition: no worker holds a lease on the delivery `d`. */
const unclaimed = unleased('d');
/** SQL condition: `d` is in the index of pending deliveries that have a lane and no ordering key. */
const inLane = pendingIndexes.inLane.where;

/**
 * Defines two expressions for WITH RECURSIVE: the `lanes` of a channel that have unordered deliveries, and the `heads`
 * of its ordering keys.
 */
const lanesAndHeadsSql = (schema: string, channel: string): string => `lanes AS (
  (SELECT d.tenant, d.lane, 1 AS lookups, 1 AS nth FROM ${schema}.deliveries d
    WHERE d.channel = ${channel} AND ${inLane} ORDER BY d.tenant, d.lane LIMIT 1)
  UNION ALL
  SELECT n.tenant, n.lane, lanes.lookups + 1,
         CASE WHEN ${isTenantOfHandler('n.tenant', 'lanes.lane')} AND n.lane = lanes.lane
              THEN lanes.nth + 1 ELSE 1 END
    FROM lanes CROSS JOIN LATERAL (
      SELECT d.tenant, d.lane FROM ${schema}.deliveries d
       WHERE d.channel = ${channel} AND ${inLane}
         AND (d.tenant, d.lane) > (CASE WHEN lanes.nth < ${maxCheckedTenants} THEN lanes.tenant
                                        ELSE ${afterTenantsOf('lanes.lane')} END,
                                   lanes.lane)
       ORDER BY d.tenant, d.lane LIMIT 1) n
   WHERE lanes.lookups < ${maxCheckedLanesOrKeys}
), heads AS (
  (SELECT d.ordering_key, d.status, d.due_at, ${unclaimed} AS unclaimed, d.lane, 1 AS lookups FROM ${schema}.deliveries d
    WHERE d.channel = ${channel} AND ${unfinished('d')} ORDER BY d.ordering_key, d.ordinal LIMIT 1)
  UNION ALL
  SELECT n.ordering_key, n.status, n.due_at, n.unclaimed, n.lane, heads.lookups + 1
    FROM heads CROSS JOIN LATERAL (
      SELECT d.ordering_key, d.status, d.due_at, ${unclaimed} AS unclaimed, d.lane FROM ${schema}.deliveries d
       WHERE d.channel = ${channel} AND ${unfinished('d')} AND d.ordering_key > heads.ordering_key
       ORDER BY d.ordering_key, d.ordinal LIMIT 1) n
   WHERE heads.lookups < ${maxCheckedLanesOrKeys}
)`;

/**
 * Defines the WITH expression `planned`: the handlers that are making progress, and whose settings expect deliveries to
 * wait.
 */
const plannedHandlersSql = (schema: string, channel: string): string => `planned AS MATERIALIZED (
  SELECT p.name FROM (${handlerPlansSql(schema, channel)}) p
   WHERE ${isHandlerChannelSql(channel)}
     AND (coalesce(p."perSecond", p."lateAfter", p."globalConcurrency") IS NOT NULL
          OR p."sendTimeout" > ${longAttemptMs})
     AND (p."isPaced" OR p."makesProgress" OR p."takenSeats" > 0
          OR p.name IN (SELECT lane FROM heads WHERE NOT unclaimed))
)`;

/**
 * SQL condition: neither the settings of the lane's handler nor a rate limit explain the wait since `dueAt`. It checks
 * the age first, so a healthy queue never reads those.
 */
const isUnplanned = (schema: string, channel: string, dueAt: string, lane: string): string =>
  `(${dueAt} > now() - interval '10 s'
    OR (${lane} NOT IN (SELECT name FROM planned) AND NOT ${schema}.is_paced(${channel}, ${lane})))`;

/**
 * A query for how long the longest-waiting delivery has been due without being claimed, in seconds, or null. This
 * measures the workers, not the receivers. It ignores deliveries that wait for a retry, for an earlier delivery of
 * their key, for a paused lane, or for a lane whose receiver is busy with another delivery. It also ignores a handler
 * that works as planned, such as at its rate limit, and emails and endpoints that are paced. For a lane on hold, it
 * counts from when workers should have checked the lane again. Just after a hold, it counts from the hold's end.
 *
 * @param channel SQL expression
 */
export const overdueSql = (schema: string, channel = '$1'): string => `
WITH RECURSIVE ${lanesAndHeadsSql(schema, channel)}, ${plannedHandlersSql(schema, channel)}
SELECT extract(epoch FROM clock_timestamp() - least(
  (SELECT longest.due_at FROM (
     SELECT d.due_at FROM ${schema}.deliveries d
      WHERE d.channel = ${channel} AND ${pendingIndexes.plain.where} AND d.due_at <= now() AND ${unclaimed}
      ORDER BY d.due_at LIMIT 1) longest
    WHERE ${isUnplanned(schema, channel, 'longest.due_at', "''")}),
  (SELECT min(greatest(longest.due_at,
                       (SELECT h.held_until FROM ${schema}.delivery_lanes h
                         WHERE h.channel = ${channel} AND h.lane = lanes.lane)))
     FROM lanes CROSS JOIN LATERAL (
       SELECT d.due_at FROM ${schema}.deliveries d
        WHERE d.channel = ${channel} AND ${inLane} AND d.tenant = lanes.tenant AND d.lane = lanes.lane
          AND d.due_at <= now() AND ${unclaimed}
        ORDER BY d.due_at LIMIT 1) longest
    WHERE NOT ${lanePaused(schema, channel, 'lanes.lane')} AND NOT ${laneHeld(schema, channel, 'lanes.lane')}
      AND ${isUnplanned(schema, channel, 'longest.due_at', 'lanes.lane')} AND lanes.lane NOT IN (
        SELECT busy.lane FROM lanes busy WHERE EXISTS (
          SELECT FROM (
            SELECT ${unclaimed} AS unclaimed FROM ${schema}.deliveries d
             WHERE d.channel = ${channel} AND ${inLane} AND d.tenant = busy.tenant AND d.lane = busy.lane
             ORDER BY d.due_at LIMIT ${maxSearchedPerLane}) first
           WHERE NOT first.unclaimed))),
  (SELECT min(h.look_at) FROM ${schema}.delivery_lanes h
    WHERE h.channel = ${channel} AND h.look_at <= now() AND NOT ${lanePaused(schema, channel, 'h.lane')}
      AND (EXISTS (SELECT FROM ${schema}.deliveries d
                    WHERE d.channel = ${channel} AND ${pendingIndexes.parked.where} AND d.lane = h.lane)
           OR ${isHandlerChannelSql('h.channel')} AND EXISTS (
             SELECT FROM ${schema}.deliveries d
              WHERE d.channel = ${channel} AND ${inLane} AND ${inTenantsOfHandler('h.lane')}
                AND d.due_at <= now() AND ${unclaimed}))),
  (SELECT min(heads.due_at) FROM heads
    WHERE heads.status = 'pending' AND heads.due_at <= now() AND heads.unclaimed
      AND NOT ${lanePaused(schema, channel, 'heads.lane')} AND NOT ${laneHeld(schema, channel, 'heads.lane')}
      AND ${isUnplanned(schema, channel, 'heads.due_at', 'heads.lane')})
))::float8 AS overdue`;
