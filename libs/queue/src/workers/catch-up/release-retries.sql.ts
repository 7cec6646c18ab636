// The two statements of a step of a `Pass`: one makes retries due, and the other reads what has become of them.
import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { earliestRetrySql, filterColumns } from './earliest-retry.sql';

/**
 * For each of the `$portions`, makes the first `most` of its retries due that may still move, and counts that. It
 * leaves `backoff_due_at` as it is, so that a retry that fails can return to that time. `position` counts in `ids`,
 * from 1.
 */
export const releaseRetriesSql = new NamedSql(
  ['portions'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT f.portion, chosen.*
    FROM json_to_recordset($portions::json) AS f (portion integer, ids uuid[], most integer, ${filterColumns})
   CROSS JOIN LATERAL (
      SELECT d.*, given.position
        FROM unnest(f.ids) WITH ORDINALITY AS given (id, position)
       CROSS JOIN LATERAL (
          SELECT d.id, ${earliestRetrySql(schema)} AS earliest_at
            FROM ${schema}.deliveries d
           WHERE d.id = given.id
             AND d.due_at > ${earliestRetrySql(schema)}
             FOR UPDATE SKIP LOCKED) d
       LIMIT f.most) chosen
)
UPDATE ${schema}.deliveries d
   SET due_at = greatest(locked.earliest_at, now() + locked.position * interval '1 us'),
       ready_at = now() + locked.position * interval '1 us',
       early_attempts = coalesce(d.early_attempts, 0) + 1
  FROM locked
 WHERE ${byId('d', 'locked.id')}
RETURNING locked.portion, d.id, d.attempts, locked.position::integer`,
);

/**
 * What has become of a released retry. It is `delayed` while its shortest delay, such as a `Retry-After`, is far from
 * over. One that was deleted or cancelled is `dropped`.
 */
export type RetryProgress = 'delayed' | 'waiting' | 'running' | 'succeeded' | 'failed' | 'dropped';

/** A released retry that is due later than this counts as delayed, and no longer as waiting for a worker. */
const nearSeconds = 5;

/**
 * Selects the {@link RetryProgress} of released retries in their order, whichever process has taken them. A long
 * postponement counts as a failure, because the receiver has not taken the delivery. `$attempts` has the counts at the
 * time of the release.
 */
export const retryProgressSql = new NamedSql(
  ['ids', 'attempts'],
  (schema) => `
SELECT coalesce((
         SELECT CASE WHEN d.status = 'cancelled' THEN 'dropped'
                     WHEN d.status <> 'pending' THEN d.status
                     WHEN d.claim_token IS NOT NULL THEN 'running'
                     WHEN d.attempts > given.attempts THEN 'failed'
                     WHEN d.due_at > now() + (d.backoff_min_ms + ${nearSeconds * 1_000}) * interval '1 ms' THEN 'failed'
                     WHEN d.due_at > now() + interval '${nearSeconds} s' THEN 'delayed'
                     ELSE 'waiting' END
           FROM ${schema}.deliveries d
          WHERE d.id = given.id), 'dropped') AS progress
  FROM unnest($ids::uuid[], $attempts::integer[]) WITH ORDINALITY AS given (id, attempts, position)
 ORDER BY given.position`,
);
