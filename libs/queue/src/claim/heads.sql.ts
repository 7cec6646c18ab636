import { isLatestOnly } from '../delivery/handler-rows';
import { byId, claimable, claimedColumns, stillPending, unfinished, unleased } from '../delivery/row';
import { replaceOlderSql, replacesAllOlder } from '../order/latest-only.sql';
import { isAgeless, startAge } from '../order/subject-keys';
import { laneHeld, chooseProbesSql } from '../pause/lane-holds.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql } from './claim.sql';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import { lateTimes } from './last-chance.sql';
import { handlersFirst, inVisitedMember, type ScanLayout } from './scan-layout.sql';
import { closedSql, inRound, readyInKey, reportSql, scanIndex, scanSql, takenIdsSql } from './scan.sql';
import { isBlocking } from './sleep.sql';

/** SQL for the two times after which a delivery `d` gets a last attempt despite the hold of its lane. */
const { since: lateSince, deadline: lateDeadline } = lateTimes('d.lane');

/** An SQL condition: the delivery `d` would expire while its lane is held. */
const isLate = `(d.waiting_since <= ${lateSince} AND NOT ${isAgeless('d')}
    OR coalesce(d.deadline, 'infinity') <= ${lateDeadline})`;

/**
 * Returns a subquery for the next ordering key of a lane that has a ready delivery, together with the key's head. A
 * head in another lane is claimed there.
 */
function nextKeySql(schema: string, layout: ScanLayout, known: string | undefined, where: string): string {
  const isDue = `d.status = 'pending' AND ${claimable('d')} AND ${inVisitedMember(layout)}
                         AND (${mayProbe} OR ${isLate}) AND ${mayTake(known)}`;
  const unknown = known ? `CASE WHEN d.status = 'pending' AND NOT ${canRun(known)} THEN d.destination END` : 'NULL';
  const inKey = `${schema}.deliveries d
                 WHERE d.channel = $channel AND ${unfinished('d')} AND d.ordering_key = k.ordering_key`;
  const head = (and: string): string => `
                SELECT d.id, d.status, ${isBlocking} AND ${inVisitedMember(layout)} AS is_blocking, ${isDue} AS is_due, ${unknown} AS unknown, false AS replaces
                  FROM ${inKey} AND ${and}
                 ORDER BY d.ordinal LIMIT 1`;
  // The newest delivery stands in for the head, unless that is a cancelled one which has to be released.
  const newest = `
                SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
                       last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
                  FROM (SELECT d.id, d.status, d.blocks_key, ${unleased('d')} AS is_free FROM ${inKey} ORDER BY d.ordinal LIMIT 1) first,
                       (SELECT d.id, ${isDue} AS is_due, ${unknown} AS unknown FROM ${inKey} ORDER BY d.ordinal DESC LIMIT 1) last
                 WHERE ${isLatestOnly('k')}`;
  return `(
             SELECT k.ordering_key, head.*
               FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
                      WHERE d.channel = $channel AND ${readyInKey} AND ${inVisitedMember(layout)} AND ${where}
                      ORDER BY d.ordering_key LIMIT 1) k
              CROSS JOIN LATERAL (${layout === handlersFirst ? `(${head(`NOT ${isLatestOnly('k')}`)}) UNION ALL (${newest} LIMIT 1) LIMIT 1` : head('true')}) head)`;
}

/** An SQL condition: the lane that a scan visits is not held, or its next probe is due. */
const mayProbe = 'coalesce(state.turn_at <= now(), true)';

/**
 * An SQL condition: the scan reads the ordering keys of the lane that it visits. It skips lanes on a brief hold,
 * because a rate limit holds a lane briefly again and again, and reading all keys then would lose the position among
 * them.
 */
const readsKeys = `(NOT state.paused AND (${mayProbe} OR $readsHeld::boolean AND state.is_long_hold))`;

/** How many older deliveries of `latestOnly` keys one claim replaces at most. The next scan continues. */
const replaceBatchSize = 1_000;

/**
 * Returns the parts of {@link claimHeadsSql} that replace older deliveries of `latestOnly` keys, which only handlers
 * have: the common table expressions, the condition for claiming a head, and whether anything was replaced.
 */
function latestOnlyParts(schema: string, layout: ScanLayout): Record<'tables' | 'allows' | 'didAny', string> {
  if (layout !== handlersFirst) return { tables: '', allows: 'true', didAny: 'false' };
  const newest = `
    SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
      SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d`;
  return {
    tables: `, ${replaceOlderSql(schema, newest, replaceBatchSize)}`,
    allows: replacesAllOlder(schema),
    didAny: 'EXISTS (SELECT FROM outdated)',
  };
}

/**
 * Returns an SQL condition: the scan has seen enough of a lane that only other processes run. It looks there only for
 * what has expired, so it skips a few keys each time, however many wait.
 *
 * @param skipped SQL for the number of keys that had no head for this process
 */
const hasSkippedEnoughKeys = (layout: ScanLayout, known: string | undefined, skipped: string): string =>
  known ? `(${skipped} >= 5 AND NOT ${knowsLane(known, `place.${layout.member}`)})` : 'false';

/**
 * Returns a query for the due heads of ordering keys in one lane, and for where its next scan continues: with the head
 * that it left, or after the last key that it read.
 */
const headsInLane = (schema: string, layout: ScanLayout, known: string | undefined): string => `
         WITH RECURSIVE keys AS (
           SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
             FROM ${nextKeySql(schema, layout, known, `d.ordering_key >= coalesce($firstKeys::jsonb->>place.lane, '')`)} n WHERE ${readsKeys}
           UNION ALL
           SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
             FROM keys CROSS JOIN LATERAL ${nextKeySql(schema, layout, known, `d.ordering_key > keys.ordering_key AND ${inRound(`'keys'->>place.lane`)}`)} n
            WHERE keys.lookups < $maxLookups::integer AND keys.heads <= state.allowed
              AND NOT ${hasSkippedEnoughKeys(layout, known, 'keys.lookups - keys.heads')}
         )
         SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
                array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
                ${known ? 'min(unknown)' : 'NULL'} AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
                ${hasSkippedEnoughKeys(layout, known, 'max(lookups - heads)')} AND max(heads) = 0 AS is_glance,
                CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
                     WHEN max(lookups) >= $maxLookups::integer OR ${hasSkippedEnoughKeys(layout, known, 'max(lookups - heads)')} THEN max(ordering_key) || chr(1)
                     WHEN ${readsKeys} THEN '' END AS next_key
           FROM keys`;

/**
 * Returns an SQL condition: the delivery after the head `d` is not being sent. Only a row that was inserted by hand can
 * precede one that is.
 */
export const isNotOvertaken = (schema: string): string =>
  `coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
                    WHERE o.channel = $channel AND ${unfinished('o')} AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
                    ORDER BY o.ordinal LIMIT 1) <= now(), true)`;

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
 * Parameters besides those of {@link scanSql}: $firstKeys the first key of some lanes · $late and $waits from `Probing`
 * · $readsHeld whether to look for heads that would expire
 */
export function claimHeadsSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  floors?: 'ordering_key',
): string {
  const index = scanIndex(schema, layout, readyInKey, floors);
  const replace = latestOnlyParts(schema, layout);
  const closed = closedSql(layout, known, `NOT ${readsKeys}`);
  return `
WITH RECURSIVE ${scanSql(schema, layout, index, headsInLane(schema, layout, known), closed)}${replace.tables}, head AS MATERIALIZED (
  SELECT d.lane, ${laneHeld(schema, '$channel', 'd.lane')} AS held, ${isLate} AS late, ${dueColumns}
    FROM (${takenIdsSql}) found JOIN ${schema}.deliveries d ON ${byId('d', 'found.id')}
   WHERE ${stillPending('d')} AND ${claimable('d')}
     AND ${isNotOvertaken(schema)} AND ${replace.allows}
     FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
  SELECT d.id
    FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON ${byId('d', 'found.id')}
   WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
     FOR UPDATE OF d SKIP LOCKED
), released AS (
  UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE ${byId('d', 'spent.id')} RETURNING d.id
), ${chooseProbesSql(schema, 'head', '$waits')}, ${recordCrashesSql(schema)}, claimed AS (${leaseDueRowsSql(schema, `${claimedColumns}, due.held`, [startAge])}
)${reportSql(index, 'next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown', `EXISTS (SELECT FROM released) OR ${replace.didAny} AS released`)}`;
}
