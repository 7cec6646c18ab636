// The statements that delete ended deliveries after their retention.
import { NamedSql } from '../../database/connections/named-sql';
import { expiredFrom, handlerFilterSql } from './fragments.sql';

/**
 * Builds the SQL that deletes a batch of deliveries that are past their retention, with their attempts. A trigger notes
 * which events lost a delivery.
 *
 * The rows are locked with SKIP LOCKED before the DELETE, which would otherwise wait for locks. So this statement can't
 * be part of a deadlock, and the next pass deletes the rows that it skipped. If a row changed between the snapshot and
 * its lock (an operator retried it), PostgreSQL checks the conditions again on the newest version.
 *
 * `ANY (ARRAY (…))` instead of a join: for a thousand rows, a join may be planned as a scan of the whole table.
 *
 * Failed deliveries with an ordering key are left to abandonment, because they still block their key. Cancelled
 * deliveries are kept until the lease of their last attempt ends.
 */
const buildDeleteEndedSql = (schema: string, handlerFilter = ''): string => `
WITH
past AS MATERIALIZED (
  SELECT d.id
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel
     AND d.status = $status
     AND d.status <> 'pending'
     AND ${expiredFrom('d.settled_at', '$retentionMs', '$cursor')}
     AND (d.ordering_key IS NULL OR d.status <> 'failed')
     AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
     ${handlerFilter}
   ORDER BY d.settled_at
   LIMIT (SELECT $limit::integer)
     FOR UPDATE SKIP LOCKED
),
deleted AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM past))
  RETURNING d.settled_at
)
SELECT count(*)::integer AS count, max(settled_at) AS last FROM deleted`;

/** Deletes a channel's deliveries that are past their retention; see {@link buildDeleteEndedSql}. */
export const deleteEndedSql = new NamedSql(
  ['channel', 'status', 'retentionMs', 'limit', 'cursor'],
  buildDeleteEndedSql,
);

/** Deletes deliveries like {@link deleteEndedSql}, but only those of a `HandlerChoice`. */
export const deleteEndedOfHandlersSql = new NamedSql(
  [...deleteEndedSql.parameters, 'handlerNames', 'isAmong'],
  (schema) => buildDeleteEndedSql(schema, handlerFilterSql),
);
