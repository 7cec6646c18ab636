import { shutdownKind } from '../../core/delivery/outcome';
import { NamedSql } from '../../database/connections/named-sql';

/**
 * An SQL condition: the success of the delivery `d` ends an outage of its receiver `r` that has not been stored yet.
 * `receiver-reports.sql.ts` stores outages by the same thresholds.
 */
const endsOutage = `r.failing_since <= d.settled_at - interval '1 minute' AND r.failures >= 3`;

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
  -- The delivery's last failure.
 CROSS JOIN LATERAL (
    SELECT a.error, a.started_at
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id AND a.error <> '${shutdownKind}'
     ORDER BY a.number DESC
     LIMIT 1) failure
  LEFT JOIN LATERAL (
    SELECT * FROM ${schema}.delivery_receivers r WHERE r.channel = d.channel AND r.lane = d.lane OFFSET 0) r ON true
  -- The receiver's last stored outage.
  LEFT JOIN LATERAL (
    SELECT o.until
      FROM ${schema}.delivery_outages o
     WHERE o.channel = d.channel AND o.lane = d.lane
     ORDER BY o.since DESC
     LIMIT 1) outage ON true
 WHERE d.status = 'succeeded'
   AND (${endsOutage}) IS NOT TRUE
 GROUP BY d.channel, d.lane, d.tenant, failure.error`,
);
