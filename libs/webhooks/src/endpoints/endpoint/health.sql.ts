import { NamedSql } from '../../../../queue/src';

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
