// The statements that add deliveries to a waitlist, and move it up. `waitlist.sql.ts` describes the waitlists.
import { paceTable } from '../../channels/rates/pace-keys';
import { byId, stillPending } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { asyncCommit } from '../claim/claim.sql';
import { readyInLane } from '../claim/ready.sql';
import { sleepSql } from '../claim/sleep.sql';
import { entryByIdSql, firstEntriesSql, isStale, joinDelivery, moveBatchSize, ms } from './waitlist.sql';

/**
 * How long after their estimated turn the entries behind the front are due. Claims that are under way join ahead of
 * them, and late starts add up. Without a margin, each entry would come too early, and cost a claim and a second join.
 */
const estimateMargin = `interval '5 s'`;

/**
 * Moves a waitlist up: it makes the front due shortly before the next permits, and deletes the stale entries before and
 * among it. It writes only the deliveries whose times are wrong, and never waits for their locks.
 *
 * With $claimId, it also returns that claim, whose turn has not come, and adds it to the list. The tenant's other ready
 * deliveries join too, without a claim each. Those with an ordering key don't, because only a claim finds a key's
 * head.
 *
 * No delivery is due later than its `maxAge`, because only a claim ends an expired one.
 *
 * $frontSize: the number of entries in the front · $leadMs: how long before its permit an entry is due · $toleranceMs:
 * how much earlier it may be · $batchSize: how many deliveries one permit serves
 */
export const moveWaitlistSql = new NamedSql(
  [
    ...(['rateKey', 'intervalMs', 'leadMs', 'toleranceMs', 'frontSize', 'batchSize', 'maxAge'] as const),
    ...(['claimId', 'token', 'entryId'] as const),
  ],
  (schema) => `
WITH
-- When the first entry should be due, and the time after which the entries behind the front begin.
times AS MATERIALIZED (
  SELECT first_due,
         greatest(first_due + ${ms('$frontSize::integer * $intervalMs::float8')} + ${estimateMargin}, (
           SELECT w.due_at
             FROM ${schema}.delivery_waitlists w
            WHERE w.rate_key = $rateKey::text
            ORDER BY w.due_at DESC
            LIMIT 1)) AS last_due
    FROM (SELECT greatest(now(), (SELECT p.next_at FROM ${paceTable(schema)} p WHERE p.id = $rateKey::text))
                 - ${ms('$leadMs')} AS first_due) permit
   WHERE ${asyncCommit}
),
-- The first entries. PostgreSQL reads only as many of them as the next two queries ask for.
entry AS MATERIALIZED (
  SELECT w.position, w.id, w.delivery_id, w.queued_at, d.due_at, d.waiting_since,
         ${isStale} AS is_stale,
         d.claim_token IS NOT NULL AS is_claimed,
         row_number() OVER () AS nth
    FROM (${firstEntriesSql(schema, `$frontSize::integer + ${moveBatchSize}`)}) w
    ${joinDelivery(schema)}
),
-- The entries that get the next permits.
front AS MATERIALIZED (
  SELECT * FROM entry WHERE NOT is_stale AND NOT is_claimed LIMIT $frontSize::integer
),
-- Locks the stale entries up to the last one of a full front, or else all that were read.
stale AS MATERIALIZED (
  SELECT entry.position
    FROM (SELECT *
            FROM entry
           LIMIT (SELECT max(nth) FROM front HAVING count(*) = $frontSize::integer)) entry
    JOIN ${schema}.delivery_waitlists w ON w.ctid = entry.position
   WHERE entry.is_stale
     AND entry.id IS DISTINCT FROM $entryId::uuid
     FOR UPDATE OF w SKIP LOCKED
),
deleted AS (
  DELETE FROM ${schema}.delivery_waitlists w WHERE w.ctid = ANY (ARRAY (SELECT position FROM stale))
),
-- The claim that joins the list, if there is one and it still has its token.
claim AS MATERIALIZED (
  SELECT d.id, d.channel, d.tenant, d.lane, d.due_at, d.waiting_since
    FROM ${schema}.deliveries d
   WHERE ${byId('d', '$claimId::uuid')}
     AND d.claim_token = $token::uuid
),
-- That claim, and its tenant's other ready deliveries.
joining AS (
  SELECT $entryId::uuid AS id, id AS delivery_id, due_at, waiting_since FROM claim
   UNION ALL
  SELECT ready.id, ready.*
    FROM claim
   CROSS JOIN LATERAL (
      SELECT d.id, d.due_at, d.waiting_since
        FROM ${schema}.deliveries d
       WHERE d.channel = claim.channel
         AND ${readyInLane}
         AND d.tenant = claim.tenant
         AND d.lane = claim.lane
         AND d.claim_token IS NULL
       ORDER BY d.due_at
       LIMIT ${moveBatchSize}) ready
   WHERE ready.id NOT IN (SELECT delivery_id FROM front)
),
-- The front and those that join, numbered by their places.
ranked AS (
  SELECT *, row_number() OVER (ORDER BY queued_at, id) AS rank
    FROM (SELECT id, delivery_id, due_at, waiting_since, queued_at, false AS joins
            FROM front
           WHERE id IS DISTINCT FROM $entryId::uuid
           UNION ALL
          SELECT j.*,
                 coalesce((SELECT queued_at FROM (${entryByIdSql(schema, 'j.id')}) w), j.due_at),
                 true
            FROM joining j) listed
),
-- Each of them with the time at which it should be due.
timed AS MATERIALIZED (
  SELECT ranked.*,
         first_due > now() + ${ms('$toleranceMs')} AS is_permit_far,
         greatest(now(), least(
           waiting_since + ${ms('$maxAge::float8 + 1')},
           CASE WHEN rank <= $frontSize::integer THEN first_due + ${ms('(rank - 1) * $intervalMs::float8')}
                ELSE last_due + ${ms('(rank - $frontSize::integer) * $intervalMs::float8 / $batchSize::integer')} END
         )) AS new_due_at
    FROM ranked, times
),
-- Locks the deliveries that join, are due too late, or would be claimed too early for a permit.
locked AS MATERIALIZED (
  SELECT t.*
    FROM timed t
    JOIN ${schema}.deliveries d ON ${byId('d', 't.delivery_id')}
   WHERE (t.joins OR t.rank <= $frontSize::integer AND (
            t.due_at > t.new_due_at OR t.is_permit_far AND t.due_at < t.new_due_at - ${ms('$toleranceMs')}))
     AND ${stillPending('d')}
     AND d.due_at = t.due_at
     AND d.claim_token IS NOT DISTINCT FROM CASE WHEN d.id = $claimId::uuid THEN $token::uuid END
     FOR UPDATE OF d SKIP LOCKED
),
-- Sets their due times, and gives the claim back.
moved AS (
  UPDATE ${schema}.deliveries d
     SET due_at = locked.new_due_at,
         attempts = d.attempts - (d.claim_token IS NOT NULL)::integer,
         claim_token = NULL,
         lease_expires_at = NULL
    FROM locked
   WHERE ${byId('d', 'locked.delivery_id')}
),
-- Writes their entries.
listed AS (
  INSERT INTO ${schema}.delivery_waitlists (id, rate_key, delivery_id, queued_at, due_at)
  SELECT id, $rateKey::text, delivery_id, queued_at, new_due_at FROM locked ORDER BY id
  ON CONFLICT (id) DO UPDATE
    SET rate_key = excluded.rate_key, delivery_id = excluded.delivery_id, due_at = excluded.due_at
)
SELECT EXISTS (SELECT FROM locked WHERE delivery_id = $claimId::uuid) AS "isReturned",
       (SELECT count(*) FROM stale) >= ${moveBatchSize} AS "hasMoreStale",
       (SELECT count(*)::integer FROM timed) AS entries,
       (SELECT date_part('epoch', first_due - now()) * 1000 FROM times WHERE EXISTS (SELECT FROM timed)) AS "dueInMs"`,
);

/**
 * Puts to sleep what waits behind the head of an ordering key that is on a waitlist. Scans would otherwise visit its
 * tenant for those deliveries.
 */
export const sleepBehindEntrySql = new NamedSql(['channel', 'heads', 'most'], (schema) =>
  sleepSql(schema, `${stillPending('d')} AND d.due_at > now() AND ${asyncCommit}`),
);
