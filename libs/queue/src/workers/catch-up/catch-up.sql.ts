import { inSubjectKeys } from '../../channels/order/subject-keys';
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

/** The fields of a `RetryFilter` that {@link earliestRetrySql} reads, as a list of columns. */
const filterColumns = 'channel text, lane text, since timestamptz, until timestamptz, round integer, error text';

/**
 * Returns SQL for the earliest time to which the retry of the delivery `d` may move. It is null unless the delivery
 * awaits a random backoff and matches the `RetryFilter` in the row `f`. An attempt before `since` matches if it belongs
 * to an earlier outage, whose catch-up was cut short.
 */
const earliestRetrySql = (schema: string): string => `
  CASE WHEN ${awaitsRandomBackoff} AND ${stillPending('d')} AND d.claim_token IS NULL AND d.due_at > now()
        AND coalesce(d.early_attempts, 0) < f.round
        AND (f.error IS NULL OR d.last_error = f.error) THEN (
    SELECT a.ended_at + d.backoff_min_ms * interval '1 ms'
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id
       AND a.number = d.attempts
       AND a.started_at <= CASE WHEN ${attemptEnd} >= f.since THEN f.until ELSE (
         SELECT o.until
           FROM ${schema}.delivery_outages o
          WHERE o.channel = f.channel AND o.lane = f.lane AND o.since <= ${attemptEnd}
          ORDER BY o.since DESC
          LIMIT 1) END) END`;

const pageParameters = ['channel', 'filters', 'isByTenant', 'pageSize'] as const;

/** A statement that reads one page of waiting deliveries; see {@link summarizePageSql}. */
export type FindRetriesSql = NamedSql<
  (typeof pageParameters)[number] | 'lane' | 'tenants' | 'afterName' | 'afterDueUs' | 'maxDelayMs'
>;

/** The SQL columns that a page has for the delivery `d`. */
const pageColumns = `d.id, d.lane, d.tenant, d.status, d.attempts, d.early_attempts, d.last_error, d.claim_token,
  d.created_at, d.due_at, d.backoff_due_at, d.backoff_min_ms`;

/**
 * The end of each {@link FindRetriesSql}. It returns the retries in `page` that may move, each with the `reader` of the
 * filter that it matches, and the position from which the next page is read. Retries that may run now are ordered by
 * age, and the others by the time from which they may. An empty page gives no row.
 *
 * `$filters` has a row for each lane, or with `$isByTenant` for each tenant of a lane. So a hash join finds the filters
 * of a delivery, however many there are.
 */
const summarizePageSql = (schema: string): string => `,
matched AS MATERIALIZED (
  SELECT f.reader, d.id, d.attempts, d.created_at, d.due_at, ${earliestRetrySql(schema)} AS earliest_at
    FROM page d
    JOIN json_to_recordset($filters::json) AS f (reader integer, tenant text, ${filterColumns})
      ON f.lane = d.lane AND f.tenant = CASE WHEN $isByTenant::boolean THEN d.tenant ELSE '' END
)
SELECT (SELECT coalesce(json_agg(
                 json_build_object('reader', reader, 'id', id, 'attempts', attempts, 'isEarly', earliest_at > now())
                 ORDER BY greatest(earliest_at, now()), created_at, id), '[]')
          FROM matched
         WHERE earliest_at < due_at) AS found,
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
  [...pageParameters, 'afterDueUs', 'maxDelayMs'],
  (schema) => `
WITH page AS MATERIALIZED (
  SELECT ''::text AS name, ${pageColumns}
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel::text AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = ''
     AND d.due_at > greatest(now(), ${toTimestamp('$afterDueUs')})
     AND ${withinLongestBackoff}
   ORDER BY d.due_at
   LIMIT $pageSize::integer
)${summarizePageSql(schema)}`,
);

/**
 * Builds a statement that finds the retries of a lane that have no ordering key, in the order of their tenants and due
 * times.
 *
 * @param tenantsSql returns a query for the tenants from `$afterName` on, in order. It may refer to itself as `tenant`
 * @param parameters the further parameters of that query
 */
function findUnorderedRetriesSql(tenantsSql: (schema: string) => string, ...parameters: 'tenants'[]): FindRetriesSql {
  return new NamedSql(
    [...pageParameters, ...parameters, 'lane', 'afterName', 'afterDueUs', 'maxDelayMs'],
    (schema) => `
WITH RECURSIVE
tenant (name) AS (${tenantsSql(schema)}
),
-- A tenant without such deliveries gives a row too, so that the limit bounds the work.
page AS MATERIALIZED (
  SELECT tenant.name, d.*
    FROM tenant
    LEFT JOIN LATERAL (
      SELECT ${pageColumns}
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND ${laneConditions('d').unparked} AND d.tenant = tenant.name AND d.lane = $lane
         AND d.due_at > greatest(now(), CASE WHEN tenant.name = $afterName THEN ${toTimestamp('$afterDueUs')} END)
         AND ${withinLongestBackoff}
       ORDER BY d.due_at
       LIMIT $pageSize::integer) d ON true
   LIMIT $pageSize::integer
)${summarizePageSql(schema)}`,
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
  'tenants',
);

/**
 * Builds a statement that finds the retries among the heads of ordering keys, in the order of the keys. It reads
 * nothing that waits behind a head.
 *
 * @param inRange an SQL condition on `d.ordering_key` that is one range in the index of keys
 * @param parameters the further parameters of that condition
 */
function findHeadRetriesSql(inRange: string, ...parameters: 'lane'[]): FindRetriesSql {
  const nextHead = (schema: string, afterKey: string): string => `
    SELECT d.ordering_key AS name, ${pageColumns}
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel::text AND ${unfinished('d')} AND ${inRange} AND d.ordering_key > ${afterKey}
     ORDER BY d.ordering_key, d.ordinal
     LIMIT 1`;
  return new NamedSql(
    [...pageParameters, ...parameters, 'afterName'],
    (schema) => `
WITH RECURSIVE
head AS (
  (${nextHead(schema, `coalesce($afterName::text, '')`)})
   UNION ALL
  SELECT later.* FROM head CROSS JOIN LATERAL (${nextHead(schema, 'head.name')}) later
),
page AS MATERIALIZED (
  SELECT * FROM head LIMIT $pageSize::integer
)${summarizePageSql(schema)}`,
  );
}

/** Finds the retries among all ordering keys of a channel. */
export const findKeyRetriesSql = findHeadRetriesSql('true');

/** Finds the retries in the subject keys of a lane, without reading the keys of other lanes. */
export const findSubjectKeyRetriesSql = findHeadRetriesSql(inSubjectKeys('d', '$lane::text'), 'lane');

/** Together, these find the retries in a handler's ordering keys, without reading the keys of other handlers. */
export const findHandlerKeyRetriesSql = (['orderingKey', 'latestOnly'] as const).map((option) =>
  findHeadRetriesSql(inKeysOfHandler('$lane::text', option), 'lane'),
);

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
                     WHEN d.due_at > now() + (d.backoff_min_ms + 5000) * interval '1 ms' THEN 'failed'
                     WHEN d.due_at > now() + interval '5 s' THEN 'delayed'
                     ELSE 'waiting' END
           FROM ${schema}.deliveries d
          WHERE d.id = given.id), 'dropped') AS progress
  FROM unnest($ids::uuid[], $attempts::integer[]) WITH ORDINALITY AS given (id, attempts, position)
 ORDER BY given.position`,
);

/**
 * Selects the `LateSuccess` of these deliveries, once for each receiver, tenant and error. It leaves out a success that
 * ends an outage which has not been stored yet, because that outage gets its own catch-up.
 */
export const lateSuccessesSql = new NamedSql(
  ['ids'],
  (schema) => `
SELECT d.channel, d.lane, d.tenant, failure.error, max(d.settled_at) AS at,
       bool_or(r.catching_up_until > now()) IS TRUE AS "isMarked",
       bool_or(d.early_attempts IS NULL AND (failure.started_at <= outage.until) IS NOT TRUE) AS "isUnprompted"
  FROM unnest($ids::uuid[]) AS given (id)
 CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = given.id OFFSET 0) d
 CROSS JOIN LATERAL (
    SELECT a.error, a.started_at
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id AND a.error <> '${shutdownKind}'
     ORDER BY a.number DESC
     LIMIT 1) failure
  LEFT JOIN LATERAL (
    SELECT * FROM ${schema}.delivery_receivers r WHERE r.channel = d.channel AND r.lane = d.lane OFFSET 0) r ON true
  LEFT JOIN LATERAL (
    SELECT o.until
      FROM ${schema}.delivery_outages o
     WHERE o.channel = d.channel AND o.lane = d.lane
     ORDER BY o.since DESC
     LIMIT 1) outage ON true
 WHERE d.status = 'succeeded'
   AND (r.failing_since <= d.settled_at - interval '1 minute' AND r.failures >= 3) IS NOT TRUE
 GROUP BY d.channel, d.lane, d.tenant, failure.error`,
);

/**
 * Stores that a process catches up with the retries of these receivers, for at least `$forMs` more. It locks them in
 * the same order as the receivers' reports do, so that the two can't deadlock.
 */
export const markCatchingUpSql = new NamedSql(
  ['channels', 'lanes', 'forMs'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT mark.*
    FROM (SELECT channel, lane, max(for_ms) AS for_ms
            FROM unnest($channels::text[], $lanes::text[], $forMs::float8[]) AS given (channel, lane, for_ms)
           GROUP BY channel, lane
           ORDER BY channel, lane) mark
   CROSS JOIN LATERAL (
      SELECT FROM ${schema}.delivery_receivers r WHERE r.channel = mark.channel AND r.lane = mark.lane FOR UPDATE) r
)
UPDATE ${schema}.delivery_receivers r
   SET catching_up_until = greatest(r.catching_up_until, now() + locked.for_ms * interval '1 ms')
  FROM locked
 WHERE r.channel = locked.channel AND r.lane = ANY (ARRAY[locked.lane])`,
);
