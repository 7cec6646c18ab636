import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { holdOfLaneSql, isLongHold } from '../../channels/pause/lane-row.sql';
import { type FloorColumn, lookupsInRanges, toMicroseconds, rangesSql, toTimestamp } from './floor-ranges.sql';
import { knowsLane } from './known-work.sql';
import { anyBecameDue } from './ready.sql';
import type { Lookups, ScanLayout } from './scan-layout.sql';

/*
 * A scan shares a worker's free slots among groups and their members; see `ScanLayout`. It is a recursive query with
 * one row for each member that it visits, and each step does three things:
 *
 * 1. It looks up the next member in an index: in the same group while that has capacity, and otherwise in the next one.
 *    That member is called `visited`.
 * 2. It reads the member's `state`: whether its lane is paused or held, and how many deliveries the limits allow.
 * 3. It reads the member's `candidates`, and takes as many as are allowed.
 *
 * The scan locks and changes nothing. `lanes.sql.ts` and `heads.sql.ts` supply the query for the candidates, and lease
 * what the scan has taken. The report at the end tells `ScanCursor` where the next scan continues.
 *
 * A round visits every group and member once, in round-robin order, and that visit is its turn. It can take several
 * scans.
 *
 * Where a scan starts, from `ScanStart`:
 *
 * - $firstGroup: the group to start at
 * - $firstMembers: the member to start at, by group
 * - $rounds: when the rounds of those positions began: `ofGroups`, and `ofMembers` by group
 *
 * How much it may take, from `Limits`:
 *
 * - $slots and $maxLookups: the scan ends when it has used up either
 * - $groupLimits: a `GroupLimit` by group, and $defaultGroupCapacity for the other groups
 * - $memberLimits: a `MemberLimit` by member, and $defaultMemberCapacity or $sameNameMemberCapacity for the others
 * - $freeSlots, $spareSlots: the channel's unused slots, and those of them that slow members may get. They only
 *   limit each group and member, while $slots limits the whole scan
 */

/**
 * Returns an SQL condition: the delivery `d` was due when a round began; see `ScanCursor`.
 *
 * @param beganAt SQL for that time in microseconds since 1970. If it is null, the round begins with this scan
 * @param applies a condition without which all deliveries count
 */
export const inRound = (beganAt: string, applies = 'true'): string =>
  `d.due_at <= coalesce(CASE WHEN ${applies} THEN ${toTimestamp(`(${beganAt})`)} END, 'infinity')`;

/**
 * How a scan reads its index. Each lookup is a query for the `group_key` and `member_key` of the first member that has
 * a ready delivery.
 */
export interface ScanIndex {
  /** The common table expressions that the lookups need, each followed by a comma. */
  readonly tables: string;
  /** An SQL condition: scheduled deliveries of the channel have become due. */
  readonly anyBecameDue: string;
  /**
   * The lookup of the group at the cursor's position. It ignores the round, because a `latestOnly` key there may just
   * have lost its older deliveries, which leaves it with one that is newer than the round.
   */
  readonly firstGroup: string;
  /** The lookup of the member at the cursor's position in the group `entered`. It ignores the round too. */
  readonly firstMember: string;
  /** The lookup of the round's next group after a row of `scan`. */
  readonly nextGroup: string;
  /** The lookup of the round's next member in the same group, after a row of `scan`. */
  readonly nextMember: string;
}

/**
 * Builds the index lookups with which a scan steps from member to member (a loose index scan).
 *
 * @param isReady `readyInLane` or `readyInKey`
 * @param floors set for a scan from `Floors`, which has the parameters $ranges and $scheduledFrom
 */
export function scanIndex(schema: string, layout: ScanLayout, isReady: string, floors?: FloorColumn): ScanIndex {
  const lookups = (isInRound = 'true'): Lookups => {
    const firstMemberWhere = (isInRange: string): string => `(
      SELECT d.${layout.group} AS group_key, d.${layout.member} AS member_key
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel
         AND ${isReady}
         AND ${isInRange}
         AND ${isInRound}
       ORDER BY d.tenant, d.lane
       LIMIT 1)`;
    if (floors) return lookupsInRanges(layout, floors, firstMemberWhere);
    return {
      fromGroup: (group) => firstMemberWhere(layout.fromGroup(group)),
      afterGroup: (group) => firstMemberWhere(layout.afterGroup(group)),
      membersFrom: (...position) => firstMemberWhere(layout.membersFrom(...position)),
    };
  };
  // The round's cutoff applies only if the group was resumed and its position will advance. A group without capacity
  // keeps its position, and must not step over the same new rows in every scan.
  const movesOn = 'scan.is_resumed AND NOT (scan.skips_group OR scan.has_more AND scan.group_capacity = 0)';
  const inMemberRound = inRound(`$rounds::jsonb->'ofMembers'->>scan.group_key`, movesOn);
  // No new handlers appear, so their round always ends.
  const inGroupRound = layout.groupsAreHandlers ? 'true' : inRound(`$rounds::jsonb->>'ofGroups'`);
  return {
    tables: floors ? `${rangesSql(floors)},` : '',
    anyBecameDue: anyBecameDue(schema, '$channel', floors && ` AND d.due_at >= ${toTimestamp('$scheduledFrom')}`),
    firstGroup: lookups().fromGroup('$firstGroup'),
    firstMember: lookups().membersFrom('entered.group_key', '>=', '$firstMembers::jsonb->>entered.group_key'),
    nextGroup: lookups(inGroupRound).afterGroup('scan.group_key'),
    nextMember: lookups(inMemberRound).membersFrom('scan.group_key', '>', 'scan.member_key'),
  };
}

/**
 * Returns a subquery that enters a group: it has the member to visit first, and the group's capacity. Once the spare
 * slots are used up, a group gets a quarter of the free slots that it needn't keep free, rounded up, so that slow
 * groups leave slots for fast ones.
 *
 * @param groupLookup finds the group and its first member
 * @param takenBefore SQL for the number of deliveries that the scan has taken from earlier groups
 */
function enterGroupSql(index: ScanIndex, groupLookup: string, takenBefore: string): string {
  const limit = '$groupLimits::jsonb->entered.group_key';
  const capacity = `coalesce((${limit}->>'capacity')::integer, $defaultGroupCapacity::integer)`;
  const keepFree = `coalesce((${limit}->>'keepFree')::integer, 0)`;
  const spareSlotsLeft = `$spareSlots::integer - ${takenBefore}`;
  const quarterOfFreeSlots = `($freeSlots::integer - ${takenBefore} - ${keepFree} + 3) / 4`;
  return `(
    SELECT entered.group_key,
           coalesce(at_cursor.member_key, entered.member_key) AS member_key,
           at_cursor.member_key IS NOT NULL AS is_resumed,
           greatest(0, least(${capacity}, greatest(${spareSlotsLeft}, ${quarterOfFreeSlots}))) AS group_capacity
      FROM ${groupLookup} entered
      LEFT JOIN LATERAL ${index.firstMember} at_cursor ON true)`;
}

/**
 * Returns a query for the `state` of the member `visited`: the hold and the pause of its lane, and how many deliveries
 * the scan is `allowed` to take. Once the spare slots are used up, a member only gets what it is guaranteed.
 *
 * @param takenBefore SQL for the number of deliveries that the scan has taken from earlier members
 */
function memberStateSql(schema: string, layout: ScanLayout, takenBefore: string): string {
  const limit = '$memberLimits::jsonb->visited.member_key';
  const defaultCapacity = `CASE WHEN visited.member_key = visited.group_key THEN $sameNameMemberCapacity::integer
                                ELSE $defaultMemberCapacity::integer END`;
  const capacity = `coalesce((${limit}->>'capacity')::integer, ${defaultCapacity})`;
  const guaranteed = `coalesce((${limit}->>'guaranteed')::integer, 1)`;
  const hold = holdOfLaneSql(schema, '$channel', layout.visitedLane, 'h.held_since, h.held_until, h.turn_at');
  return `
    SELECT h.held_until,
           h.turn_at AS next_probe_at,
           ${isLongHold('h')} AS is_long_hold,
           ${lanePaused(schema, '$channel', layout.visitedLane)} AS is_paused,
           greatest(0, least(
             visited.group_capacity,
             $slots::integer - ${takenBefore},
             ${capacity},
             greatest($spareSlots::integer - ${takenBefore}, ${guaranteed})
           )) AS allowed
      FROM (SELECT) one_row
      LEFT JOIN LATERAL (${hold}) h ON h.held_until > now()`;
}

/**
 * Returns the precondition of a scan that claims ahead: none of $aheadLanes is paused, or about to be. Its claims could
 * otherwise start after the pause; see `../ahead/README.md`.
 */
export const noPauseIsNear = (schema: string): string =>
  `(SELECT NOT ${schema}.paused_lanes($channel) && array_append($aheadLanes::text[], ''))`;

/** The parts in which an ordinary scan and one that claims ahead differ. */
export interface ScanForm {
  /** An SQL condition without which the scan visits nothing. */
  readonly precondition: string;
  /** The columns that the scan returns for each claimed delivery `d`. */
  readonly columns: string;
}

/** The parts in which the scan of lanes and the scan of ordering keys differ. */
export interface ScanParts {
  readonly index: ScanIndex;
  /**
   * A query for one row about the member `visited`. `found` has an entry for up to `state.allowed + 1` of its due
   * deliveries, and `lookups` says how many index lookups that took. Further columns become columns of `scan`.
   */
  readonly candidates: string;
  /** The condition from {@link skipsGroupSql}. */
  readonly skipsGroup: string;
  /** A condition that is checked once, before the scan begins. */
  readonly precondition: string;
}

/**
 * Returns a subquery that visits the member `visited`, and says how many of its candidates are `taken`. `OFFSET 0`
 * keeps the planner from copying a subquery to each place that uses its result.
 */
const visitSql = (schema: string, layout: ScanLayout, parts: ScanParts, takenBefore: string): string => `(
    SELECT state.held_until,
           state.is_long_hold,
           state.is_paused,
           candidates.*,
           least(cardinality(candidates.found), state.allowed) AS taken,
           cardinality(candidates.found) > state.allowed AS has_more,
           ${parts.skipsGroup} AS skips_group
      FROM (${memberStateSql(schema, layout, takenBefore)} OFFSET 0) state
     CROSS JOIN LATERAL (${parts.candidates} OFFSET 0) candidates)`;

/** An SQL condition: the scan leaves the group after this visit, because it has used its capacity or is skipped. */
const leavesGroup = '(scan.has_more AND scan.taken = scan.group_capacity OR scan.skips_group)';
/** An SQL condition: the scan has lookups and slots left after this visit, and so goes on to another member. */
const scanContinues = '(scan.total_lookups < $maxLookups::integer AND scan.total_taken < $slots::integer)';

/**
 * Returns the common table expression `scan`, with a row for each member that it visits. `../fairness/README.md`
 * explains the formulas for `group_capacity` and `allowed` with an example.
 */
export function scanSql(schema: string, layout: ScanLayout, parts: ScanParts): string {
  const { index, precondition } = parts;
  return `${index.tables}
-- One row for each member that the scan visits, with the number of deliveries that it gets.
scan AS (
  -- The first visit is at the cursor's position.
  SELECT visited.*,
         visit.*,
         visit.lookups AS total_lookups,
         visit.taken AS total_taken
    FROM ${enterGroupSql(index, index.firstGroup, '0')} visited
   CROSS JOIN LATERAL ${visitSql(schema, layout, parts, '0')} visit
   WHERE NOT ${channelPaused(schema, '$channel')}
     AND ${precondition}
  UNION ALL
  -- Each further visit follows the previous one, which is called scan here.
  SELECT visited.*,
         visit.*,
         scan.total_lookups + visit.lookups,
         scan.total_taken + visit.taken
    FROM scan
   CROSS JOIN LATERAL (
      -- The next member of the same group, with the capacity that the group has left.
      (SELECT next.group_key,
              next.member_key,
              scan.is_resumed,
              scan.group_capacity - scan.taken AS group_capacity
         FROM ${index.nextMember} next
        WHERE NOT ${leavesGroup})
      UNION ALL
      -- Otherwise the next group. Because of the LIMIT, this lookup only runs if the one above finds nothing.
      ${enterGroupSql(index, index.nextGroup, 'scan.total_taken')}
      LIMIT 1) visited
   CROSS JOIN LATERAL ${visitSql(schema, layout, parts, 'scan.total_taken')} visit
   WHERE ${scanContinues}
)`;
}

/**
 * Returns an SQL condition: after this visit, the scan skips the other tenants of a handler, and keeps its position
 * among them. All tenants of a handler share its pause, its hold and its code.
 *
 * @param handlerWaits a condition on `state`: nothing of the handler can be claimed now
 */
export function skipsGroupSql(layout: ScanLayout, known: string | undefined, handlerWaits: string): string {
  if (!layout.groupsAreHandlers) return 'false';
  const hasTenant = 'visited.member_key <> visited.group_key';
  const runsElsewhere = `cardinality(candidates.found) = 0 AND NOT ${knowsLane(known, layout.visitedLane)}`;
  return `(${hasTenant} AND (${handlerWaits} OR ${known ? runsElsewhere : 'false'})) IS TRUE`;
}

/** The columns that one kind of scan adds to the report. */
interface ReportColumns {
  /** Further columns of each `Visit`, selected from `scan`. */
  readonly ofVisit: string;
  /** Further columns of the `ScanResult`. */
  readonly ofScan: string;
}

/** Returns the last query of a scan. Its first row has only `report`, a `ScanReport`. The rows of `claimed` follow. */
export function reportSql(index: ScanIndex, columns: ReportColumns): string {
  const visits = `
    SELECT group_key AS "group",
           member_key AS "member",
           total_lookups AS lookups,
           is_resumed AS resumed,
           taken,
           has_more AS "hasMore",
           ${leavesGroup} AS "isFull",
           ${columns.ofVisit},
           CASE WHEN ${leavesGroup} OR NOT ${scanContinues}
                THEN (SELECT next.member_key FROM ${index.nextMember} next) END AS "nextMember"
      FROM scan`;
  const nextGroup = `
    SELECT next.group_key
      FROM scan
     CROSS JOIN LATERAL ${index.nextGroup} next
     WHERE NOT ${scanContinues}`;
  const report = `
    SELECT (SELECT coalesce(json_agg(visit ORDER BY visit.lookups), '[]') FROM (${visits}) visit) AS visits,
           (${nextGroup}) AS "nextGroup",
           ${toMicroseconds('now()')} AS now,
           ${index.anyBecameDue} AS "becameDue",
           ${columns.ofScan}`;
  return `
-- The join matches nothing. It only gives the report's row the columns of a claimed delivery.
SELECT claimed.*, (SELECT to_json(report) FROM (${report}) report) AS report
  FROM (SELECT) one_row
  LEFT JOIN claimed ON false
 UNION ALL
SELECT *, NULL
  FROM claimed`;
}
