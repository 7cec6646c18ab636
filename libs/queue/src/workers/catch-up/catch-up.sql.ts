import { afterTenantsOf, inKeysOfHandler, isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { shutdownKind } from '../../core/delivery/outcome';
import { byId, laneConditions, stillPending, unfinished } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { toTimestamp } from '../claim/floor-ranges.sql';

/**
 * An SQL condition: the due time of the delivery `d` is still the random backoff that was drawn for it. Any write that
 * moves `due_at` makes it false, whichever release or person makes it.
 */
export const awaitsRandomBackoff = 'd.due_at = d.backoff_due_at';

/** SQL for the end of the attempt `a`, with a margin, because the report of a failure dates it a little late. */
const attemptEnd = `a.ended_at + interval '1 second'`;

/**
 * Returns SQL for the earliest time to which the retry of the delivery `d` may move. It is null unless the delivery
 * awaits a random backoff and matches the `RetryFilter`. An attempt before `$since` matches if it belongs to an earlier
 * outage, whose catch-up was cut short.
 */
const earliestRetrySql = (schema: string): string => `
  CASE WHEN ${awaitsRandomBackoff} AND ${stillPending('d')} AND d.claim_token IS NULL AND d.due_at > now()
        AND coalesce(d.early_attempts, 0) < $round::integer
        AND ($error::text IS NULL OR d.last_error = $error AND d.tenant = ANY ($tenants::text[])) THEN (
    SELECT a.ended_at + d.backoff_min_ms * interval '1 ms'
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id
       AND a.number = d.attempts
       AND a.started_at <= CASE WHEN ${attemptEnd} >= $since::timestamptz THEN $until::timestamptz ELSE (
         SELECT o.until
           FROM ${schema}.delivery_outages o
          WHERE o.channel = $channel::text AND o.lane = $lane::text AND o.since <= ${attemptEnd}
          ORDER BY o.since DESC
          LIMIT 1) END) END`;

const filterParameters = ['channel', 'lane', 'since', 'until', 'round', 'tenants', 'error'] as const;

/** A statement that reads one page of a receiver's waiting deliveries; see {@link summarizePageSql}. */
export type FindRetriesSql = NamedSql<
  (typeof filterParameters)[number] | 'afterName' | 'afterDueUs' | 'maxDelayMs' | 'pageSize'
>;

/** Returns the SQL columns that a page has for the delivery `d`. */
const pageColumns = (schema: string): string =>
  `d.id, d.attempts, d.due_at, d.created_at, ${earliestRetrySql(schema)} AS earliest_at`;

/**
 * The end of each {@link FindRetriesSql}. It returns the retries in `page` that may move, oldest first, and the position
 * from which the next page is read. Retries that may not run yet are in `early`. An empty page gives no row.
 */
const summarizePageSql = `
SELECT (SELECT coalesce(json_agg(json_build_object('id', id, 'attempts', attempts) ORDER BY created_at, id), '[]')
          FROM page
         WHERE earliest_at < due_at AND earliest_at <= now()) AS ready,
       (SELECT coalesce(json_agg(json_build_object('id', id, 'attempts', attempts) ORDER BY earliest_at, id), '[]')
          FROM page
         WHERE earliest_at < due_at AND earliest_at > now()) AS early,
       (SELECT count(*) FROM page)::integer AS size,
       name AS "afterName",
       (extract(epoch FROM due_at) * 1000000)::float8 AS "afterDueUs"
  FROM page
 ORDER BY name DESC, due_at DESC
 LIMIT 1`;

/** An SQL condition: the delivery `d` is due within the longest backoff. It keeps scans off what is scheduled later. */
const withinLongestBackoff = `d.due_at <= now() + $maxDelayMs::float8 * interval '1 ms'`;

/** Finds the retries that have neither a lane nor an ordering key, in the order of their due times. */
export const findPlainRetriesSql: FindRetriesSql = new NamedSql(
  [...filterParameters, 'afterDueUs', 'maxDelayMs', 'pageSize'],
  (schema) => `
WITH page AS MATERIALIZED (
  SELECT ''::text AS name, ${pageColumns(schema)}
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel::text AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = ''
     AND d.due_at > greatest(now(), ${toTimestamp('$afterDueUs')})
     AND ${withinLongestBackoff}
   ORDER BY d.due_at
   LIMIT $pageSize::integer
)${summarizePageSql}`,
);

/**
 * Builds a statement that finds the retries of a lane that have no ordering key, in the order of their tenants and due
 * times.
 *
 * @param tenantsSql returns a query for the tenants from `$afterName` on, in order. It may refer to itself as `tenant`
 */
function findUnorderedRetriesSql(tenantsSql: (schema: string) => string): FindRetriesSql {
  return new NamedSql(
    [...filterParameters, 'afterName', 'afterDueUs', 'maxDelayMs', 'pageSize'],
    (schema) => `
WITH RECURSIVE
tenant (name) AS (${tenantsSql(schema)}
),
-- A tenant without such deliveries gives a row too, so that the limit bounds the work.
page AS MATERIALIZED (
  SELECT tenant.name, d.*
    FROM tenant
    LEFT JOIN LATERAL (
      SELECT ${pageColumns(schema)}
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').unparked} AND d.tenant = tenant.name AND d.lane = $lane
         AND d.due_at > greatest(now(), CASE WHEN tenant.name = $afterName THEN ${toTimestamp('$afterDueUs')} END)
         AND ${withinLongestBackoff}
       ORDER BY d.due_at
       LIMIT $pageSize::integer) d ON true
   LIMIT $pageSize::integer
)${summarizePageSql}`,
  );
}

/** Finds the retries without an ordering key of all tenants of a lane. Only a handler has several. */
export const findLaneRetriesSql = findUnorderedRetriesSql(
  (schema) => `
  SELECT coalesce($afterName::text, CASE WHEN ${isHandlerChannelSql('$channel::text')} THEN $lane::text ELSE (
           SELECT r.tenant FROM ${schema}.delivery_receivers r WHERE r.channel = $channel AND r.lane = $lane) END)
         COLLATE "C"
   UNION ALL
  SELECT later.tenant
    FROM tenant
   CROSS JOIN LATERAL (
      SELECT d.tenant
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').unparked}
         AND d.tenant > tenant.name AND d.tenant < ${afterTenantsOf('$lane')}
       ORDER BY d.tenant
       LIMIT 1) later
   WHERE ${isHandlerChannelSql('$channel')}`,
);

/** Finds the retries without an ordering key of `$tenants`, and reads no other tenant's. */
export const findTenantRetriesSql = findUnorderedRetriesSql(
  () => `
  SELECT name COLLATE "C" FROM unnest($tenants::text[]) name
   WHERE name COLLATE "C" >= coalesce($afterName::text, '')
   ORDER BY 1`,
);

/**
 * Builds a statement that finds the retries among the heads of ordering keys, in the order of the keys. It reads
 * nothing that waits behind a head.
 *
 * @param inRange an SQL condition on `d.ordering_key` that is one range in the index of keys
 */
function findHeadRetriesSql(inRange: string): FindRetriesSql {
  const nextHead = (schema: string, afterKey: string): string => `
    SELECT d.ordering_key AS name, d.lane, ${pageColumns(schema)}
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel::text AND ${unfinished('d')} AND ${inRange} AND d.ordering_key > ${afterKey}
     ORDER BY d.ordering_key, d.ordinal
     LIMIT 1`;
  return new NamedSql(
    [...filterParameters, 'afterName', 'pageSize'],
    (schema) => `
WITH RECURSIVE
head AS (
  (${nextHead(schema, `coalesce($afterName::text, '')`)})
   UNION ALL
  SELECT later.* FROM head CROSS JOIN LATERAL (${nextHead(schema, 'head.name')}) later
),
page AS MATERIALIZED (
  SELECT name, id, attempts, due_at, created_at, CASE WHEN lane = $lane THEN earliest_at END AS earliest_at
    FROM head
   LIMIT $pageSize::integer
)${summarizePageSql}`,
  );
}

/** Finds a receiver's retries among all ordering keys of its channel. */
export const findKeyRetriesSql = findHeadRetriesSql('true');

/** Together, these find the retries in a handler's ordering keys, without reading the keys of other handlers. */
export const findHandlerKeyRetriesSql = (['orderingKey', 'latestOnly'] as const).map((option) =>
  findHeadRetriesSql(inKeysOfHandler('$lane::text', option)),
);

/**
 * Makes the first `$most` of these retries due that may still move, and counts that. It leaves `backoff_due_at` as it
 * is, so that a retry that fails can return to that time. `position` counts in `$ids`, from 1.
 */
export const releaseRetriesSql = new NamedSql(
  [...filterParameters, 'ids', 'most'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT d.*, given.position
    FROM unnest($ids::uuid[]) WITH ORDINALITY AS given (id, position)
   CROSS JOIN LATERAL (
      SELECT d.id, ${earliestRetrySql(schema)} AS earliest_at
        FROM ${schema}.deliveries d
       WHERE d.id = given.id
         AND d.due_at > ${earliestRetrySql(schema)}
         FOR UPDATE SKIP LOCKED) d
   LIMIT $most::integer
)
UPDATE ${schema}.deliveries d
   SET due_at = greatest(locked.earliest_at, now() + locked.position * interval '1 us'),
       ready_at = now() + locked.position * interval '1 us',
       early_attempts = coalesce(d.early_attempts, 0) + 1
  FROM locked
 WHERE ${byId('d', 'locked.id')}
RETURNING d.id, d.attempts, locked.position::integer`,
);

/**
 * What has become of a released retry. It is `delayed` while its shortest delay, such as a `Retry-After`, is far from
 * over. One that was deleted or cancelled is `dropped`.
 */
export type RetryProgress = 'delayed' | 'waiting' | 'running' | 'succeeded' | 'failed' | 'dropped';

/**
 * Selects the {@link RetryProgress} of released retries, whichever process has taken them. A long postponement counts as
 * a failure, because the receiver has not taken the delivery. `$attempts` has the counts at the time of the release.
 */
export const retryProgressSql = new NamedSql(
  ['ids', 'attempts'],
  (schema) => `
SELECT given.id, coalesce((
         SELECT CASE WHEN d.status = 'cancelled' THEN 'dropped'
                     WHEN d.status <> 'pending' THEN d.status
                     WHEN d.claim_token IS NOT NULL THEN 'running'
                     WHEN d.attempts > given.attempts THEN 'failed'
                     WHEN d.due_at > now() + (d.backoff_min_ms + 5000) * interval '1 ms' THEN 'failed'
                     WHEN d.due_at > now() + interval '5 s' THEN 'delayed'
                     ELSE 'waiting' END
           FROM ${schema}.deliveries d
          WHERE d.id = given.id), 'dropped') AS progress
  FROM unnest($ids::uuid[], $attempts::integer[]) AS given (id, attempts)`,
);

/**
 * Selects the `LateSuccess` of these deliveries, once for each receiver, tenant and error. It leaves out a success that
 * ends an outage which has not been stored yet, because that outage gets its own catch-up.
 */
export const lateSuccessesSql = new NamedSql(
  ['ids'],
  (schema) => `
SELECT d.channel, d.lane, d.tenant, failure.error, max(d.settled_at) AS at,
       bool_or(r.catching_up_until > now()) IS TRUE AS "isMarked"
  FROM unnest($ids::uuid[]) AS given (id)
 CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = given.id OFFSET 0) d
 CROSS JOIN LATERAL (
    SELECT a.error
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id AND a.error <> '${shutdownKind}'
     ORDER BY a.number DESC
     LIMIT 1) failure
  LEFT JOIN LATERAL (
    SELECT * FROM ${schema}.delivery_receivers r WHERE r.channel = d.channel AND r.lane = d.lane OFFSET 0) r ON true
 WHERE d.status = 'succeeded'
   AND (r.failing_since <= d.settled_at - interval '1 minute' AND r.failures >= 3) IS NOT TRUE
 GROUP BY d.channel, d.lane, d.tenant, failure.error`,
);

/** Stores that a process catches up with a receiver's retries for at least `$forMs` more. */
export const markCatchingUpSql = new NamedSql(
  ['channel', 'lane', 'forMs'],
  (schema) => `
UPDATE ${schema}.delivery_receivers r
   SET catching_up_until = greatest(r.catching_up_until, now() + $forMs::float8 * interval '1 ms')
 WHERE r.channel = $channel AND r.lane = $lane`,
);
