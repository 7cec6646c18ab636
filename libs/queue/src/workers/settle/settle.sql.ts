import { isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { storeRun } from '../../core/delivery/last-run';
import { byId, claimedColumns, nullClaimColumns, stillPending, unfinished } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { startAge } from '../../channels/order/subject-keys';
import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { laneHeld } from '../../channels/pause/lane-row.sql';

/** The SQL condition that the attempt of delivery `d` is an extra one, which a person has asked for. */
const isExtraAttemptSql = 'd.planned_at IS NOT NULL';

/** The SQL condition that the outcome `l` leaves the due time of its delivery `d` as it is. */
const keepsPlaceSql = `l.due_in IS NULL OR l.is_interrupted AND l.due_in = 0 AND NOT ${isExtraAttemptSql}`;

/** The SQL condition that the attempt of outcome `l` counts neither for `maxAttempts` nor for the backoff. */
const isUncountedSql = `${isExtraAttemptSql} OR l.is_interrupted AND ${isHandlerChannelSql('d.channel')}`;

/**
 * Writes a batch of outcomes. One statement, one commit.
 *
 * - Outcomes find their rows by id and token only. The claim's token is a fencing token, so a worker that was replaced
 *   can't write. A condition on the status would let the planner use the partial index of due deliveries instead of the
 *   primary key. While a snapshot stays open elsewhere, that takes 45 to 85 ms instead of 0.8 ms.
 * - Rows are locked with SKIP LOCKED, so two statements can't deadlock, and a locked row delays only its outcome.
 * - Rows already read are found by their position (`ctid`), which saves three lookups in the primary key. This skips a
 *   row that has changed since the snapshot, as if it were locked.
 * - Each outcome gets one of three answers: `settled`; `locked`, which says nothing about the token and is retried;
 *   `gone`, which is final, since the committed row no longer has this token and tokens are never reused.
 *
 * `next` is the chain: if an ordered delivery succeeded and its worker can continue with the key (it has a
 * `chain_lease`), the next delivery of the key is claimed in the same commit, provided that it is visible, due,
 * unclaimed and not locked. No delivery between the two can be missing from the snapshot: its transaction had to commit
 * before the later one could take its ordinal. A delivery that is not visible yet is found by the next claim of heads.
 * The chain also ends if the channel or the lane has been paused or held in the meantime.
 *
 * `count(*)` checks whether an outcome that was not settled still has its token. For EXISTS, the planner might read the
 * whole table.
 *
 * All joins look up single rows, and the answers are combined with NOT IN, which is hashed. The planner doesn't know
 * the size of a batch: with joins, it combines the parts of a batch of 900 in nested loops, which takes half a second.
 *
 * An extra attempt doesn't count, and its delivery is due as planned. The row decides this, since an attempt can become
 * an extra one while it is in flight.
 *
 * As after a crash, a delivery that a shutdown has interrupted keeps its place in the queue and its earlier error. That
 * attempt doesn't count for a handler. It does in other channels, because their receiver may have got the request.
 *
 * A row may be parked after its lease has expired, while its worker is still sending.
 *
 * The lease is cleared together with the token, unless the channel is still sending. It then stays, so that no delivery
 * of the key is sent before it expires, even if this one is retried or cancelled in the meantime.
 */
export const settleSql = new NamedSql(
  [
    // Each of these has one element for each outcome.
    'ids',
    'tokens',
    'statuses',
    'dueIn', // The ms until the delivery is due again, or null unless it stays pending.
    'minDelays', // The shortest delay in ms to which a catch-up may cut the retry, or null if it keeps its time.
    'attemptOutcomes', // This and the next are null if the attempt needs no row.
    'errors',
    'thrown', // A JSON list of `ThrownError` or null.
    'startedAt',
    'runDurations', // How long the handler has run in ms, or null if none has.
    'interrupted',
    'stillSending', // Whether the channel of an ordered delivery has not returned.
    'chainLeases', // The lease for the chain in ms, or null for no chain.
    // These two hold for the whole batch.
    'chainToken',
    'process',
  ],
  (schema) => `
WITH
outcome AS (
  SELECT *
    FROM unnest($ids::uuid[], $tokens::uuid[], $statuses::text[], $dueIn::float8[], $minDelays::float8[],
                $attemptOutcomes::text[], $errors::text[], $startedAt::timestamptz[], $runDurations::float8[],
                $interrupted::boolean[], $stillSending::boolean[], $chainLeases::float8[])
         WITH ORDINALITY AS o (id, token, status, due_in, min_delay, attempt_outcome, error, started_at, took,
                               is_interrupted, still_sending, chain_lease, n)
),
-- Locks the deliveries that still have the token of their outcome.
locked AS MATERIALIZED (
  SELECT d.ctid, o.*
    FROM ${schema}.deliveries d
    JOIN outcome o ON ${byId('d', 'o.id')} AND o.token = d.claim_token
   ORDER BY o.id
     FOR UPDATE OF d SKIP LOCKED
),
settled AS (
  UPDATE ${schema}.deliveries d
     SET status = l.status,
         (due_at, backoff_due_at) = (
           SELECT due, CASE WHEN l.min_delay IS NULL THEN NULL
                            WHEN ${isExtraAttemptSql} THEN d.backoff_due_at
                            ELSE due END
             FROM (SELECT CASE WHEN ${keepsPlaceSql} THEN d.due_at
                               ELSE greatest(coalesce(d.planned_at, clock_timestamp() + l.due_in * interval '1 ms'),
                                             clock_timestamp(),
                                             CASE WHEN l.still_sending THEN d.lease_expires_at END) END AS due
                   OFFSET 0) once),
         backoff_min_ms = l.min_delay,
         attempts_at_retry = least(d.attempts, d.attempts_at_retry + (${isUncountedSql})::integer),
         planned_at = NULL,
         settled_at = CASE WHEN l.due_in IS NULL THEN clock_timestamp() END,
         last_error = coalesce(CASE WHEN l.is_interrupted THEN d.last_error END, l.error),
         claim_token = NULL,
         parked = false,
         lease_expires_at = CASE WHEN l.still_sending THEN d.lease_expires_at END,
         blocks_key = l.still_sending AND l.status = 'cancelled',${storeRun('l.started_at', 'l.took', '$process::text')}
    FROM locked l
   WHERE d.ctid = l.ctid
  RETURNING d.id, d.attempts, d.channel, d.ordering_key, d.ordinal, d.status, l.n, l.attempt_outcome, l.error,
            l.started_at, l.chain_lease
),
attempt AS (
  INSERT INTO ${schema}.delivery_attempts
         (delivery_id, number, started_at, ended_at, outcome, error, error_class, place, details)
  SELECT id, attempts, started_at, clock_timestamp(), attempt_outcome, error,
         $thrown::jsonb->(n::integer - 1)->>'class',
         $thrown::jsonb->(n::integer - 1)->>'place',
         $thrown::jsonb->(n::integer - 1)->'details'
    FROM settled
   WHERE attempt_outcome IS NOT NULL
),
-- The next delivery of each key whose chain may continue.
candidate AS MATERIALIZED (
  SELECT n.ctid, s.n AS after, s.chain_lease
    FROM settled s
   CROSS JOIN LATERAL (
      SELECT d.ctid, d.status, d.due_at, d.claim_token, d.crashes, d.lane
        FROM ${schema}.deliveries d
       WHERE d.channel = s.channel
         AND ${unfinished('d')}
         AND d.ordering_key = s.ordering_key
         AND d.ordinal > s.ordinal
       ORDER BY d.ordinal
       LIMIT 1) n
   WHERE s.chain_lease IS NOT NULL
     AND s.status = 'succeeded'
     AND s.ordering_key IS NOT NULL
     AND n.status = 'pending'
     AND n.due_at <= now()
     AND n.claim_token IS NULL
     AND n.crashes = 0
     AND NOT ${channelPaused(schema, 's.channel')}
     AND NOT ${lanePaused(schema, 's.channel', 'n.lane')}
     AND NOT ${laneHeld(schema, 's.channel', 'n.lane')}
),
-- Locks the candidates.
follower AS MATERIALIZED (
  SELECT d.ctid, d.due_at, c.after, clock_timestamp() + c.chain_lease * interval '1 ms' AS lease_end
    FROM candidate c
    JOIN ${schema}.deliveries d ON d.ctid = c.ctid
   WHERE ${stillPending('d')}
     AND d.due_at <= now()
     AND d.claim_token IS NULL
     FOR UPDATE OF d SKIP LOCKED
),
-- Claims the locked candidates.
next AS (
  UPDATE ${schema}.deliveries d
     SET claim_token = $chainToken::uuid,
         lease_expires_at = due.lease_end,
         attempts = d.attempts + 1,
         ${startAge}
    FROM follower due
   WHERE d.ctid = due.ctid
  RETURNING due.after::integer, ${claimedColumns}
)
SELECT 'settled' AS answer, next.*
  FROM next
 UNION ALL
SELECT 'settled', n::integer, ${nullClaimColumns}
  FROM settled
 WHERE n NOT IN (SELECT after FROM next)
 UNION ALL
SELECT CASE (SELECT count(*) FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token)
            WHEN 0 THEN 'gone' ELSE 'locked' END,
       n::integer, ${nullClaimColumns}
  FROM outcome o
 WHERE n NOT IN (SELECT n FROM settled)`,
);

/**
 * A cheaper statement for batches of plain successes, the most common case: they need no attempt rows and no chain.
 * Returns the ids that it settled; {@link settleSql} handles the others. An id must not occur twice in the batch.
 * Without it, a backlog is sent 15 % more slowly.
 *
 * The token is checked when the row is locked, and can't change after that. The update finds the locked rows by their
 * position (`ctid`), which saves a look-up in the primary key. It skips a row that has changed since the snapshot.
 *
 * An element of `$runDurations` is null unless a handler has run.
 */
export const settleSuccessesSql = new NamedSql(
  ['ids', 'tokens', 'startsMs', 'runDurations', 'process'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT d.ctid, o.started, o.took
    FROM unnest($ids::uuid[], $tokens::uuid[], $startsMs::float8[], $runDurations::float8[])
      AS o (id, token, started, took)
   CROSS JOIN LATERAL (
      SELECT d.ctid
        FROM ${schema}.deliveries d
       WHERE d.id = o.id
         AND d.claim_token = o.token
         FOR UPDATE SKIP LOCKED) d
), settled AS (
  UPDATE ${schema}.deliveries d
     SET status = 'succeeded',
         settled_at = clock_timestamp(),
         last_error = NULL,
         claim_token = NULL,
         lease_expires_at = NULL,
         parked = false,${storeRun('to_timestamp(l.started / 1000)', 'l.took', '$process::text')}
    FROM locked l
   WHERE d.ctid = l.ctid
  RETURNING d.id
)
SELECT coalesce(json_agg(id), '[]') AS ids FROM settled`,
);

/**
 * Whether the outcome of an attempt was written before the connection broke. A plain success ends its delivery. Every
 * other outcome leaves an attempt row, which remains even if the delivery has been claimed again since.
 *
 * For a plain success, `$outcome` and `$error` are null.
 */
export const wroteBeforeSql = new NamedSql(
  ['id', 'attempt', 'outcome', 'error'],
  (schema) => `
SELECT CASE
  WHEN $outcome::text IS NULL THEN EXISTS (
    SELECT 1
      FROM ${schema}.deliveries d
     WHERE d.id = $id
       AND d.attempts = $attempt
       AND d.status = 'succeeded')
  ELSE EXISTS (
    SELECT 1
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = $id
       AND a.number = $attempt
       AND a.outcome = $outcome
       AND a.error = $error)
  END AS wrote`,
);
