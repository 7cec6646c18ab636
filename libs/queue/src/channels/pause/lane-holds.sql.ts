import { isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { byId, laneConditions, unleased } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { lanePaused } from './channel-pauses';

/*
 * The statements behind the holds of lanes, which `LaneHolds` defines.
 *
 * Deliveries that wait in a held lane are parked: they leave the index that claims read, so that a claim takes the same
 * time however many lanes are held. When the hold is over, workers unpark ("wake") them.
 *
 * The deliveries of handlers aren't parked. The index of parked deliveries has no tenant, so unparking could not serve
 * their tenants round-robin. There are few handlers, and a scan skips a held one in one step. Only "send now"
 * parks a handler's deliveries.
 *
 * A parked delivery always has a row in `delivery_lanes`, since workers find it only through that row. The row is
 * deleted when nothing is parked any more. The statement that finds this out may have started before another one that
 * parks deliveries has committed, so it also checks that the row has not changed since; see {@link lockDueLanesSql}.
 * Clean-up inserts rows again that were deleted by hand or with their channel; see {@link restoreLanesSql}.
 *
 * The columns of `delivery_lanes` that schedule this work:
 *
 * - `turn_at`: when the next probe is due
 * - `look_at`: when workers next check the lane, to probe it or to unpark its deliveries
 * - `probes`: the number of probes during the hold; afterwards, the size of the last batch that was unparked
 * - `parkings`: a version counter, which changes whenever deliveries of the lane are parked
 */

/**
 * A query for a lane's row `h`, to be used as a subquery. If the statistics call the table empty, an equality of the
 * lane lets the planner read the whole channel in the index of `look_at`. Only the primary key has the order that this
 * range asks for.
 *
 * @param lane an SQL expression
 */
export const holdOfLaneSql = (schema: string, channel: string, lane: string, columns = 'h.*'): string => `
  SELECT ${columns} FROM ${schema}.delivery_lanes h
   WHERE h.channel = ${channel} AND h.lane BETWEEN ${lane} AND ${lane} ORDER BY h.lane LIMIT 1`;

/**
 * SQL condition: the channel has a lane whose next check (`look_at`) is due. The order leads the planner to the index
 * of `look_at`, and `OFFSET` keeps `EXISTS` from dropping it.
 *
 * @param holdCondition a further condition on the lane's row `h`
 */
export const anyLaneDue = (schema: string, channel: string, holdCondition = 'true'): string => `EXISTS (
  SELECT FROM ${schema}.delivery_lanes h
   WHERE h.channel = ${channel} AND h.look_at <= now() AND ${holdCondition} ORDER BY h.look_at LIMIT 1 OFFSET 0)`;

/** The columns that identify one version of the lane's row `h`. */
const versionColumns = 'h.ctid AS position, h.xmin AS version';

/**
 * A query that locks the row of a lane, which the statement has read as `seen` with {@link versionColumns}. It skips a
 * row that is locked, or has changed since the snapshot. So later parts of the statement find the row at its
 * `position`, which needs no index.
 */
const lockSeenLaneSql = (schema: string, condition = 'true'): string => `
  SELECT h.ctid AS position, h.* FROM ${schema}.delivery_lanes h
   WHERE h.ctid = seen.position AND h.xmin = seen.version AND ${condition} FOR UPDATE SKIP LOCKED`;

/**
 * SQL condition: the lane is on hold. A hold ends at `held_until`, which is moved to the present to end it early.
 *
 * @param lane an SQL expression
 * @param holdCondition a further condition on the hold `h`
 */
export const laneHeld = (schema: string, channel: string, lane: string, holdCondition = 'true'): string =>
  `(${lane} <> ''
    AND (${holdOfLaneSql(schema, channel, lane, `h.held_until > now() AND ${holdCondition}`)}) IS TRUE)`;

/** An SQL interval: holds up to this length count as short. A rate limit holds its lane often, but never this long. */
const shortHoldInterval = `interval '5 s'`;

/** SQL condition: the hold with this alias lasts more than five seconds from its start to its end. */
export const isLongHold = (alias: string): string => `${alias}.held_until > ${alias}.held_since + ${shortHoldInterval}`;

/**
 * SQL condition: more than five seconds are left of the hold with this alias. With less, parking and probes cost more
 * than they save.
 */
export const isFarFromOver = (alias: string): string => `${alias}.held_until > now() + ${shortHoldInterval}`;

/**
 * SQL condition: the delivery `d` waits for a long hold of its handler. In another channel, it would be parked. The
 * lanes are collected in an array, because the planner always assumes that an array is short, and so hashes it once.
 *
 * @param holdCondition a further condition on the hold `h`
 */
export const inHeldHandler = (
  schema: string,
  channel: string,
  holdCondition = 'true',
): string => `d.lane IN (SELECT unnest(ARRAY (
  SELECT h.lane FROM ${schema}.delivery_lanes h
   WHERE ${isHandlerChannelSql(channel)}
     AND h.channel = ${channel}
     AND h.held_until > now()
     AND ${isLongHold('h')}
     AND ${holdCondition})))`;

/**
 * Holds a lane for all processes. The longest request counts, and requests that end within half a second of each other
 * are treated as one. While a lane is held, another request doesn't postpone the next probe. A receiver's request
 * replaces a hold after timeouts.
 *
 * The statement leaves `tenant` empty: nothing reads it, and a late answer would store the name of a tenant that has
 * been erased. Like {@link endHolds}, it locks one row and commits, so it has no other lock while it waits.
 *
 * `$deliveryId` is the delivery whose attempt asks for the hold, or null. The hold is dropped if the lane was restarted
 * during that attempt.
 */
export const holdLaneSql = new NamedSql(
  ['channel', 'lane', 'durationMs', 'firstProbeDelayMs', 'reason', 'deliveryId'],
  (schema) => `
INSERT INTO ${schema}.delivery_lanes AS l (channel, lane, reason, held_since, held_until, turn_at, look_at)
SELECT $channel, $lane, $reason, now, until, turn, least(until, turn)
  FROM (SELECT clock_timestamp() AS now) clock
 CROSS JOIN LATERAL (
    SELECT now + $durationMs::float8 * interval '1 ms' AS until,
           now + $firstProbeDelayMs::float8 * interval '1 ms' AS turn) ends
 WHERE coalesce((SELECT d.planned_at FROM ${schema}.deliveries d WHERE d.id = $deliveryId::uuid), 'infinity')
       > clock.now
ON CONFLICT (channel, lane) DO UPDATE
   SET held_until = excluded.held_until,
       look_at = least(l.look_at, excluded.held_until),
       reason = excluded.reason,
       held_since = CASE WHEN l.held_until > excluded.held_since THEN l.held_since ELSE excluded.held_since END,
       turn_at = CASE WHEN l.held_until > excluded.held_since THEN l.turn_at ELSE excluded.turn_at END,
       probes = CASE WHEN l.held_until > excluded.held_since THEN l.probes ELSE 0 END
 WHERE l.held_until < greatest(excluded.held_since, excluded.held_until - interval '0.5 s')
    OR (l.reason = 'timeouts' AND excluded.reason = 'retry_after')`,
);

/**
 * Fits a hold whose receiver has named no delay to the age of the outage. The hold grows quickly, because its end
 * releases a burst of requests. The next probe comes much sooner, so that a short outage causes only a short wait.
 *
 * It is separate from {@link holdLaneSql}, which must also work without rights on `delivery_receivers`. It finds the
 * row as {@link endHoldSql} does.
 */
export const fitHoldSql = new NamedSql(
  ['channel', 'lane', 'minProbeDelayMs', 'maxHoldMs'],
  (schema) => `
INSERT INTO ${schema}.delivery_lanes AS l (channel, lane, reason, held_since, held_until, turn_at)
SELECT h.channel, h.lane, h.reason, h.held_since,
       now() + least(outage.age * 4, $maxHoldMs::float8 * interval '1 ms'),
       now() + greatest(outage.age / 3, $minProbeDelayMs::float8 * interval '1 ms')
  FROM (${holdOfLaneSql(schema, '$channel', '$lane')}) h
 CROSS JOIN LATERAL (
    SELECT now() - r.failing_since AS age
      FROM ${schema}.delivery_receivers r WHERE r.channel = $channel AND r.lane = $lane OFFSET 0) outage
 WHERE outage.age IS NOT NULL AND h.held_until > now()
ON CONFLICT (channel, lane) DO UPDATE
   SET held_until = greatest(l.held_until, excluded.held_until),
       turn_at = least(l.turn_at, excluded.turn_at),
       look_at = least(l.look_at, excluded.turn_at)
 WHERE l.held_until > clock_timestamp()`,
);

/** The assignments that end the hold `l`. */
const holdEndsNow = 'held_until = least(l.held_until, clock_timestamp()), look_at = clock_timestamp()';

/**
 * An UPDATE that ends the holds of lanes now, for all processes. Workers then unpark the lanes' deliveries.
 *
 * @param laneCondition chooses the rows `l` of `delivery_lanes`
 * @param from for example `FROM retried`
 */
export const endHolds = (schema: string, laneCondition: string, from = ''): string =>
  `UPDATE ${schema}.delivery_lanes l SET ${holdEndsNow} ${from} WHERE ${laneCondition}`;

/**
 * Ends the hold of a lane. Unlike an UPDATE, the conflict always finds the row by its primary key. If the row was
 * deleted meanwhile, this inserts a hold that has ended, which workers delete again.
 *
 * If `$reason` is null, it ends a hold with any reason.
 */
export const endHoldSql = new NamedSql(
  ['channel', 'lane', 'reason'],
  (schema) => `
INSERT INTO ${schema}.delivery_lanes AS l (channel, lane, held_since, held_until, turn_at)
SELECT h.channel, h.lane, now(), now(), now() FROM (${holdOfLaneSql(schema, '$channel', '$lane')}) h
 WHERE $reason::text IS NULL OR h.reason = $reason
ON CONFLICT (channel, lane) DO UPDATE SET ${holdEndsNow} WHERE $reason::text IS NULL OR l.reason = $reason`,
);

/**
 * Returns the time in ms until the first of these lanes may send again, or null if all are paused or held for another
 * reason than their rate. A lane whose hold has just ended may send at once.
 *
 * A rate limit holds its lane with the reason `postponed`, as the application's own postponements do. Its hold is
 * recognised by ending near the next free permit, or earlier. The pauses of a learned rate are not in `next_at`.
 */
export const rateHoldsSql = new NamedSql(
  ['channel', 'lanes', 'rateKeys'],
  (schema) => `
SELECT min(coalesce(date_part('epoch', h.held_until - now()) * 1000, 0)) AS wait_ms
  FROM unnest($lanes::text[], $rateKeys::text[]) AS given (lane, rate_key)
  LEFT JOIN LATERAL (${holdOfLaneSql(schema, '$channel', 'given.lane')}) h ON h.held_until > now()
  LEFT JOIN LATERAL (SELECT * FROM ${schema}.webhook_paces WHERE id = given.rate_key OFFSET 0) pace ON true
 WHERE NOT ${lanePaused(schema, '$channel', 'given.lane')}
   AND (h.lane IS NULL
        OR h.reason = 'postponed'
           AND NOT (${isLongHold('h')})
           AND (h.held_until < pace.next_at + interval '1 s' OR pace.learned IS NOT NULL))`,
);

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
 * $perLane number of unparked deliveries per lane · $most maximum number of deliveries
 *
 * @param startsSlowly false for handlers, whose tenants are only served round-robin once all are unparked
 */
export const unparkSql = (schema: string, startsSlowly: boolean): string => `
WITH ${lockDueLanesSql(schema, 'h.held_until <= now()', 100)}, first AS MATERIALIZED (
  SELECT lane.lane, lane.position, d.tenant, d.due_at, least($perLane::integer, 5 + 2 * lane.probes) AS most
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
         probes = CASE WHEN l.lane IN (SELECT lane FROM waiting) THEN first.most ELSE l.probes END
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

/**
 * Common table expressions that choose the probes among the deliveries that a claim has locked. `due` lists what may be
 * claimed: all that are not in a held lane, all that would expire during the hold, and one probe for each held lane
 * whose next probe is due. The following probe is scheduled in the same commit, so that two processes never probe a
 * lane at the same time.
 *
 * @param locked the name of the expression with the locked deliveries: `id`, `lane`, `due_at`, `held` (the lane is on
 *   hold) and `late` (the delivery would expire during the hold)
 * @param probeDelays the SQL parameter with the delays before the probes, from `Probing`
 */
export const chooseProbesSql = (schema: string, locked: string, probeDelays: string): string => `
-- The oldest delivery of each held lane whose next probe is due. The lane's row is locked.
chosen_probes AS MATERIALIZED (
  SELECT oldest.id, h.lane, h.position
    FROM (SELECT DISTINCT ON (lane) id, lane FROM ${locked} WHERE held AND NOT late ORDER BY lane, due_at) oldest
   CROSS JOIN LATERAL (${holdOfLaneSql(schema, '$channel', 'oldest.lane', `${versionColumns}, h.turn_at`)}) seen
   CROSS JOIN LATERAL (${lockSeenLaneSql(schema, 'seen.turn_at <= now()')}) h
),
-- Plans the following probe of those lanes.
next_probes AS (
  UPDATE ${schema}.delivery_lanes h
     SET turn_at = clock_timestamp()
           + (${probeDelays}::float8[])[least(least(h.probes, 1000) + 2, cardinality(${probeDelays}::float8[]))]
           * interval '1 ms',
         probes = least(h.probes, 1000) + 1
    FROM chosen_probes
   WHERE h.ctid = chosen_probes.position
),
-- The deliveries to lease.
due AS MATERIALIZED (
  SELECT * FROM ${locked} WHERE NOT held OR late OR id IN (SELECT id FROM chosen_probes)
)`;
