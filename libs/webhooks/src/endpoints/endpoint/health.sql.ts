import { NamedSql } from '../../../../queue/src';
import { subscribesSql } from '../catalog/subscription';
import { isFailedRequestSql } from '../log/attempt-statistics';

/** SQL for the `Health` of an endpoint `e`. */
export const healthSql = `jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
         'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings)`;

/** Writes an endpoint's health; no other statement does. Returns no row if the health has changed since it was read. */
export const changeHealthSql = new NamedSql(
  ['id', 'before', 'after'],
  (schema) => `
UPDATE ${schema}.webhook_endpoints e
   SET version = n.version, warnings = n.warnings, disabled_reason = n."disabledFor",
       status = CASE WHEN n."disabledFor" IS NULL THEN 'enabled' ELSE 'disabled' END,
       disabled_at = CASE WHEN n."disabledFor" IS NOT NULL THEN coalesce(e.disabled_at, clock_timestamp()) END,
       failing_since = CASE WHEN n."failingSince" IS NOT NULL
                            THEN coalesce(e.failing_since, to_timestamp(n."failingSince" / 1000)) END
  FROM jsonb_to_record($after::text::jsonb)
    AS n (version integer, "disabledFor" text, "failingSince" float8, warnings integer)
 WHERE e.id = $id::text::uuid AND ${healthSql} = $before::text::jsonb
RETURNING 1 AS changed`,
);

/** How many of an endpoint's newest attempts decide whether unsubscribing has ended its failures. */
const maxCheckedAttempts = 1_000;

/** Tells whether all requests that an endpoint has failed since its last success had types outside a subscription. */
export const failsOnlyUnsubscribedSql = new NamedSql(
  ['tenant', 'id', 'eventTypes'],
  (schema) => `
WITH newest AS MATERIALIZED (
  SELECT * FROM ${schema}.webhook_attempts a
   WHERE a.endpoint_id = $id ORDER BY a.message_id DESC, a.started_at DESC LIMIT ${maxCheckedAttempts})
SELECT bool_and(NOT ${subscribesSql('m.type', '$eventTypes::text[]')}) AS is_over
  FROM newest a
 CROSS JOIN LATERAL (
    SELECT m.type FROM ${schema}.webhook_messages m WHERE m.tenant = $tenant AND m.id = a.message_id LIMIT 1) m
 WHERE ${isFailedRequestSql}
   AND a.started_at >= (SELECT coalesce(max(started_at), '-infinity') FROM newest WHERE status BETWEEN 200 AND 299)`,
);
