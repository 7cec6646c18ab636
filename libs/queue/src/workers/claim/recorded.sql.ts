import { type ClaimPath, stillPending, unfinished } from '../../core/delivery/row';
import { startAge } from '../../channels/order/subject-keys';
import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { holdOfLaneSql } from '../../channels/pause/lane-row.sql';
import { dueColumns, leaseDueRowsSql, asyncCommit } from './claim.sql';
import { isNotOvertaken } from './heads.sql';
import { canRun } from './known-work.sql';
import { isLatestOnly } from '../../core/delivery/handler-rows';
import { isOutdated } from '../../channels/order/latest-only.sql';
import type { ScanLayout } from './scan-layout.sql';

/**
 * An SQL condition for each claim path: the delivery `d` belongs to it. They are written so that only the primary key
 * matches; see `stillPending`.
 */
const onPath: Record<ClaimPath, string> = {
  plain: `coalesce(d.ordering_key, d.lane) = ''`,
  lane: `coalesce(d.ordering_key, '') = '' AND d.lane || '' <> ''`,
  ordered: `coalesce(d.ordering_key, '') <> ''`,
};

/**
 * Returns an SQL condition: the delivery `d` is the head of its ordering key. `claimHeadsSql` explains why a head stays
 * the head until it is locked.
 */
const isHead = (schema: string): string => `d.id = (
  SELECT o.id
    FROM ${schema}.deliveries o
   WHERE o.channel = $channel
     AND ${unfinished('o')}
     AND o.ordering_key = d.ordering_key
   ORDER BY o.ordinal
   LIMIT 1) AND ${isNotOvertaken(schema)}`;

/**
 * Claims the deliveries of events that have just been committed. It looks them up by id, so it costs a third of a scan,
 * and reads none of the dead index entries that pile up while a backup holds its snapshot.
 *
 * It takes only deliveries that were never claimed, and leaves pauses, holds and crashes to the scans that a poll
 * starts. If it claims nothing, it returns one row without a delivery. Each row has two totals:
 *
 * - `found` is the number of deliveries that this process can run, and that were claimable or already taken.
 * - `has_left` says if a scan must follow: a tenant lacked capacity, some deliveries of a `latestOnly` key must be
 *   replaced, or a hold has just ended, after which older deliveries may be waiting.
 *
 * $events their ids · $closedLanes lanes that get nothing · $groupLimits and $defaultGroupCapacity from
 * `FastPathLimits`
 *
 * @param columns the columns to return for each claimed row `d`
 * @param known the parameter with `Channel.knownWork`, if any
 */
export function claimRecordedSql(
  schema: string,
  path: ClaimPath,
  columns: string,
  known: string | undefined,
  layout: ScanLayout,
): string {
  const isOrdered = path === 'ordered';
  const replaces =
    isOrdered && layout.groupsAreHandlers
      ? `${isLatestOnly('d')} AND (${isOutdated(schema)} OR (${isHead(schema)}) IS FALSE)`
      : 'false';
  const mayStart = `d.due_at <= now()
          AND d.lane <> ALL ($closedLanes::text[])
          AND NOT ${lanePaused(schema, '$channel', 'd.lane')}
          AND h.is_held IS NOT TRUE
          AND ${isOrdered ? `(${isLatestOnly('d')} OR ${isHead(schema)})` : 'true'}`;
  // `is_held` is false for a hold that has ended, and null for a lane without one.
  const listedDelivery = `
    SELECT d.ctid,
           d.${layout.group} AS group_key,
           ${replaces} OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
      FROM ${schema}.deliveries d
      LEFT JOIN LATERAL (
        SELECT (${holdOfLaneSql(schema, '$channel', 'd.lane', 'h.held_until > now()')}) AS is_held
         WHERE d.lane <> ''
        OFFSET 0) h ON true
     WHERE d.id = listed.id
       AND d.channel || '' = $channel
       AND ${onPath[path]}
       AND ${known === undefined ? 'true' : canRun(known)}
       AND (d.attempts > 0 OR ${mayStart})
    OFFSET 0`;
  const groupCapacity = 'coalesce(($groupLimits::jsonb->>d.group_key)::integer, $defaultGroupCapacity::integer)';
  const groupHasCapacity = `(d.group_key = '' OR row_number() OVER (PARTITION BY d.group_key) <= ${groupCapacity})`;
  return `
WITH
-- The events' deliveries that may start or were already taken, and whether each fits into this claim.
found AS MATERIALIZED (
  SELECT d.ctid AS position,
         NOT d.needs_scan AND ${groupHasCapacity} AS fits
    FROM unnest($events::uuid[]) AS given (id)
   CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
   CROSS JOIN LATERAL (${listedDelivery}) d
   WHERE NOT ${channelPaused(schema, '$channel')}
     AND ${isOrdered ? 'true' : asyncCommit}
),
-- Locks those that fit, and that were never claimed.
due AS MATERIALIZED (
  SELECT found.position, ${dueColumns}
    FROM found
    JOIN ${schema}.deliveries d ON d.ctid = found.position
   WHERE found.fits
     AND ${stillPending('d')}
     AND d.attempts = 0
     AND d.claim_token IS NULL
     AND d.due_at <= now()
     AND NOT d.parked
   LIMIT $slots
     FOR UPDATE OF d SKIP LOCKED
),
-- Leases them to this process.
claimed AS (${leaseDueRowsSql(schema, columns, isOrdered ? [startAge] : [], 'd.ctid = due.position')})
SELECT claimed.*, totals.*
  FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) totals
  LEFT JOIN claimed ON true`;
}
