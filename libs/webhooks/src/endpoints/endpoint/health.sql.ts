import { NamedSql } from '../../../../queue/src';
import { endpointDeliveriesSql, isSubscribedSql, maxCountedMissed } from '../message/missed.sql';
import type { Health } from './health';

/** SQL for the `Health` of an endpoint `e`. */
export const healthSql = `jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
         'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings)`;

/**
 * Writes an endpoint's health; no other statement does. Returns no row if the health or the subscription has changed
 * since it was read.
 */
export const changeHealthSql = new NamedSql(
  ['id', 'before', 'after', 'subscription'],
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
   AND to_jsonb(e.event_types) = $subscription::text::jsonb
RETURNING 1 AS changed`,
);

/** What a change of an endpoint's health is based on. */
export interface HealthRow {
  readonly id: string;
  readonly health: Health;
  readonly event_types: readonly string[];
}

/** Returns the values of {@link changeHealthSql}. */
export const changeHealthValues = (
  { id, health, event_types }: HealthRow,
  after: Health,
): Record<'id' | 'before' | 'after' | 'subscription', string> => ({
  id,
  before: JSON.stringify(health),
  after: JSON.stringify(after),
  subscription: JSON.stringify(event_types),
});

/**
 * Tells whether a failing endpoint has missed a message of a subscription after an attempt. It reads the deliveries,
 * because a claim counts its attempt before the request, while the log of attempts is written later and can have gaps.
 * A backlog that is too long to check counts as failing.
 */
export const hasWantedFailuresSql = new NamedSql(['tenant', 'id', 'eventTypes', 'failingSince'], (schema) => {
  const wanted = { endpoint: '$id', tenant: '$tenant', where: isSubscribedSql(schema, '$eventTypes::text[]') };
  const recent = { ...wanted, where: `d.settled_at >= $failingSince::timestamptz AND ${wanted.where}` };
  return `
SELECT (SELECT count(*) FILTER (WHERE d.attempts > 0) > 0 OR count(*) > ${maxCountedMissed}
          FROM (${endpointDeliveriesSql(schema, 'waiting', 'd.attempts', wanted)}) d)
       OR EXISTS (${endpointDeliveriesSql(schema, 'failed', '', recent)}) AS has_failures`;
});
