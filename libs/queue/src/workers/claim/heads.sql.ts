import { isLatestOnly } from '../../core/delivery/handler-rows';
import { byId, claimable, claimedColumns, stillPending, unfinished, unleased } from '../../core/delivery/row';
import { replaceOlderSql, replacesAllOlder } from '../../channels/order/latest-only.sql';
import { isAgeless, startAge } from '../../channels/order/subject-keys';
import { laneHeld } from '../../channels/pause/lane-row.sql';
import { chooseProbesSql } from '../../channels/pause/probes.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql } from './claim.sql';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import { lateTimes } from './last-chance.sql';
import { readyInKey } from './ready.sql';
import { handlersFirst, inVisitedMember, type ScanLayout } from './scan-layout.sql';
import { inRound, reportSql, scanIndex, scanSql, skipsGroupSql } from './scan.sql';
import { isBlocking } from './sleep.sql';

/** SQL for the two times after which a delivery `d` gets a last attempt despite the hold of its lane. */
const { since: lateSince, deadline: lateDeadline } = lateTimes('d.lane');

/** An SQL condition: the delivery `d` would expire while its lane is held. */
const isLate = `(d.waiting_since <= ${lateSince} AND NOT ${isAgeless('d')}
    OR coalesce(d.deadline, 'infinity') <= ${lateDeadline})`;

/** An SQL condition: the lane that a scan visits is not held, or its next probe is due. */
const mayProbe = 'coalesce(state.next_probe_at <= now(), true)';

/**
 * An SQL condition: the scan reads the ordering keys of the lane that it visits. It skips lanes on a brief hold,
 * because a rate limit holds a lane briefly again and again, and reading all keys then would lose the position among
 * them.
 */
const readsKeys = `(NOT state.is_paused AND (${mayProbe} OR $readsHeld::boolean AND state.is_long_hold))`;

/**
 * Returns a query for the head of the ordering key `next_key`, with these columns besides `id` and `status`:
 *
 * - `is_blocking`: the deliveries behind it should be put to sleep
 * - `is_due`: this process may claim it now. A head in another lane is claimed there
 * - `unknown`: its destination, if this process has no code for it
 * - `replaces`: it is the newest of several deliveries with a `latestOnly` key
 */
function headOfKeySql(schema: string, layout: ScanLayout, known: string | undefined): string {
  const isDue = `d.status = 'pending'
           AND ${claimable('d')}
           AND ${inVisitedMember(layout)}
           AND (${mayProbe} OR ${isLate})
           AND ${mayTake(known)}`;
  const unknown = known ? `CASE WHEN d.status = 'pending' AND NOT ${canRun(known)} THEN d.destination END` : 'NULL';
  const unfinishedInKey = `${schema}.deliveries d
     WHERE d.channel = $channel
       AND ${unfinished('d')}
       AND d.ordering_key = next_key.ordering_key`;
  const firstOfKey = (condition: string): string => `
    SELECT d.id,
           d.status,
           ${isBlocking} AND ${inVisitedMember(layout)} AS is_blocking,
           ${isDue} AS is_due,
           ${unknown} AS unknown,
           false AS replaces
      FROM ${unfinishedInKey}
       AND ${condition}
     ORDER BY d.ordinal
     LIMIT 1`;
  // Only handlers have latestOnly keys.
  if (layout !== handlersFirst) return firstOfKey('true');

  // The newest delivery stands in for the head, unless that is a cancelled one which has to be released.
  const newestOfKey = `
    SELECT CASE WHEN oldest.blocks_key THEN oldest.id ELSE newest.id END AS id,
           oldest.status,
           false AS is_blocking,
           newest.is_due AND oldest.is_unleased AND NOT oldest.blocks_key AS is_due,
           newest.unknown,
           oldest.id <> newest.id AS replaces
      FROM (SELECT d.id, d.status, d.blocks_key, ${unleased('d')} AS is_unleased
              FROM ${unfinishedInKey}
             ORDER BY d.ordinal
             LIMIT 1) oldest,
           (SELECT d.id, ${isDue} AS is_due, ${unknown} AS unknown
              FROM ${unfinishedInKey}
             ORDER BY d.ordinal DESC
             LIMIT 1) newest
     WHERE ${isLatestOnly('next_key')}
     LIMIT 1`;
  return `(${firstOfKey(`NOT ${isLatestOnly('next_key')}`)}) UNION ALL (${newestOfKey}) LIMIT 1`;
}

/**
 * Returns a subquery for the next ordering key of the member `visited` that has a ready delivery, together with the
 * columns of {@link headOfKeySql}.
 *
 * @param isAhead a condition on the delivery `d`: its key comes after the scan's position
 */
const nextHeadSql = (schema: string, layout: ScanLayout, known: string | undefined, isAhead: string): string => `(
  SELECT next_key.ordering_key, head.*
    FROM (SELECT d.channel, d.ordering_key
            FROM ${schema}.deliveries d
           WHERE d.channel = $channel
             AND ${readyInKey}
             AND ${inVisitedMember(layout)}
             AND ${isAhead}
           ORDER BY d.ordering_key
           LIMIT 1) next_key
   CROSS JOIN LATERAL (${headOfKeySql(schema, layout, known)}) head)`;

/** How many keys without a head for this process a scan reads in a lane that only other processes run. */
const maxSkippedKeys = 5;

/**
 * Returns an SQL condition: the scan has seen enough of a lane that only other processes run. It looks there only for
 * what has expired, so it skips a few keys each time, however many wait.
 *
 * @param skipped SQL for the number of keys that had no head for this process
 */
const hasSkippedEnoughKeys = (layout: ScanLayout, known: string | undefined, skipped: string): string =>
  known ? `(${skipped} >= ${maxSkippedKeys} AND NOT ${knowsLane(known, layout.visitedLane)})` : 'false';

/**
 * Returns the query for a scan's candidates: the ids of the due heads in the member `visited`. It also lists the heads
 * that need other work, and says in `next_key` where the member's next scan continues.
 */
function candidatesSql(schema: string, layout: ScanLayout, known: string | undefined): string {
  const isFromCursor = `d.ordering_key >= coalesce($firstKeys::jsonb->>visited.member_key, '')`;
  const inKeyRound = inRound(`$rounds::jsonb->'ofKeys'->>visited.member_key`);
  const isNextInRound = `d.ordering_key > keys.ordering_key AND ${inKeyRound}`;
  const hasSkippedEnough = hasSkippedEnoughKeys(layout, known, 'max(lookups - due_heads)');
  return `
    WITH RECURSIVE
    -- One row for each key that is read, with its head. It ends after one due head more than is allowed.
    keys AS (
      SELECT head.*,
             1 AS lookups,
             head.is_due::integer AS due_heads
        FROM ${nextHeadSql(schema, layout, known, isFromCursor)} head
       WHERE ${readsKeys}
      UNION ALL
      SELECT head.*,
             keys.lookups + 1,
             keys.due_heads + head.is_due::integer
        FROM keys
       CROSS JOIN LATERAL ${nextHeadSql(schema, layout, known, isNextInRound)} head
       WHERE keys.lookups < $maxLookups::integer
         AND keys.due_heads <= state.allowed
         AND NOT ${hasSkippedEnoughKeys(layout, known, 'keys.lookups - keys.due_heads')}
    )
    SELECT coalesce(max(lookups), 1) AS lookups,
           coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
           array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled,
           array_agg(id) FILTER (WHERE is_blocking) AS blocking,
           ${known ? 'min(unknown)' : 'NULL'} AS unknown,
           array_agg(id) FILTER (WHERE replaces) AS replacing,
           ${hasSkippedEnough} AND max(due_heads) = 0 AS is_glance,
           CASE
             -- At the due head that was left.
             WHEN max(due_heads) > state.allowed THEN max(ordering_key)
             -- After the last key that was read. No text sorts between a key and that key with chr(1).
             WHEN max(lookups) >= $maxLookups::integer OR ${hasSkippedEnough} THEN max(ordering_key) || chr(1)
             -- At the beginning, because all keys were read.
             WHEN ${readsKeys} THEN ''
           END AS next_key
      FROM keys`;
}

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
  if (layout !== handlersFirst) return { tables: '', allowsClaim: 'true', hasReplaced: 'false' };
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

/**
 * Claims due heads of ordering keys. The head of a key is its first unfinished delivery.
 *
 * Within each lane, `keys` steps from key to key among those with a ready delivery, and reads the head of each from
 * `deliveries_unfinished_idx`: two lookups per key, however many deliveries wait behind its head. So no stored pointer
 * can become stale. Keys without a lane form the lane `''`.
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
 */
export function claimHeadsSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  precondition: string,
  floors?: 'ordering_key',
): string {
  const index = scanIndex(schema, layout, readyInKey, floors);
  const latestOnly = latestOnlyParts(schema, layout);
  const scan = scanSql(schema, layout, {
    index,
    candidates: candidatesSql(schema, layout, known),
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
claimed AS (${leaseDueRowsSql(schema, `${claimedColumns}, due.held`, [startAge])})
${report}`;
}
