import { isLatestOnly } from '../delivery/handler-rows';
import { byId, stillPending } from '../delivery/row';
import { channelPaused, lanePaused } from '../pause/channel-pauses';
import { isLongHold } from '../pause/lane-holds.sql';
import { type FloorColumn, lookupsInRanges, toMicroseconds, rangesSql, toTimestamp } from './floor-ranges.sql';
import { knowsLane } from './known-work.sql';
import { handlersFirst, type Lookups, type ScanLayout } from './scan-layout.sql';

/*
 * Scans only read deliveries that are ready: they were due when they were recorded, or a worker has since found them
 * due. Any write that moves `due_at` further makes a delivery scheduled again, whichever release or person makes it.
 * The conditions repeat the predicates of `deliveries_ready_lanes_idx`, `deliveries_ready_keys_idx` and
 * `deliveries_scheduled_idx`.
 */

/** SQL for the time at which the delivery `d` was recorded or last found due. */
const readyAt = 'coalesce(d.ready_at, d.created_at)';
/** An SQL condition: the delivery `d` is pending, and was due when it was recorded or last made ready. */
const isReady = `${stillPending('d')} AND d.due_at <= ${readyAt}`;

/** An SQL condition: the delivery `d` has a lane but no ordering key, and is ready and not parked. */
export const readyInLane = `d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND ${isReady}`;

/**
 * An SQL condition: the delivery `d` has an ordering key, and is ready and awake, or cancelled and still blocking its
 * key. It need not be the head.
 */
export const readyInKey = `d.ordering_key IS NOT NULL AND (${isReady} AND d.asleep IS NOT TRUE OR d.blocks_key)`;

/**
 * An SQL condition: the pending delivery `d` has a lane or an ordering key, and is neither ready nor parked, such as a
 * retry that no worker has found due yet.
 */
export const awaitsItsTime = `d.due_at > ${readyAt} AND ${stillPending('d')} AND NOT d.parked
     AND (d.lane <> '' OR d.ordering_key IS NOT NULL)`;

/** Returns a query for the scheduled deliveries of a channel that have become due. */
const becameDue = (schema: string, channel = '$channel', and = '', column = 'd.id'): string => `
  SELECT ${column} FROM ${schema}.deliveries d
   WHERE d.channel = ${channel} AND ${awaitsItsTime} AND d.due_at <= now()${and}
   ORDER BY d.due_at`;

/**
 * Returns an SQL condition: scheduled deliveries have become due, so that {@link makeReadySql} has work. It avoids
 * EXISTS, for which a bitmap scan might collect all of them first.
 */
export const anyBecameDue = (schema: string, channel?: string, and?: string): string =>
  `(${becameDue(schema, channel, and)} LIMIT 1) IS NOT NULL`;

/** Returns SQL for the earliest due time of the scheduled deliveries that have become due, or null. */
export const firstBecameDue = (schema: string): string => `(${becameDue(schema, '$channel', '', 'd.due_at')} LIMIT 1)`;

/**
 * Returns a query for the due deliveries of a channel that have a `latestOnly` key. It reads none that are scheduled
 * for later.
 */
export const dueLatestOnlySql = (schema: string, channel: string): string => `
  SELECT d.id FROM ${schema}.deliveries d
   WHERE d.channel = ${channel} AND ${readyInKey} AND ${stillPending('d')} AND ${isLatestOnly('d')}
   UNION ALL (${becameDue(schema, channel, ` AND ${isLatestOnly('d')}`)})`;

/** Marks scheduled deliveries that have become due as ready, so that scans find them. $most limits their number. */
export const makeReadySql = (schema: string): string => `
WITH found AS MATERIALIZED (${becameDue(schema)} LIMIT $most FOR UPDATE SKIP LOCKED
), ready AS (
  UPDATE ${schema}.deliveries d SET ready_at = now() FROM found WHERE ${byId('d', 'found.id')} RETURNING d.ordering_key
)
SELECT count(*) FILTER (WHERE ordering_key IS NULL) > 0 AS lane, count(ordering_key) > 0 AS ordered FROM ready`;

/**
 * Returns an SQL condition: the delivery `d` was due when a round began; see `ScanCursor`.
 *
 * @param round a path into the parameter $rounds. If that has no value, the round begins with this scan
 */
export const inRound = (round: string, applies = 'true'): string =>
  `d.due_at <= coalesce(CASE WHEN ${applies} THEN ${toTimestamp(`($rounds::jsonb->${round})`)} END, 'infinity')`;

/**
 * How a scan reads its index. Each lookup is a query for the first member (usually a lane) with a ready delivery, and
 * its group.
 */
export interface ScanIndex {
  /** The common table expressions that the lookups need, each followed by a comma. */
  readonly tables: string;
  /** An SQL condition: scheduled deliveries of the channel have become due. */
  readonly anyBecameDue: string;
  /**
   * The lookup of the group at the cursor's position. It ignores the round, because a `latestOnly` key there may just
   * have lost its older deliveries.
   */
  readonly firstGroup: string;
  /** The lookup of the member at the cursor's position in a group. It ignores the round, as `firstGroup` does. */
  readonly firstMember: string;
  /** The lookup of the round's next group after a row of `scan`. */
  readonly nextGroup: string;
  /** The lookup of the round's next member in the same group, after a row of `scan`. */
  readonly nextMember: string;
}

/**
 * Builds the index lookups with which a scan steps from member to member (usually lanes).
 *
 * @param ready {@link readyInLane} or {@link readyInKey}
 * @param floors set for a scan from `Floors`, which has the parameters $ranges and $scheduledFrom
 */
export function scanIndex(schema: string, layout: ScanLayout, ready: string, floors?: FloorColumn): ScanIndex {
  const lookups = (and = ''): Lookups => {
    const first = (where: string): string => `(
        SELECT d.${layout.group} AS tenant, d.${layout.member} AS lane FROM ${schema}.deliveries d
         WHERE d.channel = $channel AND ${ready} AND ${where}${and && ` AND ${and}`}
         ORDER BY d.tenant, d.lane LIMIT 1)`;
    if (floors) return lookupsInRanges(layout, floors, first);
    return {
      fromGroup: (group) => first(layout.fromGroup(group)),
      afterGroup: (group) => first(layout.afterGroup(group)),
      membersFrom: (...position) => first(layout.membersFrom(...position)),
    };
  };
  // A group without capacity keeps its position, and must not step over the same new rows in every scan.
  const movesOn = 'scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0)';
  return {
    tables: floors ? `${rangesSql(floors)}, ` : '',
    anyBecameDue: anyBecameDue(schema, '$channel', floors && ` AND d.due_at >= ${toTimestamp('$scheduledFrom')}`),
    firstGroup: lookups().fromGroup('$firstGroup'),
    firstMember: lookups().membersFrom('first.tenant', '>=', '$firstMembers::jsonb->>first.tenant'),
    // No new handlers appear, so their round always ends.
    nextGroup: lookups(layout === handlersFirst ? '' : inRound(`'groups'->>''`)).afterGroup('scan.tenant'),
    nextMember: lookups(inRound(`'members'->>scan.tenant`, movesOn)).membersFrom('scan.tenant', '>', 'scan.lane'),
  };
}

/** Returns SQL for one entry of the parameter $limits, counted from 1. `Claimer` fills that array from `Limits`. */
const limitAt = (position: number): string => `($limits::integer[])[${position}]`;
/** SQL for `Limits.free`: the slots that no member (usually a lane) uses. */
const free = limitAt(1);
/** SQL for `Limits.spare`: the slots that slow and unknown members (usually lanes) may still get. */
const spare = limitAt(2);
/** SQL for `Limits.anyGroup`: the capacity of a group (usually a tenant) that has no limit listed. */
const anyGroup = limitAt(3);
/** SQL for `Limits.anyMember`: the capacity of a member (usually a lane) that has no limit listed. */
const anyMember = limitAt(4);
/**
 * SQL for `Limits.sameNameMember`: the capacity of an unlisted member that has the name of its group, as a handler
 * without tenants does.
 */
const sameNameMember = limitAt(5);

/**
 * Returns the common table expression `scan`, with a row for each member that it visits. It steps through an index from
 * member to member (a loose index scan), takes from each what `Limits` allow, and stops when all slots are taken. It
 * leaves a group when that has no capacity for a due delivery. `found` has one id more than was `taken` if the member
 * has more. `../fairness/README.md` explains the formulas for a group's `room` and a member's `allowed`.
 *
 * $firstGroup the first group · $maxLookups maximum number of lookups · $memberLimits `Limits.members` and $groupLimits
 * `Limits.groups`, as objects of pairs · $firstMembers the first member of some groups · $limits the other values of
 * `Limits` · $rounds when the rounds of these positions began
 *
 * @param contents a query for one row: `found`, up to `state.allowed + 1` ids or positions from the member `place`, and
 *   its number of `lookups`
 * @param closed from {@link closedSql}
 * @param and a condition that is checked once
 */
export function scanSql(
  schema: string,
  layout: ScanLayout,
  index: ScanIndex,
  contents: string,
  closed: string,
  and = 'true',
): string {
  const enter = (first: string, total: string): string => `(
      SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
             greatest(0, least(coalesce(($groupLimits::jsonb->first.tenant->>0)::integer, ${anyGroup}),
                               greatest(${spare} - ${total},
                                        (${free} - ${total} - coalesce(($groupLimits::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
        FROM ${first} first
        LEFT JOIN LATERAL ${index.firstMember} there ON true)`;
  // OFFSET 0 keeps the planner from copying a subquery to each place that uses its result.
  const visit = (total: string): string => `LATERAL (
      SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
             cardinality(contents.found) > state.allowed AS has_more, ${closed} AS is_closed
        FROM (SELECT h.held_until, h.turn_at, ${isLongHold('h')} AS is_long_hold,
                     ${lanePaused(schema, '$channel', `place.${layout.member}`)} AS paused,
                     greatest(0, least(place.room, $slots::integer - ${total},
                                       coalesce(($memberLimits::jsonb->place.lane->>0)::integer,
                                                CASE WHEN place.lane = place.tenant THEN ${sameNameMember} ELSE ${anyMember} END),
                                       greatest(${spare} - ${total}, coalesce(($memberLimits::jsonb->place.lane->>1)::integer, 1)))) AS allowed
                FROM (SELECT) one
                LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $channel AND h.lane = place.${layout.member} AND h.held_until > now()
              OFFSET 0) state
       CROSS JOIN LATERAL (${contents} OFFSET 0) contents) visit`;
  return `${index.tables}scan AS (
  SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
    FROM ${enter(index.firstGroup, '0')} place CROSS JOIN ${visit('0')}
   WHERE NOT ${channelPaused(schema, '$channel')} AND ${and}
  UNION ALL
  SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
    FROM scan CROSS JOIN LATERAL (
      (SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
         FROM ${index.nextMember} n WHERE NOT ${isGroupFull})
      UNION ALL
      ${enter(index.nextGroup, 'scan.total')}
      LIMIT 1) place CROSS JOIN ${visit('scan.total')}
   WHERE ${scanContinues}
)`;
}

/**
 * Returns an SQL condition: after this visit, the scan skips the other tenants of a handler, and keeps its position
 * among them.
 *
 * @param waits a condition on `state`: nothing of the handler can be claimed now
 */
export function closedSql(layout: ScanLayout, known: string | undefined, waits: string): string {
  if (layout !== handlersFirst) return 'false';
  const isUnknown = known ? `cardinality(contents.found) = 0 AND NOT ${knowsLane(known, 'place.tenant')}` : 'false';
  return `(place.lane <> place.tenant AND (${waits} OR ${isUnknown})) IS TRUE`;
}

/**
 * An SQL condition: the scan leaves the group (usually a tenant) after this visit, because it has used its capacity or
 * is skipped.
 */
const isGroupFull = '(scan.has_more AND scan.taken = scan.room OR scan.is_closed)';
/**
 * An SQL condition: the scan has lookups and slots left after this visit, and so goes on to another member (usually a
 * lane).
 */
const scanContinues = '(scan.looked_up < $maxLookups::integer AND scan.total < $slots::integer)';

/** A query for the ids or row positions of the deliveries that {@link scanSql} has taken. */
export const takenIdsSql = 'SELECT unnest(found[:taken]) AS id FROM scan';

/**
 * Returns the last query of a scan. Its first row has only `report`, a `ScanReport`, and the rows of `claimed` follow.
 *
 * @param perLane further columns of a `Visit`
 * @param others further columns of the report
 */
export const reportSql = (index: ScanIndex, perLane: string, others: string): string => `
SELECT claimed.*, (SELECT to_json(r) FROM (
  SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
            SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", ${isGroupFull} AS "isFull", ${perLane},
                   CASE WHEN ${isGroupFull} OR NOT ${scanContinues} THEN (SELECT n.lane FROM ${index.nextMember} n) END AS "nextMember"
              FROM scan) v) AS visits,
         (SELECT n.tenant FROM scan CROSS JOIN LATERAL ${index.nextGroup} n WHERE NOT ${scanContinues}) AS "nextGroup",
         ${toMicroseconds('now()')} AS now, ${index.anyBecameDue} AS "becameDue", ${others}) r) AS report
  FROM (SELECT) one LEFT JOIN claimed ON false
 UNION ALL
SELECT *, NULL FROM claimed`;
