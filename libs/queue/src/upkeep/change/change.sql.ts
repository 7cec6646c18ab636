// The SQL that cancels deliveries, retries them, or sends them now. `libs/operations` builds its statements from it:
//
//   WITH locked AS (…), <change> SELECT … FROM changed
//
// The caller defines `locked`, the locked rows with `lockedColumns`, for example with `lockByIds`. So it chooses the
// rows, whether it waits for their locks, and the audit entry. Each change is a list of common table expressions that
// acts on `locked`, and defines `changed` with the columns that `fromLockedSql` returns.
import { interruptedAttemptStart } from '../../core/delivery/claim-token';
import { byId, unfinished } from '../../core/delivery/row';
import { endHolds } from '../../channels/pause/lane-holds.sql';
import { plannedAt } from './send-now.sql';
import { dedupeKeyTakenBySql, isLatestOnly, isReplacedTickSql } from '../../core/delivery/handler-rows';
import { replaceOlderSql } from '../../channels/order/latest-only.sql';

/** The columns of the delivery `d` that a cancel, a retry or a "send now" needs from the rows in `locked`. */
export const lockedColumns =
  'd.id, d.channel, d.ordering_key, d.status, d.claim_token, d.lease_expires_at, d.due_at, d.attempts';

/**
 * The common table expression `locked`, which locks the deliveries with these ids. Rows are locked in the order of
 * their ids, and looked up one by one: with poor statistics, a join of 500 ids compares each with the whole table,
 * which takes 4 s.
 *
 * @param where a condition on `d` that no index but the primary key matches
 */
export const lockByIds = (
  schema: string,
  ids: string,
  where: string,
  skip: 'SKIP LOCKED' | '' = '',
): string => `locked AS MATERIALIZED (
  SELECT d.*
    FROM (SELECT id FROM unnest(${ids}) AS a (id) ORDER BY id) asked
   CROSS JOIN LATERAL (
     SELECT ${lockedColumns} FROM ${schema}.deliveries d WHERE d.id = asked.id AND ${where} FOR UPDATE ${skip}) d
)`;

/** The end of an UPDATE of deliveries: it limits the update to the rows in `locked`, and returns what has changed. */
const fromLockedSql = `FROM locked WHERE ${byId('d', 'locked.id')}
  RETURNING d.id, d.channel, d.lane, d.ordering_key, d.ordinal, d.due_at,
            locked.status AS was, locked.claim_token IS NOT NULL AS in_flight`;

/**
 * An SQL assignment that keeps a running lease and clears an expired one. Until its lease ends, the last attempt may
 * still reach the receiver.
 */
const keepLease = 'lease_expires_at = CASE WHEN d.lease_expires_at > clock_timestamp() THEN d.lease_expires_at END';

/** The `last_error` of a cancelled delivery that its receiver has skipped. */
export const skippedError = 'skipped';

/** A query for the newest delivery in `changed` of each `latestOnly` key. */
const newestChanged = `
  SELECT DISTINCT ON (channel, ordering_key) *
    FROM changed
   WHERE ${isLatestOnly('changed')}
   ORDER BY channel, ordering_key, ordinal DESC`;

/**
 * Common table expressions that cancel the deliveries in `locked`. An attempt in flight loses its token, so that its
 * outcome is dropped, and an ordered delivery blocks its key until the lease ends. The attempt's row is inserted here,
 * because its worker won't do it: `cancelled`, or `crashed` if the lease had already expired. A cancelled delivery of a
 * `latestOnly` key replaces the older ones, of which one would otherwise run.
 *
 * @param error SQL for a new `last_error`, or null
 */
export const cancelLocked = (schema: string, error = 'NULL'): string => `changed AS (
  UPDATE ${schema}.deliveries d
     SET status = 'cancelled', settled_at = clock_timestamp(), claim_token = NULL, parked = false, ${keepLease},
         blocks_key = d.ordering_key IS NOT NULL AND coalesce(d.lease_expires_at > clock_timestamp(), false),
         last_error = coalesce(${error}, d.last_error)
    ${fromLockedSql}
), attempt AS (
  INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
  SELECT id, attempts, ${interruptedAttemptStart}, least(clock_timestamp(), lease_expires_at), how, how
    FROM locked d
   CROSS JOIN LATERAL (
      SELECT CASE WHEN lease_expires_at > clock_timestamp() THEN 'cancelled' ELSE 'crashed' END AS how) ended
   WHERE claim_token IS NOT NULL
), ${replaceOlderSql(schema, newestChanged, 'ALL', 'o.id NOT IN (SELECT id FROM locked)')}`;

/**
 * An UPDATE that cancels the unclaimed deliveries that clean-up has locked behind an old failure.
 *
 * @param ids a query for their ids
 */
export const abandonedSql = (schema: string, ids: string): string => `
  UPDATE ${schema}.deliveries d SET status = 'cancelled', settled_at = clock_timestamp(), last_error = 'abandoned'
   WHERE d.id = ANY (ARRAY (${ids}))
  RETURNING d.id`;

/**
 * SQL for the reason why an operator can't retry the delivery `d`, or null if a retry is allowed.
 *
 * @param revivable SQL for the channels whose cancelled deliveries can be retried; all if they were checked before
 */
export const retryRefusal = (revivable = 'ARRAY[d.channel]'): string => `
  CASE WHEN d.status NOT IN ('failed', 'cancelled') THEN 'not_ended_badly'
       WHEN ${isReplacedTickSql} THEN 'replaced_tick'
       WHEN d.status = 'cancelled' AND d.ordering_key IS NOT NULL THEN 'cancelled_in_order'
       WHEN d.status = 'cancelled' AND d.channel <> ALL (${revivable}) THEN 'cancelled_for_good'
       WHEN ${dedupeKeyTakenBySql} IS NOT NULL THEN 'key_taken'
       WHEN d.deadline <= clock_timestamp() THEN 'past_deadline' END`;

/** The options of the SQL with which an operator retries deliveries. */
interface RetryOptions {
  /**
   * Whether a person has named this one delivery. It is then sent even before its `notBefore`, and the statement waits
   * for the locks of the deliveries behind it.
   */
  readonly isNamed: boolean;
  /** SQL condition: restart the age of the blocked deliveries too. The expression `behind` lists them. */
  readonly behind: string;
}

/**
 * Common table expressions that make the ended deliveries in `locked` pending again, with their ids, history and
 * deadlines. They restart `maxAge` (`waiting_since`) and the attempts that count for backoff and `maxAttempts`, and end
 * the holds of their lanes. No delivery is due before the lease of its last attempt ends.
 */
export function retryLocked(schema: string, { isNamed, behind }: RetryOptions): string {
  const start = isNamed ? 'clock_timestamp()' : 'greatest(clock_timestamp(), d.waiting_since)';
  return `changed AS (
  UPDATE ${schema}.deliveries d
     SET status = 'pending',
         due_at = greatest(${start}, d.lease_expires_at), ${keepLease},
         waiting_since = ${start}, retried_at = clock_timestamp(), settled_at = NULL,
         attempts_at_retry = d.attempts, crashes = 0, early_attempts = NULL, planned_at = NULL
    ${fromLockedSql}
), ${endLaneHoldsSql(schema)}, ${restartAgeBehindSql(schema, behind, isNamed ? '' : 'SKIP LOCKED')}`;
}

/**
 * Common table expressions that restart the `maxAge` of the deliveries that wait behind those in `changed` in their
 * ordering keys. The expression `behind` lists them.
 *
 * @param where a further condition on the waiting delivery `d`
 */
export const restartAgeBehindSql = (
  schema: string,
  where: string,
  skip: 'SKIP LOCKED' | '',
): string => `blocked AS MATERIALIZED (
  SELECT d.id
    FROM (SELECT channel, ordering_key, min(ordinal) AS ordinal FROM changed GROUP BY channel, ordering_key) head
    JOIN ${schema}.deliveries d
      ON d.channel = head.channel AND d.ordering_key = head.ordering_key AND d.ordinal > head.ordinal
     AND ${unfinished('d')}
   WHERE ${where} AND d.status = 'pending' AND d.id NOT IN (SELECT id FROM changed) AND NOT ${isLatestOnly('head')}
   ORDER BY d.id
     FOR UPDATE OF d ${skip}
), behind AS (
  UPDATE ${schema}.deliveries d SET waiting_since = clock_timestamp(), retried_at = clock_timestamp()
    FROM blocked WHERE ${byId('d', 'blocked.id')}
  RETURNING d.channel, d.ordering_key
)`;

/**
 * Common table expressions for "send now": they give the waiting deliveries in `locked` an extra attempt, and end the
 * holds of their lanes. `hurrySql` keeps the hold, and sends one delivery as a probe instead.
 */
export const sendLocked = (schema: string): string => `changed AS (
  UPDATE ${schema}.deliveries d SET due_at = least(d.due_at, clock_timestamp()), planned_at = ${plannedAt()}
    ${fromLockedSql}
), ${endLaneHoldsSql(schema)}`;

/** Common table expressions that end the holds of the lanes in `changed`. They lock the lanes in a fixed order. */
const endLaneHoldsSql = (schema: string): string => `lane AS MATERIALIZED (
  SELECT l.channel, l.lane FROM ${schema}.delivery_lanes l
   WHERE (l.channel, l.lane) IN (SELECT channel, lane FROM changed)
   ORDER BY l.channel, l.lane
     FOR UPDATE
), freed AS (
  ${endHolds(schema, 'l.channel = lane.channel AND l.lane = lane.lane', 'FROM lane')}
)`;
