import { byId, claimable, claimedColumnsWithoutPosition, stillPending } from '../../core/delivery/row';
import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { asyncCommit, dueColumns, leaseDueRowsSql } from './claim.sql';
import { toTimestamp } from './floor-ranges.sql';
import { readyInLane } from './ready.sql';

/**
 * SQL for how many waiting deliveries the claim for a batch reads at most. A million deliveries of another attempt or
 * event type may lie in its way, and other calls may be locking the oldest ones.
 */
const maxCandidates = '8 * $slots::integer + 100';

/** The SQL assignment that adds the first delivery of the call to those with which `d` has shared one. */
const noteFirst = 'batch_firsts = array_remove(d.batch_firsts, $firstId::uuid) || $firstId::uuid';

/** Returns a query for the oldest due deliveries of a handler's tenant, from the due time of a claimed one. */
const waitingBehindSql = (schema: string, limit: string): string => `SELECT d.ctid AS position
            FROM ${schema}.deliveries d
           WHERE d.channel = $channel
             AND ${readyInLane}
             AND d.tenant = $tenant
             AND d.lane = $lane
             AND d.due_at >= ${toTimestamp('$dueFrom')}
             AND ${claimable('d')}
           ORDER BY d.due_at
           LIMIT ${limit}`;

/**
 * Claims the deliveries that share a call with a delivery that a worker is about to send. That first delivery has
 * passed all limits, which count calls, so this statement needs no scan.
 *
 * It takes only deliveries with the same number of attempt. It leaves expired deliveries, extra attempts and those
 * whose worker has crashed to the scans. It ignores a hold that has begun since the first claim, because the call is
 * made anyway, and a rate limit holds its handler between any two calls.
 *
 * It also notes who shares the call, in `batch_events` and `batch_firsts`, because the events that the handler records
 * name only the first delivery as their cause.
 *
 * $tenant, $lane, $destination: the stored columns of the first delivery · $firstId its id · $attempt its number of
 * attempt · $dueFrom its due time in microseconds since 1970 · $maxAge in ms · $maxBytes of payloads
 */
export const claimBatchSql = (schema: string): string => `
WITH RECURSIVE
-- Locks the first delivery. If another transaction has locked it, it runs alone.
leader AS MATERIALIZED (
  SELECT d.ctid AS position
    FROM ${schema}.deliveries d
   WHERE ${byId('d', '$firstId::uuid')}
     FOR UPDATE SKIP LOCKED
),
-- Locks the oldest of the deliveries that wait behind the first one and may share its call.
locked AS MATERIALIZED (
  SELECT candidate.position, d.event_id, ${dueColumns}
    FROM (${waitingBehindSql(schema, maxCandidates)}) candidate
    JOIN ${schema}.deliveries d ON d.ctid = candidate.position
   WHERE ${stillPending('d')}
     AND ${claimable('d')}
     AND d.destination || '' = $destination
     AND d.attempts = $attempt::integer - 1
     AND d.crashes = 0
     AND d.claim_token IS NULL
     AND d.planned_at IS NULL
     AND d.deadline IS NULL
     AND d.waiting_since + $maxAge::float8 * interval '1 ms' > now()
     AND NOT ${channelPaused(schema, '$channel')}
     AND NOT ${lanePaused(schema, '$channel', '$lane')}
     AND EXISTS (SELECT FROM leader)
     AND ${asyncCommit}
   LIMIT $slots::integer
     FOR UPDATE OF d SKIP LOCKED
),
-- Adds up their payloads as text, one at a time, so that it reads none beyond the limit. Stored sizes are compressed.
measured (count, bytes) AS (
  SELECT 0, 0
   UNION ALL
  SELECT count + 1,
         bytes + (SELECT octet_length(d.payload::text)
                    FROM ${schema}.deliveries d
                   WHERE d.ctid = (ARRAY (SELECT position FROM locked))[count + 1])
    FROM measured
   WHERE count < (SELECT count(*) FROM locked)
     AND bytes < $maxBytes::integer
),
-- The locked deliveries that fit.
due AS MATERIALIZED (
  SELECT * FROM locked LIMIT (SELECT max(count) FROM measured)
),
-- Notes their events in the first delivery.
noted AS (
  UPDATE ${schema}.deliveries d
     SET batch_events = ARRAY (SELECT unnest(d.batch_events) UNION SELECT event_id FROM due)
   WHERE d.ctid = (SELECT position FROM leader)
     AND EXISTS (SELECT FROM due)
)
${leaseDueRowsSql(schema, claimedColumnsWithoutPosition, [noteFirst], 'd.ctid = due.position')}`;

/**
 * Defers the due retries that wait behind a claimed one, without a claim or an attempt. They keep their order, so that
 * each gets its turn. Extra attempts and deliveries whose worker has crashed stay due.
 *
 * $tenant, $lane, $dueFrom: as in {@link claimBatchSql} · $dueBefore, $dueAt in microseconds since 1970 · $most
 * deliveries to read
 */
export const deferRetriesSql = (schema: string): string => `
WITH
-- Locks the retries among the waiting deliveries.
locked AS MATERIALIZED (
  SELECT candidate.position, d.due_at
    FROM (${waitingBehindSql(schema, '$most::integer')}) candidate
    JOIN ${schema}.deliveries d ON d.ctid = candidate.position
   WHERE ${stillPending('d')}
     AND ${claimable('d')}
     AND d.due_at < ${toTimestamp('$dueBefore')}
     AND d.attempts > 0
     AND d.crashes = 0
     AND d.claim_token IS NULL
     AND d.planned_at IS NULL
     AND ${asyncCommit}
     FOR UPDATE OF d SKIP LOCKED
),
-- Makes them due a microsecond apart.
deferred AS (
  UPDATE ${schema}.deliveries d
     SET due_at = ${toTimestamp('$dueAt')} + ranked.place * interval '1 us'
    FROM (SELECT position, row_number() OVER (ORDER BY due_at) AS place FROM locked) ranked
   WHERE d.ctid = ranked.position
  RETURNING 1
)
SELECT count(*)::integer AS deferred FROM deferred`;

/**
 * Renews the leases of the deliveries that {@link claimBatchSql} has claimed, if their token still matches. It skips
 * locked rows, so that one open `purge` can't make all other leases expire.
 */
export const renewBatchSql = new NamedSql(
  ['ids', 'token', 'leaseMs'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT d.id
    FROM unnest($ids::uuid[]) AS given (id)
    JOIN ${schema}.deliveries d ON ${byId('d', 'given.id')}
   WHERE d.claim_token = $token::uuid
     AND ${stillPending('d')}
     FOR UPDATE OF d SKIP LOCKED
)
UPDATE ${schema}.deliveries d
   SET lease_expires_at = clock_timestamp() + $leaseMs::float8 * interval '1 ms'
  FROM locked
 WHERE ${byId('d', 'locked.id')}`,
);
