// Deliveries that wait in a held lane are parked: they leave the index that claims read, so that a claim takes the same
// time however many lanes are held. When the hold is over, workers unpark ("wake") them.
//
// The deliveries of handlers aren't parked. The index of parked deliveries has no tenant, so unparking could not serve
// their tenants round-robin. There are few handlers, and a scan skips a held one in one step. Only "send now"
// parks a handler's deliveries.
//
// `lane-row.sql.ts` explains the columns of a lane's row. All statements take the parameter `$channel`.
//
// A parked delivery always has a row in `delivery_lanes`, since workers find it only through that row. The row is
// deleted when nothing is parked any more. The statement that finds this out may have started before another one that
// parks deliveries has committed, so it also checks that the row has not changed since; see {@link lockDueLanesSql}.
// Clean-up inserts rows again that were deleted by hand or with their channel; see {@link restoreLanesSql}.
import { byId, laneConditions, unleased } from '../../core/delivery/row';
import { holdOfLaneSql, lastUnparkSize } from './lane-row.sql';

/** How many lanes one statement unparks. */
const maxUnparkedLanes = 100;
/** The slow start: a lane gets this many more unparked deliveries than twice its last number. */
const slowStartIncrement = 5;

/** The columns that identify one version of the lane's row `h`. */
export const versionColumns = 'h.ctid AS position, h.xmin AS version';

/**
 * A query that locks the row of a lane, which the statement has read as `seen` with {@link versionColumns}. It skips a
 * row that is locked, or has changed since the snapshot. So later parts of the statement find the row at its
 * `position`, which needs no index.
 */
export const lockSeenLaneSql = (schema: string, condition = 'true'): string => `
  SELECT h.ctid AS position, h.* FROM ${schema}.delivery_lanes h
   WHERE h.ctid = seen.position AND h.xmin = seen.version AND ${condition} FOR UPDATE SKIP LOCKED`;

/**
 * Common table expressions that lock the lanes whose next check (`look_at`) is due, and list them as `lane`. Lanes in
 * which deliveries were parked since the snapshot are left out, because parking changes their row. So the snapshot
 * contains every parked delivery of the locked lanes.
 *
 * @param holdCondition a condition on the lane's row `h`
 */
export const lockDueLanesSql = (
  schema: string,
  holdCondition: string,
  maxLanes: number,
): string => `seen AS MATERIALIZED (
  SELECT ${versionColumns}
    FROM ${schema}.delivery_lanes h
   WHERE h.channel = $channel AND h.look_at <= now() AND ${holdCondition}
   ORDER BY h.look_at
   LIMIT ${maxLanes}
), lane AS MATERIALIZED (
  SELECT h.* FROM seen CROSS JOIN LATERAL (${lockSeenLaneSql(schema)}) h
)`;

/**
 * Parks the deliveries that wait in held lanes. Rows that are being sent or locked stay as they are; the next claim
 * that finds them returns their lane again. Rows whose lease has expired are parked with their token, because probes
 * are only chosen from parked rows.
 *
 * $tenants and $lanes in pairs · $most maximum number of deliveries
 */
export const parkSql = (schema: string): string => `
WITH lane AS MATERIALIZED (
  SELECT found.tenant, h.lane, h.position
    FROM unnest($tenants::text[], $lanes::text[]) AS found (tenant, lane)
   CROSS JOIN LATERAL (${holdOfLaneSql(schema, '$channel', 'found.lane', `${versionColumns}, h.held_until`)}) seen
   CROSS JOIN LATERAL (${lockSeenLaneSql(schema, 'seen.held_until > now()')}) h
), waiting AS MATERIALIZED (
  SELECT r.id, lane.position
    FROM lane CROSS JOIN LATERAL (
      SELECT d.id
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel
         AND ${laneConditions('d').unparked}
         AND d.tenant = lane.tenant
         AND d.lane = lane.lane
         AND ${unleased('d')}
       ORDER BY d.due_at
       LIMIT $most
         FOR UPDATE OF d SKIP LOCKED) r
   LIMIT $most
), parked AS (
  UPDATE ${schema}.deliveries d SET parked = true FROM waiting WHERE ${byId('d', 'waiting.id')}
), noted AS (
  UPDATE ${schema}.delivery_lanes h
     SET parkings = (h.parkings + 1) % 1000000,
         look_at = least(h.look_at, h.turn_at)
   WHERE h.ctid = ANY (ARRAY (SELECT position FROM waiting))
)
SELECT count(*)::integer AS parked FROM waiting`;

/**
 * A query for the parked delivery of a lane that has been due longest.
 *
 * @param columns what to select from the delivery `d`
 */
export const firstParkedSql = (schema: string, lane: string, columns: string): string => `
      SELECT ${columns} FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').parked} AND d.lane = ${lane} ORDER BY d.due_at LIMIT 1`;

/**
 * A query for the number of deliveries to unpark in the lane `first`: its target `first.most`, minus those that already
 * wait unparked ahead of its first parked one.
 */
const unparkCountSql = (schema: string): string => `
      SELECT first.most - count(*) AS count
        FROM (SELECT FROM ${schema}.deliveries d
               WHERE d.channel = $channel
                 AND ${laneConditions('d').unparked}
                 AND d.tenant = first.tenant
                 AND d.lane = first.lane
                 AND d.due_at <= first.due_at
                 AND ${unleased('d')}
               LIMIT first.most) enough`;

/**
 * Unparks the deliveries of lanes whose hold has ended, those that have been due longest first. It also deletes the
 * rows of lanes without parked deliveries.
 *
 * This is a slow start. It unparks a few deliveries, in case the receiver still doesn't answer, and doubles their
 * number each time, until $perLane wait unparked. So a receiver that asks for a pause after every few requests doesn't
 * cause thousands of deliveries to be moved each time. Deliveries that are running, or due later than the parked ones,
 * don't count.
 *
 * Lanes are served round-robin: the next call begins with those that this one didn't reach.
 *
 * - `first` has a row for each locked lane: the `tenant` and `due_at` of its first parked delivery, or null without one,
 *   and in `most` how many of its deliveries should wait unparked.
 * - `waiting` locks the deliveries to unpark, and `woken` unparks them.
 * - `turned` moves the lanes to the end of the round, and `over` deletes those without parked deliveries.
 *
 * $perLane number of unparked deliveries per lane · $most maximum number of deliveries
 *
 * @param startsSlowly false for handlers, whose tenants are only served round-robin once all are unparked
 */
export const unparkSql = (schema: string, startsSlowly: boolean): string => `
WITH ${lockDueLanesSql(schema, 'h.held_until <= now()', maxUnparkedLanes)}, first AS MATERIALIZED (
  SELECT lane.lane, lane.position, d.tenant, d.due_at,
         least($perLane::integer, ${slowStartIncrement} + 2 * lane.${lastUnparkSize}) AS most
    FROM lane LEFT JOIN LATERAL (${firstParkedSql(schema, 'lane.lane', 'd.tenant, d.due_at')}) d ON true
), waiting AS MATERIALIZED (
  SELECT r.id, first.lane
    FROM first
   CROSS JOIN LATERAL (${startsSlowly ? unparkCountSql(schema) : 'SELECT $most::integer AS count'}) missing
   CROSS JOIN LATERAL (
      SELECT d.id FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').parked} AND d.lane = first.lane
       ORDER BY d.due_at
       LIMIT missing.count
         FOR UPDATE OF d SKIP LOCKED) r
   WHERE first.tenant IS NOT NULL
   LIMIT $most::integer
), woken AS (
  UPDATE ${schema}.deliveries d SET parked = false, ready_at = now() FROM waiting WHERE ${byId('d', 'waiting.id')}
), turned AS (
  UPDATE ${schema}.delivery_lanes l
     SET look_at = clock_timestamp(),
         ${lastUnparkSize} = CASE WHEN l.lane IN (SELECT lane FROM waiting) THEN first.most ELSE l.${lastUnparkSize} END
    FROM first
   WHERE l.ctid = first.position AND first.tenant IS NOT NULL
), over AS (
  DELETE FROM ${schema}.delivery_lanes l
   WHERE l.ctid = ANY (ARRAY (SELECT position FROM first WHERE tenant IS NULL))
)
SELECT count(*)::integer AS woken FROM waiting`;

/**
 * Inserts the missing rows of lanes with parked deliveries, as holds that have ended. Workers then unpark the
 * deliveries. Lanes and deliveries are read in one snapshot, so a lane whose row is about to be deleted has no parked
 * deliveries in it either. `EXCEPT` reads the held lanes once, whatever the statistics say.
 */
export const restoreLanesSql = (schema: string): string => {
  const next = (where: string): string => `
  SELECT d.channel, d.lane FROM ${schema}.deliveries d
   WHERE ${laneConditions('d').parked} AND ${where} ORDER BY d.channel, d.lane LIMIT 1`;
  return `
WITH RECURSIVE parked AS (
  (${next('true')})
  UNION ALL
  SELECT n.* FROM parked CROSS JOIN LATERAL (${next('(d.channel, d.lane) > (parked.channel, parked.lane)')}) n
)
INSERT INTO ${schema}.delivery_lanes (channel, lane, held_since, held_until, turn_at)
SELECT p.channel, p.lane, now(), now(), now()
  FROM (SELECT channel, lane FROM parked EXCEPT SELECT l.channel, l.lane FROM ${schema}.delivery_lanes l) p
ON CONFLICT DO NOTHING`;
};
