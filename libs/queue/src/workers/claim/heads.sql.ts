import { byId, claimable, stillPending, unfinished } from '../../core/delivery/row';
import { replaceOlderSql, replacesAllOlder } from '../../channels/order/latest-only.sql';
import { startAge } from '../../channels/order/subject-keys';
import { laneHeld } from '../../channels/pause/lane-row.sql';
import { chooseProbesSql } from '../../channels/pause/probes.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql } from './claim.sql';
import { headCandidatesSql, isLate, readsKeys } from './head-candidates.sql';
import { readyInKey } from './ready.sql';
import type { ScanLayout } from './scan-layout.sql';
import { reportSql, type ScanForm, scanIndex, scanSql, skipsGroupSql } from './scan.sql';

/**
 * Claims due heads of ordering keys. The head of a key is its first unfinished delivery.
 *
 * The statement begins with `scan` from `scan.sql.ts`, which has a row for each member that it has visited. That row
 * has the columns of {@link headCandidatesSql}, and `taken` says how many of the heads in `found` the limits allow.
 *
 * A head in the snapshot is still the head when its row is locked, because no unfinished delivery can appear before it.
 * Ordinals of a key are committed in rising order. An ordered delivery that succeeded or was cancelled never becomes
 * pending again. A failed one that is retried was unfinished all along, so it was the head itself. The head may have
 * been claimed, settled or cancelled in the meantime: FOR UPDATE reads its newest version and checks the conditions
 * again.
 *
 * A cancelled head blocks its key until the lease of its last attempt expires. `released` then removes it from the
 * index, and the next scan finds its successor.
 *
 * For a `latestOnly` key, the statement claims the newest delivery if it can replace all older ones. With two
 * statements, a key that is edited between them every time would never run.
 *
 * Heads in paused lanes are skipped, and a paused channel is not scanned at all. In a held lane, one head is claimed
 * when the next probe is due, and so is every head that would expire during the hold.
 *
 * The statement has these parameters besides those that `scan.sql.ts` lists:
 *
 * - $firstKeys: the key to start at, by member. `ofKeys` in $rounds says when the round among those keys began
 * - $late, $waits: from `Probing`, which heads would expire during a hold, and the delays between probes
 * - $readsHeld: whether to look for heads that would expire in held lanes
 *
 * @param known the SQL parameter that lists what this process can run; see `known-work.sql.ts`
 * @param precondition an SQL condition without which the scan takes nothing
 * @param floors set for a scan that enters busy lanes at their floors; see `floors.ts`
 */
export function claimHeadsSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  { precondition, columns }: ScanForm,
  floors?: 'ordering_key',
): string {
  const index = scanIndex(schema, layout, readyInKey, floors);
  const latestOnly = latestOnlyParts(schema, layout);
  const scan = scanSql(schema, layout, {
    index,
    candidates: headCandidatesSql(schema, layout, known),
    skipsGroup: skipsGroupSql(layout, known, `NOT ${readsKeys}`),
    precondition,
  });
  const report = reportSql(index, {
    ofVisit: 'next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown',
    ofScan: `EXISTS (SELECT FROM released) OR ${latestOnly.hasReplaced} AS released`,
  });
  return `
WITH RECURSIVE
${scan},
${latestOnly.tables}
-- Locks the heads that the scan has taken, if they are still claimable.
locked_heads AS MATERIALIZED (
  SELECT d.lane,
         ${laneHeld(schema, '$channel', 'd.lane')} AS held,
         ${isLate} AS late,
         ${dueColumns}
    FROM (SELECT unnest(found[:taken]) AS id FROM scan) found
    JOIN ${schema}.deliveries d ON ${byId('d', 'found.id')}
   WHERE ${stillPending('d')}
     AND ${claimable('d')}
     AND ${isNotOvertaken(schema)}
     AND ${latestOnly.allowsClaim}
     FOR UPDATE OF d SKIP LOCKED
),
-- Locks the cancelled heads whose last attempt can no longer be running. The || keeps the plan on the primary key.
cancelled_heads AS MATERIALIZED (
  SELECT d.id
    FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found
    JOIN ${schema}.deliveries d ON ${byId('d', 'found.id')}
   WHERE d.status || '' = 'cancelled'
     AND d.lease_expires_at <= now()
     FOR UPDATE OF d SKIP LOCKED
),
-- Lets their keys go on.
released AS (
  UPDATE ${schema}.deliveries d
     SET lease_expires_at = NULL, blocks_key = false
    FROM cancelled_heads
   WHERE ${byId('d', 'cancelled_heads.id')}
  RETURNING d.id
),
-- Defines chosen_probes, with one head for each held lane whose probe is due, and due, with the heads to lease.
${chooseProbesSql(schema, 'locked_heads', '$waits')},
${recordCrashesSql(schema)},
-- Leases the due heads to this process.
claimed AS (${leaseDueRowsSql(schema, `${columns}, due.held`, [startAge])})
${report}`;
}

/**
 * Returns an SQL condition: the delivery after the head `d` is not being sent. Only a row that was inserted by hand can
 * precede one that is.
 */
export const isNotOvertaken = (schema: string): string => `coalesce((
  SELECT o.lease_expires_at
    FROM ${schema}.deliveries o
   WHERE o.channel = $channel
     AND ${unfinished('o')}
     AND o.ordering_key = d.ordering_key
     AND o.ordinal > d.ordinal
   ORDER BY o.ordinal
   LIMIT 1) <= now(), true)`;

/** How many older deliveries of `latestOnly` keys one claim replaces at most. The next scan continues. */
const replaceBatchSize = 1_000;

/** The parts of {@link claimHeadsSql} that replace the older deliveries of `latestOnly` keys. */
interface LatestOnlyParts {
  /** The common table expressions, each followed by a comma. `outdated` has the deliveries that are replaced. */
  readonly tables: string;
  /** An SQL condition: no older delivery is left before the delivery `d`, so that it may be claimed. */
  readonly allowsClaim: string;
  /** An SQL condition: the statement has replaced a delivery. */
  readonly hasReplaced: string;
}

/** Returns the {@link LatestOnlyParts}, which are empty for channels without handlers. */
function latestOnlyParts(schema: string, layout: ScanLayout): LatestOnlyParts {
  if (!layout.groupsAreHandlers) return { tables: '', allowsClaim: 'true', hasReplaced: 'false' };
  const newest = `
    SELECT d.*
      FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found
     CROSS JOIN LATERAL (
        SELECT d.id, d.channel, d.ordering_key, d.ordinal
          FROM ${schema}.deliveries d
         WHERE d.id = found.id
         LIMIT 1) d`;
  return {
    tables: `
-- Ends the older deliveries of latestOnly keys as skipped.
${replaceOlderSql(schema, newest, replaceBatchSize)},`,
    allowsClaim: replacesAllOlder(schema),
    hasReplaced: 'EXISTS (SELECT FROM outdated)',
  };
}
