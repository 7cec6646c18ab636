// The statements that find the retries which a catch-up may move, one for each index that has some. Each selects a
// `page` of up to $pageSize waiting deliveries, behind the position $afterName and $afterDueUs. `name` in a page is the
// tenant or ordering key by which its index is sorted. All statements then end with `summarizePageSql`.
import { inSubjectKeys } from '../../channels/order/subject-keys';
import { afterTenantsOf, inKeysOfHandler, isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { laneConditions, unfinished } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { toTimestamp } from '../claim/floor-ranges.sql';
import { earliestRetrySql, filterColumns } from './earliest-retry.sql';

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
