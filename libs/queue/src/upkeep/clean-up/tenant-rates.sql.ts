// The statements that delete the old rows of `perSecondPerTenant`: the rates of tenants, and their waitlists.
import { tenantKeyPrefix } from '../../channels/rates/pace-keys';
import { NamedSql } from '../../database/connections/named-sql';
import { expiredFrom } from './fragments.sql';

/** Deletes the rows of `perSecondPerTenant` whose last permit is a day old. A tenant's next attempt inserts a new one. */
export const deleteIdleTenantsSql = new NamedSql(
  ['limit'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.webhook_paces p
   WHERE p.id = ANY (ARRAY (
     SELECT p.id FROM ${schema}.webhook_paces p
      WHERE p.id LIKE '${tenantKeyPrefix}%' AND p.next_at < now() - interval '1 day'
      LIMIT $limit
        FOR UPDATE SKIP LOCKED))
  RETURNING 1
)
SELECT count(*)::integer AS count FROM deleted`,
);

/**
 * Deletes the entries of waitlists that were due `$retentionMs` ago and have no pending delivery. Workers delete such
 * entries only while their handler has `perSecondPerTenant`.
 */
export const deleteStaleEntriesSql = new NamedSql(
  ['retentionMs', 'limit', 'cursor'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.delivery_waitlists w
   WHERE w.ctid = ANY (ARRAY (
     SELECT w.ctid
       FROM ${schema}.delivery_waitlists w
      WHERE ${expiredFrom('w.due_at', '$retentionMs', '$cursor')}
        AND (SELECT d.status FROM ${schema}.deliveries d WHERE d.id = w.delivery_id) IS DISTINCT FROM 'pending'
      ORDER BY w.due_at
      LIMIT (SELECT $limit::integer)
        FOR UPDATE SKIP LOCKED))
  RETURNING w.due_at
)
SELECT count(*)::integer AS count, max(due_at) AS last FROM deleted`,
);

/** SQL condition: the role may lock and delete rows of the table. For a list, PostgreSQL would accept any one right. */
const mayCleanSql = (table: string): string =>
  ['SELECT', 'UPDATE', 'DELETE'].map((right) => `has_table_privilege('${table}', '${right}')`).join(' AND ');

/** Returns which tables of `perSecondPerTenant` the role may clean up. Without that option, it needs neither. */
export const tenantRightsSql = (schema: string): string => `
SELECT ${mayCleanSql(`${schema}.webhook_paces`)} AS rates,
       ${mayCleanSql(`${schema}.delivery_waitlists`)} AS waitlists`;
