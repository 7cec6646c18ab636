// The statements that begin and end the holds of lanes, which `LaneHolds` defines. `lane-row.sql.ts` explains the
// columns, such as `turn_at` (the next probe) and `look_at` (the workers' next check).
import { NamedSql } from '../../database/connections/named-sql';
import { holdOfLaneSql, probeCount } from './lane-row.sql';

/** SQL condition in `ON CONFLICT`: the stored hold `l` has not ended when the new one begins, which thus extends it. */
const isStillHeld = 'l.held_until > excluded.held_since';

/**
 * Holds a lane for all processes. The longest request counts, and requests that end within half a second of each other
 * are treated as one. While a lane is held, another request doesn't postpone the next probe. A receiver's request
 * replaces a hold after timeouts.
 *
 * The statement leaves `tenant` empty: nothing reads it, and a late answer would store the name of a tenant that has
 * been erased. Like {@link endHolds}, it locks one row and commits, so it has no other lock while it waits.
 *
 * `$deliveryId` is the delivery whose attempt asks for the hold, or null. The hold is dropped if the lane was restarted
 * during that attempt, which a restart marks by setting the delivery's `planned_at` to the present.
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
       held_since = CASE WHEN ${isStillHeld} THEN l.held_since ELSE excluded.held_since END,
       turn_at = CASE WHEN ${isStillHeld} THEN l.turn_at ELSE excluded.turn_at END,
       ${probeCount} = CASE WHEN ${isStillHeld} THEN l.${probeCount} ELSE 0 END
 WHERE l.held_until < greatest(excluded.held_since, excluded.held_until - interval '0.5 s')
    OR (l.reason = 'timeouts' AND excluded.reason = 'retry_after')`,
);

/** A fitted hold lasts this many times the age of the outage. */
const holdGrowthFactor = 4;

/** The next probe of a fitted hold comes after the age of the outage, divided by this. */
const probeDelayDivisor = 3;

/**
 * Fits a hold whose receiver has named no delay to the age of the outage. The hold grows quickly, because its end
 * releases a burst of requests. The next probe comes much sooner, so that a short outage causes only a short wait.
 *
 * It is separate from {@link holdLaneSql}, which must also work without rights on `delivery_receivers`. It finds the
 * row as {@link endHoldSql} does. `OFFSET 0` keeps the planner from merging the lookup of the receiver into the join.
 */
export const fitHoldSql = new NamedSql(
  ['channel', 'lane', 'minProbeDelayMs', 'maxHoldMs'],
  (schema) => `
INSERT INTO ${schema}.delivery_lanes AS l (channel, lane, reason, held_since, held_until, turn_at)
SELECT h.channel, h.lane, h.reason, h.held_since,
       now() + least(outage.age * ${holdGrowthFactor}, $maxHoldMs::float8 * interval '1 ms'),
       now() + greatest(outage.age / ${probeDelayDivisor}, $minProbeDelayMs::float8 * interval '1 ms')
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
