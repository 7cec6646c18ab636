import { NamedSql, webhooksChannel } from '../../../../queue/src';

/** The columns of a message `m` that operators see in lists. */
const messageColumnsSql = 'm.tenant, m.id, m.type, m.subject, m.key';
/** The columns of a message `m`, with the ids of its deliveries and the outcomes of deleted ones. */
const columnsWithDeliveriesSql = `${messageColumnsSql}, to_jsonb(m.deliveries) AS deliveries, m.outcomes`;

/** Reads messages by id, with their deliveries and bodies if `inDetail` is set. $1 tenants · $2 ids */
export const messagesByIdSql = (schema: string, inDetail: boolean): string => `
SELECT ${inDetail ? `${columnsWithDeliveriesSql}, m.body` : messageColumnsSql}
  FROM unnest($1::text[], $2::uuid[]) AS wanted (tenant, id)
 CROSS JOIN LATERAL (SELECT * FROM ${schema}.webhook_messages m
                      WHERE m.tenant = wanted.tenant AND m.id = wanted.id LIMIT 1) m`;

/** Defines the CTE `name`: the distinct values of an indexed column, at one lookup each. The last row is null. */
const distinctValuesCteSql = (schema: string, name: string, column: string, where: string): string => `${name} AS (
  (SELECT m.${column} FROM ${schema}.webhook_messages m WHERE ${where} ORDER BY m.${column} LIMIT 1)
   UNION ALL
  SELECT (SELECT m.${column} FROM ${schema}.webhook_messages m
           WHERE ${where} AND m.${column} > ${name}.${column} ORDER BY m.${column} LIMIT 1)
    FROM ${name} WHERE ${name}.${column} IS NOT NULL
)`;

/**
 * The newest messages with an id, subject, key, type or tenant. Each part follows an index and stops after `$limit`
 * entries. Indexes that begin with another column are searched once for each of its values: types for an id, and the
 * tenants that use a subject. With an equality on the tenant, the planner could walk the primary key in search of a
 * rare type.
 *
 * `$tenant` is null for all tenants.
 */
export const findMessagesSql = new NamedSql(['text', 'textAsId', 'tenant', 'before', 'limit'], (schema) => {
  const newest = (where: string): string =>
    `(SELECT m.tenant, m.id FROM ${schema}.webhook_messages m
       WHERE ${where} AND m.id < $before::uuid AND ($tenant::text IS NULL OR m.tenant BETWEEN $tenant AND $tenant)
       ORDER BY m.id DESC LIMIT $limit)`;
  const hasSubject = 'm.subject = $text AND ($tenant::text IS NULL OR m.tenant = $tenant)';
  return `
WITH RECURSIVE ${distinctValuesCteSql(schema, 'types', 'type', `m.type <> ''`)},
${distinctValuesCteSql(schema, 'tenants', 'tenant', hasSubject)},
found AS MATERIALIZED (
  SELECT m.* FROM types
   CROSS JOIN LATERAL ${newest(`m.type <> '' AND m.type = types.type AND m.id = $textAsId::uuid`)} m
   UNION
  SELECT m.* FROM types CROSS JOIN LATERAL ${newest(`m.type <> '' AND m.type = types.type`)} m
   WHERE lower(types.type) = lower($text COLLATE "C")
   UNION
  SELECT m.* FROM tenants CROSS JOIN LATERAL ${newest('m.subject = $text AND m.tenant = tenants.tenant')} m
   UNION
  ${newest(`m.type <> '' AND m.key = $text`)}
   UNION
  ${newest('m.tenant = $text AND ($tenant::text IS NULL OR $tenant = $text)')}
   ORDER BY id DESC
   LIMIT $limit
)
SELECT ${columnsWithDeliveriesSql}
  FROM found
 CROSS JOIN LATERAL (SELECT * FROM ${schema}.webhook_messages m
                      WHERE m.tenant = found.tenant AND m.id = found.id LIMIT 1) m
 ORDER BY m.id DESC`;
});

/**
 * SQL for the name that operators see for the endpoint `e`: the customer and the description, but not the URL.
 * Endpoints that would have the same name also get the end of their id.
 */
const endpointNameSql = (schema: string): string => `concat_ws(': ', e.tenant, e.description) || CASE WHEN EXISTS (
         SELECT FROM ${schema}.webhook_endpoints o
          WHERE o.tenant = e.tenant AND o.id <> e.id AND o.description IS NOT DISTINCT FROM e.description OFFSET 0)
       THEN ' (' || right(e.id::text, 6) || ')' ELSE '' END`;

/** Reads the names that operators see for endpoints, including removed ones. $1 ids */
export const endpointNamesSql = (schema: string): string => `
SELECT e.id, ${endpointNameSql(schema)} AS name FROM ${schema}.webhook_endpoints e WHERE e.id = ANY ($1::uuid[])
 UNION ALL
SELECT gone.id, r.tenant || ' (removed endpoint)'
  FROM (${removedEndpointsSql(schema)}) gone
  JOIN ${schema}.delivery_receivers r ON r.channel = '${webhooksChannel}' AND r.lane = gone.id::text
 WHERE r.tenant NOT IN ('', r.lane)`;

/** Selects whether an endpoint is enabled or disabled. $1 id */
export const endpointStatusSql = (schema: string): string => `
SELECT e.status FROM ${schema}.webhook_endpoints e WHERE e.id = $1::uuid`;

/** Selects those of the ids whose endpoints no longer exist. $1 ids */
export const removedEndpointsSql = (schema: string): string => `
SELECT asked.id FROM unnest($1::uuid[]) AS asked (id)
 WHERE NOT EXISTS (SELECT FROM ${schema}.webhook_endpoints e WHERE e.id = asked.id)`;

/**
 * Finds endpoints by their exact name or tenant, and by the start of their tenant.
 *
 * `$tenants` are those whose endpoints could have `$text` as their name.
 */
export const findEndpointsSql = new NamedSql(
  ['text', 'tenants', 'limit'],
  (schema) => `
(SELECT e.id AS lane, true AS "isExact" FROM ${schema}.webhook_endpoints e
  WHERE e.tenant = ANY ($tenants::text[])
    AND $text IN (e.tenant, concat_ws(': ', e.tenant, e.description), ${endpointNameSql(schema)})
  ORDER BY e.tenant, e.id LIMIT $limit)
 UNION ALL
(SELECT e.id, false FROM ${schema}.webhook_endpoints e
  WHERE e.tenant > $text AND e.tenant < $text || chr(1114111) ORDER BY e.tenant, e.id LIMIT $limit)`,
);

/** Reads the encrypted content of endpoints, which includes their format. $1 ids */
export const sealedEndpointsSql = (schema: string): string =>
  `SELECT e.id, e.tenant, e.sealed FROM ${schema}.webhook_endpoints e WHERE e.id = ANY ($1::uuid[])`;
