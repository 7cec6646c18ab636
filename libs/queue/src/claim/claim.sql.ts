import {
  byId,
  claimable,
  claimedColumns,
  laneConditions,
  plainColumns,
  stillPending,
  unfinished,
  unleased,
} from '../delivery/row';
import { isUncheckedCopy } from '../database/copies.sql';
import { isAgeless, startAge } from '../order/subject-keys';
import { channelPaused, everyChannel, inForce } from '../pause/channel-pauses';
import { laneHeld, takeTurnsSql } from '../pause/lane-holds.sql';
import { canRun, knowsLane, mayTake } from './known-work.sql';
import { lateTimes } from './last-chance.sql';
import {
  anyBecameDue,
  closedSql,
  inRound,
  readyInKey,
  readyInLane,
  reportSql,
  scanIndex,
  scanSql,
  takenIds,
} from './scan.sql';
import { isBlocking } from './sleep.sql';
import { isLatestOnly } from '../delivery/handler-rows';
import { replaceOlderSql, replacesAllOlder } from '../order/latest-only.sql';
import { handlersFirst, inPlace, type ScanLayout } from './scan-layout.sql';

/*
 * Claims lease due deliveries to this process. There are five statements, because deliveries without an ordering key and a
 * lane, deliveries in lanes (`lanes.sql.ts`) and in held lanes (`held.sql.ts`), the heads of ordering keys, and deliveries that were just
 * recorded (`recorded.sql.ts`) are found through different indexes. Each selects and locks its deliveries as `due`, and then leases them in the same way, in one commit.
 *
 * `statements.ts` lists their parameters, and turns the names into numbers.
 *
 * - SKIP LOCKED never waits. If a row changed between the snapshot and the lock, PostgreSQL checks the conditions again on
 *   its newest version, so no row is claimed twice.
 * - Conditions use `now()`, not `clock_timestamp()`: a volatile function can't bound an index scan, and an empty poll over
 *   500,000 future rows would take 620 ms instead of 0.5 ms.
 */

/** The columns of `due`, from a delivery `d`. */
export const dueColumns = `d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
         clock_timestamp() + $lease::float8 * interval '1 ms' AS lease_end`;

/**
 * Leases the rows of `due`.
 *
 * A due row with a token is an attempt whose lease has expired: its worker crashed or is too slow. The new token
 * invalidates the outcome of that attempt, and {@link crashed} records it.
 *
 * @param others further assignments
 * @param found how it finds the row of `due` again
 */
export const lease = (
  schema: string,
  columns: string,
  others: readonly string[] = [],
  found = byId('d', 'due.id'),
): string => `
UPDATE ${schema}.deliveries d
   SET claim_token = $token::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
       crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END${others.map((each) => `, ${each}`).join('')}
  FROM due
 WHERE ${found}
RETURNING ${columns}`;

export const crashed = (schema: string): string => `crashed AS (
  INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
  SELECT id, attempts, lease_expires_at - $lease::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
    FROM due
   WHERE claim_token IS NOT NULL
)`;

/**
 * Always true. As a side effect, the transaction commits without waiting for its WAL to reach the disk.
 *
 * If a server crash loses such a claim, its token no longer exists: the outcome of the attempt is dropped and the
 * delivery is sent again, as after any crash. Outcomes are committed with a wait, which also flushes the claim before
 * them. Ordered deliveries are claimed with a wait, since a second send of one could overtake a later one with the same
 * key.
 *
 * An uncorrelated subquery runs once per statement.
 */
export const unsynced = `(SELECT set_config('synchronous_commit', 'off', true)) = 'off'`;

/**
 * Claims deliveries that have neither an ordering key nor a lane, longest due first.
 *
 * - The check for a paused channel uses no column of the scan, so it runs once.
 * - `$dueFrom` is a lower bound for `due_at`. While another session holds a snapshot open, vacuum can't remove the index
 *   entries of claimed rows, and without the bound every claim would read all of them.
 *
 * $dueFrom lower bound of due_at in microseconds since 1970
 */
export const claimSql = (schema: string): string => `
WITH due AS MATERIALIZED (
  SELECT ${dueColumns}
    FROM ${schema}.deliveries d
   WHERE channel = $channel AND status = 'pending' AND ordering_key IS NULL AND lane = '' AND NOT ${channelPaused(schema, '$channel')}
     AND ${unsynced}
     AND ${claimable('d')} AND due_at >= timestamptz 'epoch' + $dueFrom::float8 * interval '1 us'
   ORDER BY due_at
   LIMIT $slots
     FOR UPDATE SKIP LOCKED
), ${crashed(schema)}
${lease(schema, plainColumns)}`;

const { since: lateSince, deadline: lateDeadline } = lateTimes('d.lane');

/** SQL: the delivery `d` would expire while its lane is held. */
const isLate = `(d.waiting_since <= ${lateSince} AND NOT ${isAgeless('d')}
    OR coalesce(d.deadline, 'infinity') <= ${lateDeadline})`;

/** The next key of a lane that has a ready delivery, with its head. A head in another lane is claimed there. */
function nextKey(schema: string, layout: ScanLayout, known: string | undefined, where: string): string {
  const isDue = `d.status = 'pending' AND ${claimable('d')} AND ${inPlace(layout)}
                         AND (${mayProbe} OR ${isLate}) AND ${mayTake(known)}`;
  const unknown = known ? `CASE WHEN d.status = 'pending' AND NOT ${canRun(known)} THEN d.destination END` : 'NULL';
  const inKey = `${schema}.deliveries d
                 WHERE d.channel = $channel AND ${unfinished('d')} AND d.ordering_key = k.ordering_key`;
  const head = (and: string): string => `
                SELECT d.id, d.status, ${isBlocking} AND ${inPlace(layout)} AS is_blocking, ${isDue} AS is_due, ${unknown} AS unknown, false AS replaces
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
                      WHERE d.channel = $channel AND ${readyInKey} AND ${inPlace(layout)} AND ${where}
                      ORDER BY d.ordering_key LIMIT 1) k
              CROSS JOIN LATERAL (${layout === handlersFirst ? `(${head(`NOT ${isLatestOnly('k')}`)}) UNION ALL (${newest} LIMIT 1) LIMIT 1` : head('true')}) head)`;
}

/** The lane is not held, or its next probe is due. */
const mayProbe = 'coalesce(state.turn_at <= now(), true)';

/** A rate limit holds a lane briefly again and again. Reading all of its keys then would lose the position among them. */
const readsKeys = `(NOT state.paused AND (${mayProbe} OR $readsHeld::boolean AND state.is_long_hold))`;

/** Maximum number of deliveries that one claim replaces. The next scan continues. */
const replaceAtOnce = 1_000;

/** The parts of {@link claimHeadsSql} for `latestOnly` keys, which only handlers have. */
function replacing(schema: string, layout: ScanLayout): Record<'tables' | 'allows' | 'didAny', string> {
  if (layout !== handlersFirst) return { tables: '', allows: 'true', didAny: 'false' };
  const newest = `
    SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
      SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d`;
  return {
    tables: `, ${replaceOlderSql(schema, newest, replaceAtOnce)}`,
    allows: replacesAllOlder(schema),
    didAny: 'EXISTS (SELECT FROM outdated)',
  };
}

/**
 * SQL: the scan has seen enough of a lane that only other processes run. It looks there only for what has expired, so
 * it skips a few keys each time, however many wait. @param skipped the number of keys without a head for it
 */
const hasGlanced = (layout: ScanLayout, known: string | undefined, skipped: string): string =>
  known ? `(${skipped} >= 5 AND NOT ${knowsLane(known, `place.${layout.member}`)})` : 'false';

/**
 * The due heads of a lane, and where its scan continues: with the head that it left, or after the last key that it
 * read.
 */
const headsInLane = (schema: string, layout: ScanLayout, known: string | undefined): string => `
         WITH RECURSIVE keys AS (
           SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
             FROM ${nextKey(schema, layout, known, `d.ordering_key >= coalesce($firstKeys::jsonb->>place.lane, '')`)} n WHERE ${readsKeys}
           UNION ALL
           SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
             FROM keys CROSS JOIN LATERAL ${nextKey(schema, layout, known, `d.ordering_key > keys.ordering_key AND ${inRound(`'keys'->>place.lane`)}`)} n
            WHERE keys.lookups < $maxLookups::integer AND keys.heads <= state.allowed
              AND NOT ${hasGlanced(layout, known, 'keys.lookups - keys.heads')}
         )
         SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
                array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
                ${known ? 'min(unknown)' : 'NULL'} AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
                ${hasGlanced(layout, known, 'max(lookups - heads)')} AND max(heads) = 0 AS is_glance,
                CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
                     WHEN max(lookups) >= $maxLookups::integer OR ${hasGlanced(layout, known, 'max(lookups - heads)')} THEN max(ordering_key) || chr(1)
                     WHEN ${readsKeys} THEN '' END AS next_key
           FROM keys`;

/** SQL: the delivery after the head `d` is not being sent. Only a row that was inserted by hand can precede one that is. */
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
 * Of a `latestOnly` key it claims the newest delivery, if it can replace all older ones. With two statements, a key
 * that is edited between them every time would never run.
 *
 * Heads in paused lanes are skipped, and a paused channel is not scanned at all. In a held lane, one head is claimed
 * when the next probe is due, and so is every head that would expire during the hold.
 *
 * Besides those of {@link scanSql}: $firstKeys the first key of some lanes · $late and $waits from `Probing` ·
 * $readsHeld whether to look for heads that would expire
 */
export function claimHeadsSql(
  schema: string,
  known: string | undefined,
  layout: ScanLayout,
  floors?: 'ordering_key',
): string {
  const index = scanIndex(schema, layout, readyInKey, floors);
  const replace = replacing(schema, layout);
  const closed = closedSql(layout, known, `NOT ${readsKeys}`);
  return `
WITH RECURSIVE ${scanSql(schema, layout, index, headsInLane(schema, layout, known), closed)}${replace.tables}, head AS MATERIALIZED (
  SELECT d.lane, ${laneHeld(schema, '$channel', 'd.lane')} AS held, ${isLate} AS late, ${dueColumns}
    FROM (${takenIds}) found JOIN ${schema}.deliveries d ON ${byId('d', 'found.id')}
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
), ${takeTurnsSql(schema, 'head', '$waits')}, ${crashed(schema)}, claimed AS (${lease(schema, `${claimedColumns}, due.held`, [startAge])}
)${reportSql(index, 'next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown', `EXISTS (SELECT FROM released) OR ${replace.didAny} AS released`)}`;
}

/**
 * Checks which claims might find something. An idle worker polls with this statement instead of three claims. It leaves
 * pauses, holds and the order of keys to the claims. Without `OFFSET 0`, PostgreSQL may answer an EXISTS for all
 * channels from a hash of the whole index.
 *
 * $1 channels
 */
export const waitingSql = (schema: string): string => `
SELECT ${isUncheckedCopy(schema)} AS copied,
       EXISTS (SELECT FROM ${schema}.delivery_pauses p WHERE p.channel = ANY ($1::text[] || '${everyChannel}'::text) AND p.lane = '' AND ${inForce}) AS paused,
       EXISTS (SELECT 1 FROM ${schema}.deliveries d
                WHERE d.channel = c.channel AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = ''
                  AND ${claimable('d')} OFFSET 0) AS plain,
       EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${readyInLane} AND ${unleased('d')} OFFSET 0)
         OR ${anyBecameDue(schema, 'c.channel')}
         OR EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${laneConditions('d').parked} OFFSET 0)
         OR EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = c.channel AND h.look_at <= now() OFFSET 0) AS lane,
       EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${readyInKey} AND ${unleased('d')} OFFSET 0) AS ordered
  FROM unnest($1::text[]) WITH ORDINALITY AS c (channel, nth) ORDER BY c.nth`;

/**
 * Returns the positions of the claims that are still valid, from 1. The leases and the deliveries' deadlines are
 * compared with the database's clock. $1 ids · $2 tokens
 */
export const areValidSql = (schema: string): string => `
SELECT json_agg(c.n) AS valid
  FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS c (id, token, n)
  JOIN ${schema}.deliveries d ON ${byId('d', 'c.id')} AND d.claim_token = c.token
 WHERE d.lease_expires_at > clock_timestamp() AND (d.deadline IS NULL OR d.deadline > clock_timestamp())`;

/** Begins the lease of a claim anew. $1 id · $2 token · $3 lease in ms */
export const renewSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET lease_expires_at = clock_timestamp() + $3::float8 * interval '1 ms'
 WHERE ${byId('d', '$1::uuid')} AND d.claim_token = $2::uuid AND ${stillPending('d')}
RETURNING d.id`;

/**
 * Returns claims as if they had not been made: one attempt fewer, and due again. Like every write after a claim, it
 * checks the token. Like every statement that locks several rows, it locks them in id order.
 *
 * $1 ids · $2 tokens · $3 due times in microseconds since 1970
 *
 * @param others further assignments, each after a comma
 */
export const giveBackSql = (schema: string, others = ''): string => `
WITH given AS (
  SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::float8[]) AS g (id, token, due_us)
), locked AS MATERIALIZED (
  SELECT d.id, g.token, g.due_us
    FROM ${schema}.deliveries d JOIN given g ON ${byId('d', 'g.id')} AND g.token = d.claim_token
   ORDER BY g.id
     FOR UPDATE OF d
)
UPDATE ${schema}.deliveries d
   SET claim_token = NULL, lease_expires_at = NULL, attempts = d.attempts - 1,
       planned_at = CASE WHEN d.planned_at > now() THEN d.planned_at END,
       due_at = timestamptz 'epoch' + locked.due_us * interval '1 us'${others}
  FROM locked
 WHERE ${byId('d', 'locked.id')}
RETURNING d.id, locked.token`;

/**
 * {@link giveBackSql} for a delivery that has asked to wait. It is no longer failing, so no alert may count it by an
 * earlier error.
 */
export const postponeSql = (schema: string): string => giveBackSql(schema, ', last_error = NULL');

/**
 * Undoes the crash that a later claim counted when it took over the attempt. Run it after that claim was noticed, so
 * that the row of the attempt is visible.
 *
 * $1 id · $2 number of the attempt
 */
export const uncountCrashSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET crashes = d.crashes - 1
 WHERE d.id = $1 AND d.crashes > 0 AND d.attempts_at_retry < $2
   AND EXISTS (SELECT FROM ${schema}.delivery_attempts a WHERE a.delivery_id = $1 AND a.number = $2 AND a.outcome = 'crashed')`;
