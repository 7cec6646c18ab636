import { byId, claimable, claimedColumns, stillPending } from '../../core/delivery/row';
import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { firstParkedSql, lockDueLanesSql } from '../../channels/pause/parking.sql';
import { chooseProbesSql } from '../../channels/pause/probes.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql, asyncCommit } from './claim.sql';
import { knowsLane, mayTake } from './known-work.sql';
import { lateTimes, maxLateRows } from './last-chance.sql';
import type { ScanLayout } from './scan-layout.sql';
import { heldHandlerQueries, noUnparkedQueries } from './held-handlers.sql';

/** How many held lanes one claim checks at most. */
const maxCheckedLanes = 200;

/**
 * Claims the unordered deliveries that may be sent despite the hold of their lane. From each lane whose next probe is
 * due, it takes the delivery that has been due longest, to find out whether the receiver is back. It also takes
 * deliveries that would expire during the hold, so that each is attempted at least once.
 *
 * Lanes without a probe are looked at again when one may be due. For a handler, that is every second, because no
 * parking announces its new deliveries. Deliveries of paused lanes are woken instead, because they would otherwise be
 * found each time.
 *
 * In a lane's row `h` of `delivery_lanes`, `turn_at` is the time of the next probe, and `look_at` that of the next
 * check.
 *
 * $late and $waits from `Probing` · $groupLimits and $defaultGroupCapacity from `Limits`
 *
 * @param known the SQL parameter that lists what this process can run; see `known-work.sql.ts`
 */
export function claimHeldSql(schema: string, known: string | undefined, layout: ScanLayout): string {
  const parks = !layout.groupsAreHandlers;
  const unparked = parks ? noUnparkedQueries : heldHandlerQueries(schema, known);
  const parkedProbes = 'SELECT id, group_key FROM first_parked WHERE turn_at <= now() AND due_at <= now()';
  const probes = [parkedProbes, ...unparked.probes].join(' UNION ALL ');
  const late = [...lateParkedQueries(schema, layout), ...unparked.late].join(' UNION ');
  const firstParked = firstParkedSql(schema, 'lane.lane', `d.id, d.${layout.group} AS group_key, d.due_at`);
  const groupLimit = '$groupLimits::jsonb->wanted.group_key';
  const groupCapacity = `coalesce((${groupLimit}->>'capacity')::integer, $defaultGroupCapacity::integer)`;
  const firstDueAt = parks ? `coalesce(first_parked.due_at, 'infinity')` : 'NULL';
  return `
WITH RECURSIVE
-- Locks the held lanes whose next check is due, and lists them as lane.
${lockDueLanesSql(schema, `h.held_until > now() AND ${knowsLane(known, 'h.lane')}`, maxCheckedLanes)},
-- Each of these lanes with its oldest parked delivery, if it has one.
first_parked AS MATERIALIZED (
  SELECT lane.lane, lane.position, lane.turn_at, lane.held_until, d.id, d.group_key, d.due_at
    FROM lane
    LEFT JOIN LATERAL (${firstParked}) d ON true
),
${unparked.tables}
-- The deliveries that would expire during their lane's hold.
late AS MATERIALIZED (${late}),
-- The late deliveries and the probes, numbered within each group with the late ones first.
wanted AS MATERIALIZED (
  SELECT id, late, group_key, row_number() OVER (PARTITION BY group_key ORDER BY late DESC) AS nth
    FROM (SELECT id, group_key, true AS late FROM late
           UNION ALL
          SELECT id, group_key, false FROM (${probes}) probe WHERE id NOT IN (SELECT id FROM late)) either
   WHERE NOT ${channelPaused(schema, '$channel')}
     AND ${asyncCommit}
),
-- Locks as many of them as their groups have capacity for.
locked AS MATERIALIZED (
  SELECT d.lane,
         true AS held,
         wanted.late,
         ${lanePaused(schema, '$channel', 'd.lane')} AS is_paused,
         ${dueColumns}
    FROM wanted
    JOIN ${schema}.deliveries d ON ${byId('d', 'wanted.id')}
   WHERE wanted.nth <= ${groupCapacity}
     AND ${stillPending('d')}
     AND ${parks ? 'd.parked' : 'true'}
     AND ${claimable('d')}
     AND ${mayTake(known)}
   LIMIT $slots::integer
     FOR UPDATE OF d SKIP LOCKED
),
-- Those whose lane is not paused.
unpaused AS (
  SELECT * FROM locked WHERE NOT is_paused
),
-- Defines chosen_probes, with one delivery for each lane whose probe is due, and due, with the deliveries to lease.
${chooseProbesSql(schema, 'unpaused', '$waits')},
${recordCrashesSql(schema)},
-- Leases the due deliveries to this process.
claimed AS (${leaseDueRowsSql(schema, `${claimedColumns}, due.held`)}),
-- Unparks those of paused lanes.
unparked AS (
  UPDATE ${schema}.deliveries d
     SET parked = false
    FROM locked
   WHERE locked.is_paused
     AND ${byId('d', 'locked.id')}
),
-- Plans the next check of the lanes that got no probe.
next_checks AS (
  UPDATE ${schema}.delivery_lanes h
     SET look_at = least(h.held_until, greatest(first_parked.turn_at, ${firstDueAt}, now() + interval '1 s'))
    FROM first_parked
   WHERE h.ctid = first_parked.position
     AND first_parked.lane NOT IN (SELECT lane FROM chosen_probes)
)
SELECT * FROM claimed`;
}

/**
 * Returns queries for the id and group (usually a tenant) of the parked deliveries that would expire during their
 * lane's hold.
 */
function lateParkedQueries(schema: string, { group }: ScanLayout): string[] {
  const { since, deadline } = lateTimes();
  const firstParkedWhere = (isLate: string, order: string): string => `(
    SELECT d.id, d.${group} AS group_key
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel
       AND d.status = 'pending'
       AND d.parked
       AND ${isLate}
       AND ${claimable('d')}
     ORDER BY ${order}
     LIMIT ${maxLateRows})`;
  return [
    firstParkedWhere(`d.waiting_since <= ${since}`, 'd.waiting_since'),
    firstParkedWhere(`d.deadline IS NOT NULL AND d.deadline <= ${deadline}`, 'd.deadline'),
  ];
}
