import { byId } from '../../core/delivery/row';
import { interruptedAttemptStart, leaseLength } from '../../core/delivery/claim-token';
import { isCrashCounted } from '../../core/delivery/crashes';

/*
 * The SQL that all claims share.
 *
 * Claims lease due deliveries to this process. There are five statements, because five kinds of deliveries are found
 * through different indexes: those without an ordering key and a lane (`plain.sql.ts`), those in lanes (`lanes.sql.ts`)
 * and in held lanes (`held.sql.ts`), the heads of ordering keys (`heads.sql.ts`), and those that were just recorded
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

/** An SQL condition: the delivery `d` has one crash when it is claimed, which counts a lease that has expired. */
const getsOneCrash = 'd.crashes = (d.claim_token IS NULL)::integer';

/** The columns that a claim selects from each delivery `d` that it locks, including the end of the new lease. */
export const dueColumns = `d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
         clock_timestamp() + ${leaseLength('$lease::float8', getsOneCrash)} AS lease_end`;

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
       crashes = d.crashes + (due.claim_token IS NOT NULL AND ${isCrashCounted})::integer${otherAssignments}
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
