import { isLatestOnly } from '../../core/delivery/handler-rows';
import { claimable, unfinished, unleased } from '../../core/delivery/row';
import { isAgeless } from '../../channels/order/subject-keys';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import { lateTimes } from './last-chance.sql';
import { readyInKey } from './ready.sql';
import { inVisitedMember, type ScanLayout } from './scan-layout.sql';
import { inRound } from './scan.sql';
import { isBlocking } from './sleep.sql';

/*
 * Finds the due heads of ordering keys in one member (usually a lane), without locking them. `heads.sql.ts` then locks
 * and leases those that the scan has taken.
 *
 * `keys` steps from key to key among those with a ready delivery, and reads the head of each from
 * `deliveries_unfinished_idx`: two lookups per key, however many deliveries wait behind its head. So no stored pointer
 * can become stale. Keys without a lane form the lane `''`.
 *
 * This SQL runs inside the scan of `scan.sql.ts`, and reads two of its rows:
 *
 * - `visited`: the `group_key` and `member_key` of the member
 * - `state`: the pause and the hold of its lane, and how many deliveries the scan is `allowed` to take
 *
 * `known` is the SQL parameter that lists what this process can run, or undefined if it can run all deliveries of the
 * channel; see `known-work.sql.ts`.
 */

/** SQL for the two times after which a delivery `d` gets a last attempt despite the hold of its lane. */
const { since: lateSince, deadline: lateDeadline } = lateTimes('d.lane');

/** An SQL condition: the delivery `d` would expire while its lane is held. */
export const isLate = `(d.waiting_since <= ${lateSince} AND NOT ${isAgeless('d')}
    OR coalesce(d.deadline, 'infinity') <= ${lateDeadline})`;

/** An SQL condition: the lane that a scan visits is not held, or its next probe is due. */
const mayProbe = 'coalesce(state.next_probe_at <= now(), true)';

/**
 * An SQL condition: the scan reads the ordering keys of the lane that it visits. It skips lanes on a brief hold,
 * because a rate limit holds a lane briefly again and again, and reading all keys then would lose the position among
 * them.
 */
export const readsKeys = `(NOT state.is_paused AND (${mayProbe} OR $readsHeld::boolean AND state.is_long_hold))`;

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
  if (!layout.groupsAreHandlers) return firstOfKey('true');

  const newestOfKey = newestOfKeySql(unfinishedInKey, isDue, unknown);
  return `(${firstOfKey(`NOT ${isLatestOnly('next_key')}`)}) UNION ALL (${newestOfKey}) LIMIT 1`;
}

/**
 * Returns the form of {@link headOfKeySql} for a `latestOnly` key. The newest delivery stands in for the head, unless
 * that is a cancelled one which has to be released.
 *
 * @param unfinishedInKey SQL that follows FROM: the key's unfinished deliveries `d`
 * @param isDue SQL for the column `is_due` of a delivery `d`
 * @param unknown SQL for its column `unknown`
 */
const newestOfKeySql = (unfinishedInKey: string, isDue: string, unknown: string): string => `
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
 * Returns the query for a scan's candidates: one row about the member `visited`, with these columns:
 *
 * - `found`: the ids of the due heads, in the order of their keys
 * - `lookups`: how many keys were read, and at least 1
 * - `cancelled`, `blocking`, `replacing`: the ids of the heads that need other work; see {@link headOfKeySql}
 * - `unknown`: a destination for which this process has no code
 * - `is_glance`: only other processes run the lane, and the few keys that were read had nothing expired
 * - `next_key`: where the member's next scan continues, or null if its keys were not read
 */
export function headCandidatesSql(schema: string, layout: ScanLayout, known: string | undefined): string {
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
