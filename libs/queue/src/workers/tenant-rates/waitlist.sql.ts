import { paceTable } from '../../channels/rates/pace-keys';
import { byId, stillPending, unleased } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { asyncCommit } from '../claim/claim.sql';
import { toTimestamp } from '../claim/floor-ranges.sql';
import { readyInLane } from '../claim/ready.sql';
import { sleepSql } from '../claim/sleep.sql';

/*
 * The deliveries that wait for `perSecondPerTenant` are on their tenant's waitlist, in `delivery_waitlists`. Each is
 * also due in the future, so scans read neither it nor its tenant. That keeps the cost of a claim the same, however
 * many tenants wait, and a release that doesn't know the table still runs them all.
 *
 * An entry's `queued_at` is its place, which is when the delivery first fell due. The first few entries are the front.
 * Each of those is due shortly before a permit, and each permit moves the list up. The others are due at an estimate of
 * their turn. That only matters if the list stops moving, so a higher rate or a cancel leaves no permit unused.
 *
 * An entry is stale if its delivery has ended, or if something else has made it due at another time in the future.
 *
 * An entry's `id` is that of its delivery. For `latestOnly`, it comes from the key, so that a newer delivery takes the
 * place of the one that it replaces. Otherwise, a key that changes often would never reach the front.
 */

/** Returns SQL for an interval of this many ms. */
const ms = (amount: string): string => `(${amount})::float8 * interval '1 ms'`;

/** How many deliveries one statement adds to a waitlist, and how many stale entries it deletes, at most. */
export const moveBatchSize = 1_000;

/**
 * How long a due entry keeps new deliveries from passing it. A claim normally takes it much sooner, but its own may be
 * blocked, for example because only another application can run it.
 */
const rightOfWay = `interval '1 s'`;

/**
 * How long after their estimated turn the entries behind the front are due. Claims that are under way join ahead of
 * them, and late starts add up. Without a margin, each entry would come too early, and cost a claim and a second join.
 */
const estimateMargin = `interval '5 s'`;

/** How many earlier entries a claim checks for one that it must not pass. */
const maxCheckedEntries = 100;

/**
 * Returns a query for the entry with this id, and its `position` in the table. It asks for the order of the primary
 * key. With an equality, a plan that is made while the table is empty may read all of another index that has the id.
 */
const entryByIdSql = (schema: string, id: string): string => `
  SELECT w.ctid AS position, w.queued_at
    FROM ${schema}.delivery_waitlists w
   WHERE w.id BETWEEN ${id} AND ${id}
   ORDER BY w.id
   LIMIT 1`;

/**
 * Reserves a permit for a claim if it is its turn, and then takes it off the waitlist. Both rates of a handler are
 * reserved for the same time, because a wait for one would make the attempt miss the permit of the other. If a key has
 * no row, the statement inserts one and returns nothing. As in `reserveSql`, the commit doesn't wait for the disk.
 *
 * $handlerKey and $handlerIntervalMs are null without `perSecond` · $dueUs: when the delivery fell due, in microseconds
 * since 1970 · $maxAheadMs and $maxHandlerAheadMs: how far in the future each permit may be
 */
export const reserveTenantPermitSql = new NamedSql(
  ['rateKey', 'intervalMs', 'maxAheadMs', 'handlerKey', 'handlerIntervalMs', 'maxHandlerAheadMs', 'entryId', 'dueUs'],
  (schema) => `
WITH
rate AS MATERIALIZED (
  SELECT *
    FROM (VALUES ($rateKey::text, $intervalMs::float8), ($handlerKey::text, $handlerIntervalMs::float8)) r (id, gap)
   WHERE id IS NOT NULL
),
locked AS MATERIALIZED (
  SELECT p.id, p.next_at
    FROM ${paceTable(schema)} p
   WHERE p.id = ANY (ARRAY[$rateKey::text, $handlerKey::text])
     AND ${asyncCommit}
   ORDER BY p.id
     FOR UPDATE
),
added AS (
  INSERT INTO ${paceTable(schema)} (id, next_at)
  SELECT id, clock_timestamp() FROM rate WHERE id NOT IN (SELECT id FROM locked) ORDER BY id
  ON CONFLICT DO NOTHING
),
-- The first free permits, and the time after the wait for their locks.
free AS MATERIALIZED (
  SELECT clock_timestamp() AS now,
         max(next_at) AS for_both,
         max(next_at) FILTER (WHERE id = $rateKey::text) AS for_tenant
    FROM locked
  HAVING count(*) = (SELECT count(*) FROM rate)
),
own AS MATERIALIZED (${entryByIdSql(schema, '$entryId::uuid')}),
-- Whether the claim would pass an earlier entry. Entries that are due may start in any order among themselves.
turn AS MATERIALIZED (
  SELECT free.*,
         for_tenant <= now + ${ms('$maxAheadMs')} AND NOT EXISTS (
           SELECT
             FROM (SELECT w.due_at
                     FROM ${schema}.delivery_waitlists w
                    WHERE w.rate_key = $rateKey::text
                      AND (w.queued_at, w.id)
                          < (coalesce((SELECT queued_at FROM own), ${toTimestamp('$dueUs')}), $entryId::uuid)
                    ORDER BY w.queued_at, w.id
                    LIMIT ${maxCheckedEntries}) earlier
            WHERE earlier.due_at > CASE WHEN EXISTS (SELECT FROM own) THEN now ELSE now - ${rightOfWay} END
         ) AS is_turn
    FROM free
),
permit AS MATERIALIZED (
  SELECT now,
         greatest(now, for_both) AS at,
         is_turn,
         is_turn AND for_both <= now + ${ms('$maxHandlerAheadMs')} AS is_reserved
    FROM turn
),
moved AS (
  UPDATE ${paceTable(schema)} p
     SET next_at = permit.at + ${ms('rate.gap')}
    FROM permit, rate
   WHERE ${byId('p', 'rate.id')}
     AND permit.is_reserved
),
served AS (
  DELETE FROM ${schema}.delivery_waitlists w WHERE w.ctid = (SELECT position FROM own) AND (SELECT is_reserved FROM permit)
)
SELECT date_part('epoch', now) * 1000 AS now,
       date_part('epoch', at - now) * 1000 AS ahead,
       (SELECT (extract(epoch FROM queued_at) * 1000000)::float8 FROM own) AS "queuedAtUs",
       is_turn AS "isTurn",
       is_reserved AS "isReserved",
       (SELECT w.id
          FROM ${schema}.delivery_waitlists w
         WHERE w.rate_key = $rateKey::text AND w.id <> $entryId::uuid
         ORDER BY w.queued_at, w.id
         LIMIT 1) IS NOT NULL AS "othersWait"
  FROM permit`,
);

/** An SQL condition: the entry `w` is stale. `d` is its delivery, or has only nulls. */
const isStale = `(d.status = 'pending' AND (d.due_at = w.due_at OR d.due_at <= now())) IS NOT TRUE`;

/** Returns the SQL join that finds the delivery `d` of the entry `w`. */
const joinDelivery = (schema: string): string =>
  `LEFT JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = w.delivery_id LIMIT 1) d ON true`;

/** Returns a query for the first entries of the waitlist $rateKey. */
const firstEntriesSql = (schema: string, limit: string): string => `
    SELECT w.ctid AS position, w.*
      FROM ${schema}.delivery_waitlists w
     WHERE w.rate_key = $rateKey::text
     ORDER BY w.queued_at, w.id
     LIMIT ${limit}`;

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
front AS MATERIALIZED (
  SELECT * FROM entry WHERE NOT is_stale AND NOT is_claimed LIMIT $frontSize::integer
),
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
claim AS MATERIALIZED (
  SELECT d.id, d.channel, d.tenant, d.lane, d.due_at, d.waiting_since
    FROM ${schema}.deliveries d
   WHERE ${byId('d', '$claimId::uuid')}
     AND d.claim_token = $token::uuid
),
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
moved AS (
  UPDATE ${schema}.deliveries d
     SET due_at = locked.new_due_at,
         attempts = d.attempts - (d.claim_token IS NOT NULL)::integer,
         claim_token = NULL,
         lease_expires_at = NULL
    FROM locked
   WHERE ${byId('d', 'locked.delivery_id')}
),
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
 * Takes the first $count deliveries off a waitlist, and makes them ready, so that they can join the batch of a claim
 * that has its permit. They get their first due times back, so one that doesn't join keeps its place.
 */
export const releaseForBatchSql = new NamedSql(
  ['rateKey', 'count'],
  (schema) => `
WITH
locked AS MATERIALIZED (
  SELECT w.position, w.delivery_id, w.queued_at
    FROM (${firstEntriesSql(schema, '$count::integer')}) w
    JOIN ${schema}.deliveries d ON ${byId('d', 'w.delivery_id')}
   WHERE ${stillPending('d')}
     AND ${unleased('d')}
     AND d.due_at = w.due_at
     AND ${asyncCommit}
     FOR UPDATE OF d SKIP LOCKED
),
deleted AS (
  DELETE FROM ${schema}.delivery_waitlists w WHERE w.ctid = ANY (ARRAY (SELECT position FROM locked))
)
UPDATE ${schema}.deliveries d
   SET due_at = locked.queued_at, ready_at = now()
  FROM locked
 WHERE ${byId('d', 'locked.delivery_id')}`,
);

/**
 * Puts to sleep what waits behind the head of an ordering key that is on a waitlist. Scans would otherwise visit its
 * tenant for those deliveries.
 */
export const sleepBehindEntrySql = new NamedSql(['channel', 'heads', 'most'], (schema) =>
  sleepSql(schema, `${stillPending('d')} AND d.due_at > now() AND ${asyncCommit}`),
);

/** Gives a tenant no permit for $holdMs from now. */
export const holdTenantSql = new NamedSql(
  ['rateKey', 'holdMs'],
  (schema) => `
UPDATE ${paceTable(schema)} p
   SET next_at = greatest(p.next_at, clock_timestamp() + ${ms('$holdMs')})
 WHERE p.id = $rateKey::text`,
);

/**
 * Finds the waitlists that have stopped moving, because their whole front was cancelled. It checks the entries that
 * have fallen due after $fromUs, in microseconds since 1970, and returns in `untilUs` where the next check begins.
 */
export const stalledWaitlistsSql = new NamedSql(
  ['fromUs'],
  (schema) => `
WITH overdue AS MATERIALIZED (
  SELECT w.rate_key, w.due_at, ${isStale} AS is_stale
    FROM (SELECT w.*
            FROM ${schema}.delivery_waitlists w
           WHERE w.due_at > ${toTimestamp('$fromUs')}
             AND w.due_at < now()
           ORDER BY w.due_at
           LIMIT ${moveBatchSize}) w
    ${joinDelivery(schema)}
)
SELECT coalesce(json_agg(DISTINCT rate_key) FILTER (WHERE is_stale), '[]') AS "rateKeys",
       (extract(epoch FROM max(due_at)) * 1000000)::float8 AS "untilUs"
  FROM overdue`,
);
