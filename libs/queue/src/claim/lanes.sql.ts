import { byId, claimable, claimedColumns, laneConditions, stillPending, unleased } from '../delivery/row';
import { channelPaused, lanePaused } from '../pause/channel-pauses';
import { seenLanes, takeTurnsSql } from '../pause/lane-holds.sql';
import { crashed, dueColumns, lease, unsynced } from './claim.sql';
import { floorOfPlace } from './floor-ranges.sql';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import {
  closedSql,
  firstBecameDue,
  isHeldLong,
  readyInLane,
  reportSql,
  scanIndex,
  scanSql,
  takenIds,
} from './scan.sql';
import { inPlace, type ScanLayout } from './scan-layout.sql';

/** A visit costs as much as stepping over dozens of rows, so scans skip the lanes in which everything is being sent. */
const waitsInLane = `${readyInLane} AND ${unleased('d')}`;

const anyParked = (schema: string): string =>
  `EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $channel AND ${laneConditions('d').parked})`;

/** The deliveries of a lane that have been due longest. */
const longestDue = (schema: string, inLane: string, columns: string, and = 'true'): string => `
                  SELECT ${columns} FROM ${schema}.deliveries d
                   WHERE d.channel = $channel AND ${readyInLane} AND ${inLane} AND ${claimable('d')} AND ${and}
                   ORDER BY d.due_at LIMIT state.allowed + 1`;

/** Their positions. Of an unknown lane it reads only the first ones, since a backlog for other processes can be long. */
function dueInLane(schema: string, layout: ScanLayout, known: string | undefined, floors?: 'due_at'): string {
  const inLane = `${inPlace(layout)}${floors ? ` AND d.due_at >= ${floorOfPlace(layout)}` : ''}`;
  const found = (query: string): string =>
    `1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (${query}) ELSE '{}' END AS found`;
  if (known === undefined) return `SELECT ${found(longestDue(schema, inLane, 'd.ctid'))}, NULL AS unknown`;
  const first = longestDue(
    schema,
    inLane,
    `d.ctid, ${mayTake(known)} AS may`,
    `(${mayTake(known)} OR NOT ${knowsLane(known, `place.${layout.member}`)})`,
  );
  return `SELECT ${found(`SELECT ctid FROM (${first}) d WHERE may`)},
         (SELECT min(destination) FROM (${longestDue(schema, inLane, 'd.lane, d.destination')}) d WHERE NOT ${canRun(known)}) AS unknown`;
}

/**
 * Claims unordered deliveries, tenant by tenant and lane by lane, longest due first within each lane.
 *
 * Held lanes are skipped and reported, so that their deliveries can be parked. Then the next claim doesn't find them. `probesDue` and
 * `anyParked` say whether {@link claimHeldSql} may have work, and `holdsOver` whether `wakeSql` has.
 *
 * Lock and lease find a row by the position (`ctid`) at which the scan saw it, which saves two look-ups in the primary key. If the row
 * has changed since, both follow it to its newest version, or the lock skips it, depending on the release of PostgreSQL.
 *
 * @param known the parameter with `Channel.knownWork`, if any
 * @param floors see `scanIndex`. It also adds $anyParked, because the index of parked deliveries can't have a floor
 */
export function claimLanesSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  floors?: 'due_at',
): string {
  const index = scanIndex(schema, layout, waitsInLane, floors);
  return `
WITH RECURSIVE ${scanSql(schema, layout, index, dueInLane(schema, layout, known, floors), closedSql(layout, known, `state.paused OR NOT ${isHeldLong}`), unsynced)}, due AS MATERIALIZED (
  SELECT found.id AS position, ${dueColumns}
    FROM (${takenIds}) found JOIN ${schema}.deliveries d ON d.ctid = found.id
   WHERE ${stillPending('d')} AND ${claimable('d')}
     FOR UPDATE OF d SKIP LOCKED
), ${crashed(schema)}, claimed AS (${lease(schema, claimedColumns, [], 'd.ctid = due.position')}
)${reportSql(
    index,
    `NOT paused AND ${isHeldLong} AS "toPark", unknown`,
    `EXISTS (SELECT FROM ${schema}.delivery_lanes h
            WHERE h.channel = $channel AND h.look_at <= now() AND h.held_until > now()) AS "probesDue",
   EXISTS (SELECT FROM ${schema}.delivery_lanes h
            WHERE h.channel = $channel AND h.look_at <= now() AND h.held_until <= now()) AS "holdsOver",
   ${floors ? '$anyParked::boolean' : anyParked(schema)} AS "anyParked"`,
  )}`;
}

const atLatestNow = (time: string): string => `(extract(epoch FROM least(now(), ${time})) * 1000000)::float8`;

/** Finds where the waiting deliveries of busy lanes begin, and returns a `Measured`. $tenants and $lanes have an entry for each */
export const measureFloorsSql = (schema: string): string => `
SELECT (SELECT coalesce(json_agg(${atLatestNow('first.due_at')} ORDER BY busy.nth), '[]')
          FROM unnest($tenants::text[], $lanes::text[]) WITH ORDINALITY AS busy (tenant, lane, nth) LEFT JOIN LATERAL (
            SELECT d.due_at FROM ${schema}.deliveries d
             WHERE d.channel = $channel AND ${waitsInLane} AND d.tenant = busy.tenant AND d.lane = busy.lane
             ORDER BY d.due_at LIMIT 1) first ON true) AS floors,
       ${atLatestNow(firstBecameDue(schema))} AS "scheduledFrom", ${anyParked(schema)} AS "anyParked",
       ${atLatestNow('NULL')} AS now, current_setting('server_encoding') = 'UTF8' AS "isUtf8"`;

/**
 * Claims the parked deliveries that may be sent despite the hold of their lane. From each lane whose next probe is due, it takes
 * the delivery that has been due longest, to find out whether the receiver is back. It also takes deliveries that would expire
 * during the hold, so that each is attempted at least once.
 *
 * Lanes without a probe are looked at again when one may be due. Deliveries of paused lanes are woken instead, because they would
 * otherwise be found each time.
 *
 * $lateAfter, $lateBefore and $waits from `Probing` · $groupLimits and $anyGroup from `Limits`
 */
export const claimHeldSql = (schema: string, known: string | undefined, layout: ScanLayout): string => `
WITH ${seenLanes(schema, 'h.held_until > now()', 200)}, first AS MATERIALIZED (
  SELECT lane.lane, lane.turn_at, lane.held_until, d.id, d.tenant, d.due_at
    FROM lane LEFT JOIN LATERAL (
      SELECT d.id, d.${layout.group} AS tenant, d.due_at FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').parked} AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), late AS MATERIALIZED (
  (SELECT d.id, d.${layout.group} AS tenant FROM ${schema}.deliveries d
    WHERE d.channel = $channel AND d.status = 'pending' AND d.parked AND d.waiting_since <= now() - $lateAfter::float8 * interval '1 ms'
      AND ${claimable('d')}
    ORDER BY d.waiting_since LIMIT 1000)
  UNION
  (SELECT d.id, d.${layout.group} AS tenant FROM ${schema}.deliveries d
    WHERE d.channel = $channel AND d.status = 'pending' AND d.parked AND d.deadline IS NOT NULL
      AND d.deadline <= now() + $lateBefore::float8 * interval '1 ms' AND ${claimable('d')}
    ORDER BY d.deadline LIMIT 1000)
), wanted AS MATERIALIZED (
  SELECT id, late, tenant, row_number() OVER (PARTITION BY tenant ORDER BY late DESC) AS nth
    FROM (SELECT id, tenant, true AS late FROM late
           UNION ALL
          SELECT id, tenant, false FROM first
           WHERE turn_at <= now() AND due_at <= now() AND id NOT IN (SELECT id FROM late)) either
   WHERE NOT ${channelPaused(schema, '$channel')} AND ${unsynced}
), locked AS MATERIALIZED (
  SELECT d.lane, true AS held, wanted.late, ${lanePaused(schema, '$channel', 'd.lane')} AS paused, ${dueColumns}
    FROM wanted JOIN ${schema}.deliveries d ON ${byId('d', 'wanted.id')}
   WHERE wanted.nth <= coalesce(($groupLimits::jsonb->wanted.tenant->>0)::integer, $anyGroup::integer)
     AND ${stillPending('d')} AND d.parked AND ${claimable('d')} AND ${mayTake(known)}
   LIMIT $slots
     FOR UPDATE OF d SKIP LOCKED
), free AS (
  SELECT * FROM locked WHERE NOT paused
), ${takeTurnsSql(schema, 'free', '$waits')}, ${crashed(schema)}, claimed AS (${lease(schema, `${claimedColumns}, due.held`)}
), woken AS (
  UPDATE ${schema}.deliveries d SET parked = false FROM locked WHERE locked.paused AND ${byId('d', 'locked.id')}
), rested AS (
  UPDATE ${schema}.delivery_lanes h
     SET look_at = least(h.held_until, greatest(first.turn_at, coalesce(first.due_at, 'infinity'), now() + interval '1 s'))
    FROM first
   WHERE h.channel = $channel AND h.lane = first.lane AND first.lane NOT IN (SELECT lane FROM turn)
)
SELECT * FROM claimed`;
