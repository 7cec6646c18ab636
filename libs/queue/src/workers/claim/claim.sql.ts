import { isUncheckedCopy } from '../../database/connections/copies.sql';
import {
  byId,
  claimable,
  laneConditions,
  claimedColumnsWithoutPosition,
  stillPending,
  unleased,
} from '../../core/delivery/row';
import { interruptedAttemptStart } from '../../core/delivery/claim-token';
import { channelPaused, everyChannel, isPauseInForce } from '../../channels/pause/channel-pauses';
import { anyLaneDue } from '../../channels/pause/lane-row.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { toTimestamp } from './floor-ranges.sql';
import { anyBecameDue, readyInKey, readyInLane } from './ready.sql';

/*
 * Claims lease due deliveries to this process. There are five statements, because five kinds of deliveries are found
 * through different indexes: those without an ordering key and a lane (this file), those in lanes (`lanes.sql.ts`) and
 * in held lanes (`held.sql.ts`), the heads of ordering keys (`heads.sql.ts`), and those that were just recorded
 * (`recorded.sql.ts`). Each statement selects and locks its deliveries as `due`, and then leases them in the same way,
 * in one commit. So does `batch.sql.ts`, which adds further deliveries to the call of a handler with a `batchSize`.
 *
 * `statements.ts` lists their parameters, and `named-sql.ts` turns the names into numbers.
 *
 * - SKIP LOCKED never waits. If a row changed between the snapshot and the lock, PostgreSQL checks the conditions again
 *   on its newest version, so no row is claimed twice.
 * - Conditions use `now()`, not `clock_timestamp()`: a volatile function can't bound an index scan, and an empty poll
 *   over 500,000 future rows would take 620 ms instead of 0.5 ms.
 */

/** The columns that a claim selects from each delivery `d` that it locks, including the end of the new lease. */
export const dueColumns = `d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
         clock_timestamp() + $lease::float8 * interval '1 ms' AS lease_end`;

/**
 * Returns the UPDATE that leases the rows of `due` to this process, with a new token and one more attempt.
 *
 * A due row with a token is an attempt whose lease has expired: its worker crashed or is too slow. The new token
 * invalidates the outcome of that attempt, and {@link recordCrashesSql} records it.
 *
 * @param columns the columns to return
 * @param others further assignments
 * @param found the condition by which the UPDATE finds the row of `due` again
 */
export function leaseDueRowsSql(
  schema: string,
  columns: string,
  others: readonly string[] = [],
  found = byId('d', 'due.id'),
): string {
  const otherAssignments = others.map((assignment) => `, ${assignment}`).join('');
  return `
UPDATE ${schema}.deliveries d
   SET claim_token = $token::uuid,
       lease_expires_at = due.lease_end,
       parked = false,
       attempts = d.attempts + 1,
       crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END${otherAssignments}
  FROM due
 WHERE ${found}
RETURNING ${columns}`;
}

/**
 * Returns the common table expression that stores a crashed attempt for each row of `due` whose lease had expired.
 *
 * @param isLeased a condition on the row `d` of `due`, for a statement that may lock a row without leasing it. The next
 *   claim would fail to store the same attempt again
 */
export const recordCrashesSql = (schema: string, isLeased = 'true'): string => `
-- Stores the attempts whose lease has expired as crashed.
crashed AS (
  INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
  SELECT id, attempts, ${interruptedAttemptStart}, lease_expires_at, 'crashed', 'crashed'
    FROM due d
   WHERE claim_token IS NOT NULL
     AND ${isLeased}
)`;

/**
 * An SQL condition that is always true, and makes the transaction commit without waiting for its WAL to reach the disk.
 *
 * If a server crash loses such a claim, its token no longer exists: the outcome of the attempt is dropped and the
 * delivery is sent again, as after any crash. Outcomes are committed with a wait, which also flushes the claim before
 * them. Ordered deliveries are claimed with a wait, since a second send of one could overtake a later one with the same
 * key.
 *
 * An uncorrelated subquery runs once per statement.
 */
export const asyncCommit = `(SELECT set_config('synchronous_commit', 'off', true)) = 'off'`;

/**
 * Claims deliveries that have neither an ordering key nor a lane, longest due first.
 *
 * - The check for a paused channel uses no column of the scan, so it runs once.
 * - `$dueFrom` is a lower bound for `due_at`. While another session holds a snapshot, vacuum can't remove the index
 *   entries of claimed rows, and without the bound every claim would read all of them.
 *
 * $dueFrom lower bound of due_at in microseconds since 1970
 */
export const claimSql = (schema: string): string => `
WITH
-- Locks the deliveries that have been due longest.
due AS MATERIALIZED (
  SELECT ${dueColumns}
    FROM ${schema}.deliveries d
   WHERE channel = $channel
     AND status = 'pending'
     AND ordering_key IS NULL
     AND lane = ''
     AND NOT ${channelPaused(schema, '$channel')}
     AND ${asyncCommit}
     AND ${claimable('d')}
     AND due_at >= ${toTimestamp('$dueFrom')}
   ORDER BY due_at
   LIMIT $slots
     FOR UPDATE SKIP LOCKED
),
${recordCrashesSql(schema)}
${leaseDueRowsSql(schema, claimedColumnsWithoutPosition)}`;

/**
 * Checks which claims might find something. An idle worker polls with this statement instead of three claims. It leaves
 * pauses, holds and the order of keys to the claims. Without `OFFSET 0`, PostgreSQL may answer an EXISTS for all
 * channels from a hash of the whole index.
 *
 * $1 channels
 */
export function waitingSql(schema: string): string {
  const anyDelivery = (condition: string): string =>
    `EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${condition} OFFSET 0)`;
  const anyChannelPaused = `EXISTS (
    SELECT FROM ${schema}.delivery_pauses p
     WHERE p.channel = ANY ($1::text[] || '${everyChannel}'::text)
       AND p.lane = ''
       AND ${isPauseInForce})`;
  const anyHoldToCheck = anyLaneDue(schema, 'c.channel');
  return `
SELECT ${isUncheckedCopy(schema)} AS copied,
       ${anyChannelPaused} AS paused,
       (SELECT ${schema}.next_event_ticks()) AS event_ticks,
       ${anyDelivery(`d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = '' AND ${claimable('d')}`)} AS plain,
       ${anyDelivery(`${readyInLane} AND ${unleased('d')}`)}
         OR ${anyBecameDue(schema, 'c.channel')}
         OR ${anyDelivery(laneConditions('d').parked)}
         OR ${anyHoldToCheck} AS lane,
       ${anyDelivery(`${readyInKey} AND ${unleased('d')}`)} AS ordered
  FROM unnest($1::text[]) WITH ORDINALITY AS c (channel, nth)
 ORDER BY c.nth`;
}

/**
 * Returns the positions of the claims that are still valid, from 1. The leases and the deliveries' deadlines are
 * compared with the database's clock. $1 ids · $2 tokens
 */
export const areValidSql = (schema: string): string => `
SELECT json_agg(c.n) AS valid
  FROM unnest($1::uuid[], $2::uuid[]) WITH ORDINALITY AS c (id, token, n)
  JOIN ${schema}.deliveries d ON ${byId('d', 'c.id')} AND d.claim_token = c.token
 WHERE d.lease_expires_at > clock_timestamp() AND (d.deadline IS NULL OR d.deadline > clock_timestamp())`;

/** Renews the lease of a claim from now on, if its token still matches. */
export const renewSql = new NamedSql(
  ['id', 'token', 'leaseMs'],
  (schema) => `
UPDATE ${schema}.deliveries d SET lease_expires_at = clock_timestamp() + $leaseMs::float8 * interval '1 ms'
 WHERE ${byId('d', '$id::uuid')} AND d.claim_token = $token::uuid AND ${stillPending('d')}
RETURNING d.id`,
);

/**
 * Gives claims back as if they had not been made: one attempt fewer, and due again. Like every write after a claim, it
 * checks the token. Like every statement that locks several rows, it locks them in id order.
 *
 * @param others further assignments, each after a comma
 */
const returnClaimsSql = (schema: string, others = ''): string => `
WITH given AS (
  SELECT * FROM unnest($ids::uuid[], $tokens::uuid[], $dueUs::float8[]) AS g (id, token, due_us)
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

/** Gives claims back, and keeps their last errors. */
export const giveBackSql = new NamedSql(['ids', 'tokens', 'dueUs'], returnClaimsSql);

/**
 * Gives back the claim of a delivery that has asked to wait, and clears its last error. The delivery is no longer
 * failing, so no alert may count it by an earlier error.
 */
export const postponeSql = new NamedSql(['ids', 'tokens', 'dueUs'], (schema) =>
  returnClaimsSql(schema, ', last_error = NULL'),
);

/**
 * Undoes the crash that a later claim counted when it took over the attempt. Run it after that claim was noticed, so
 * that the row of the attempt is visible.
 *
 * $1 id · $2 number of the attempt
 */
export const uncountCrashSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET crashes = d.crashes - 1
 WHERE d.id = $1 AND d.crashes > 0 AND d.attempts_at_retry < $2
   AND EXISTS (SELECT FROM ${schema}.delivery_attempts a
                WHERE a.delivery_id = $1 AND a.number = $2 AND a.outcome = 'crashed')`;
