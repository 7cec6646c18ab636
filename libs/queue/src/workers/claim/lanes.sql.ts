import { claimable, laneConditions, unleased } from '../../core/delivery/row';
import { anyLaneDue, holdOfLaneSql, isFarFromOver } from '../../channels/pause/lane-row.sql';
import { firstParkedSql } from '../../channels/pause/parking.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql, asyncCommit } from './claim.sql';
import { visitedLaneFloor, toMicroseconds } from './floor-ranges.sql';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import { firstBecameDue, readyInLane } from './ready.sql';
import { reportSql, type ScanForm, scanIndex, scanSql, skipsGroupSql } from './scan.sql';
import { inVisitedMember, type ScanLayout } from './scan-layout.sql';

/**
 * An SQL condition: the delivery `d` is ready in its lane and not being sent. A visit costs as much as stepping over
 * dozens of rows, so scans skip the lanes in which everything is being sent.
 */
const waitsInLane = `${readyInLane} AND ${unleased('d')}`;

/** Returns an SQL condition: the channel has parked deliveries. */
const anyParked = (schema: string): string =>
  `EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $channel AND ${laneConditions('d').parked})`;

/** Builds a query without a limit for the claimable deliveries `d` of the member `visited`, longest due first. */
type OldestDueQuery = (columns: string, condition?: string) => string;

/** Returns the {@link OldestDueQuery} of a scan. With floors, it begins at the floor of the lane. */
const oldestDueQuery =
  (schema: string, layout: ScanLayout, floors?: 'due_at'): OldestDueQuery =>
  (columns, condition = 'true') =>
    `
    SELECT ${columns}
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel
       AND ${readyInLane}
       AND ${inVisitedMember(layout)}
       AND ${floors ? `d.due_at >= ${visitedLaneFloor(layout)}` : 'true'}
       AND ${claimable('d')}
       AND ${condition}
     ORDER BY d.due_at`;

/**
 * Returns an SQL condition: after a hold, the delivery `d` is not newer than those of its lane that are still parked.
 * It reads parked deliveries only if a hold has ended.
 */
const passesNoParked = (schema: string, layout: ScanLayout): string => `d.due_at <= coalesce((
  SELECT parked.due_at
    FROM (${holdOfLaneSql(schema, '$channel', layout.visitedLane, 'h.lane')}) h
   CROSS JOIN LATERAL (${firstParkedSql(schema, 'h.lane', 'd.due_at')}) parked
   WHERE (SELECT are_over FROM holds)), 'infinity')`;

/**
 * Returns the query for a scan's candidates: the oldest deliveries of the member `visited` that this process may take.
 * `found` has their due times, and `unknown` is a destination among the oldest for which it has no code.
 *
 * @param isEligible a condition on the delivery `d`: this process may take it now
 */
function candidatesSql(
  oldestDue: OldestDueQuery,
  layout: ScanLayout,
  known: string | undefined,
  isEligible: string,
): string {
  const oneMoreThanAllowed = 'LIMIT state.allowed + 1';
  let found = `${oldestDue('d.due_at', isEligible)} ${oneMoreThanAllowed}`;
  let unknown = 'NULL';
  if (known !== undefined) {
    // A backlog for other processes can be long, so their lanes are not searched beyond the first deliveries.
    const isRead = `(${isEligible} OR NOT ${knowsLane(known, layout.visitedLane)})`;
    found = `
      SELECT due_at
        FROM (${oldestDue(`d.due_at, ${isEligible} AS is_eligible`, isRead)} ${oneMoreThanAllowed}) d
       WHERE is_eligible`;
    unknown = `(
      SELECT min(destination)
        FROM (${oldestDue('d.lane, d.destination')} ${oneMoreThanAllowed}) d
       WHERE NOT ${canRun(known)})`;
  }
  return `
    SELECT 1 AS lookups,
           CASE WHEN state.held_until IS NULL AND NOT state.is_paused THEN ARRAY (${found}) ELSE '{}' END AS found,
           ${unknown} AS unknown`;
}

/**
 * Claims unordered deliveries, tenant by tenant and lane by lane, longest due first within each lane. `scan.sql.ts`
 * describes the scan and its parameters.
 *
 * A lane is held while its receiver hangs or has asked for a pause. Held lanes are skipped and reported, so that their
 * deliveries can be parked, which takes them out of the scan's index. Handlers don't park, because the index of parked
 * deliveries has no tenant. In `delivery_lanes`, `turn_at` is the time of the next probe, and `look_at` that of the
 * next check of the lane.
 *
 * `probesDue` and `anyHeld` say whether `claimHeldSql` may have work, and `holdsOver` whether `unparkSql` has.
 *
 * The scan only decides how many deliveries each lane gets. `due` then locks that many of the lane's oldest free rows,
 * so that an open purge or another process's claim doesn't stop the lane. The scan itself must not lock, because it
 * reads one row more than it takes, which other processes would skip.
 *
 * The lease finds a row by its position (`ctid`), which saves a look-up in the primary key. If the row has changed
 * since the snapshot, the lock returns a position that the lease can't see, and the row is left to the next claim.
 *
 * @param known the parameter with `Channel.knownWork`, if any
 * @param floors see `scanIndex`. It also adds $anyParked, because the index of parked deliveries can't have a floor
 */
export function claimLanesSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  { precondition, columns }: ScanForm,
  floors?: 'due_at',
): string {
  const parks = !layout.groupsAreHandlers;
  const index = scanIndex(schema, layout, waitsInLane, floors);
  const oldestDue = oldestDueQuery(schema, layout, floors);
  const isEligible = parks ? passesNoParked(schema, layout) : mayTake(known);
  const scan = scanSql(schema, layout, {
    index,
    candidates: candidatesSql(oldestDue, layout, known, isEligible),
    skipsGroup: skipsGroupSql(layout, known, 'state.is_paused OR state.held_until IS NOT NULL'),
    precondition: `${precondition} AND ${asyncCommit}`,
  });
  // The lock begins at the first candidate, so that it doesn't step over the lane's dead rows once more.
  const isLockable = `d.due_at >= visited.found[1] AND ${isEligible}`;
  const anyProbeDue = anyLaneDue(schema, '$channel', `h.held_until > now() AND ${knowsLane(known, 'h.lane')}`);
  const anyHeldHandler = `EXISTS (
    SELECT FROM scan
     WHERE is_long_hold
       AND NOT is_paused
       AND ${knowsLane(known, 'scan.group_key')})`;
  const report = reportSql(index, {
    ofVisit: `
      held_until IS NOT NULL AS "isHeld",
      ${parks ? `NOT is_paused AND ${isFarFromOver('scan')}` : 'false'} AS "toPark",
      unknown`,
    ofScan: `
      ${anyProbeDue} AS "probesDue",
      (SELECT are_over FROM holds) AS "holdsOver",
      ${floors ? '$anyParked::boolean' : anyParked(schema)} OR ${parks ? 'false' : anyHeldHandler} AS "anyHeld"`,
  });
  return `
WITH RECURSIVE
-- Whether a hold has ended whose deliveries may still be parked.
holds AS MATERIALIZED (
  SELECT ${anyLaneDue(schema, '$channel', 'h.held_until <= now()')} AS are_over
),
${scan},
-- Locks as many of each member's oldest free deliveries as the scan has taken.
due AS MATERIALIZED (
  SELECT locked.*
    FROM scan visited
   CROSS JOIN LATERAL (${oldestDue(`d.ctid AS position, ${dueColumns}`, isLockable)}
     LIMIT visited.taken
       FOR UPDATE SKIP LOCKED) locked
   WHERE visited.taken > 0
),
-- Leases them to this process.
claimed AS (${leaseDueRowsSql(schema, columns, [], 'd.ctid = due.position')}),
${recordCrashesSql(schema, 'd.id IN (SELECT id FROM claimed)')}
${report}`;
}

/** Returns SQL for a time in microseconds since 1970, or for the current time if the given one is later or null. */
const microsecondsUpToNow = (time: string): string => toMicroseconds(`least(now(), ${time})`);

/**
 * Finds the due times at which the waiting deliveries of busy lanes begin, for `Floors`. $tenants and $lanes have one
 * entry for each of those lanes.
 */
export function measureFloorsSql(schema: string): string {
  const floors = `
    SELECT coalesce(json_agg(${microsecondsUpToNow('oldest.due_at')} ORDER BY busy.nth), '[]')
      FROM unnest($tenants::text[], $lanes::text[]) WITH ORDINALITY AS busy (tenant, lane, nth)
      LEFT JOIN LATERAL (
        SELECT d.due_at
          FROM ${schema}.deliveries d
         WHERE d.channel = $channel
           AND ${waitsInLane}
           AND d.tenant = busy.tenant
           AND d.lane = busy.lane
         ORDER BY d.due_at
         LIMIT 1) oldest ON true`;
  return `
SELECT (${floors}) AS floors,
       ${microsecondsUpToNow(firstBecameDue(schema))} AS "scheduledFrom",
       ${anyParked(schema)} AS "anyParked",
       ${microsecondsUpToNow('NULL')} AS now,
       current_setting('server_encoding') = 'UTF8' AS "isUtf8"`;
}
