import { waitingSql } from '../../core/sql/pairs.sql';
import { NamedSql } from '../../../../queue/src';

/**
 * Deletes deliveries of a channel, in any status, and returns their number.
 *
 * $1 channel · $2 maximum number of deliveries
 */
export const deleteChannelDeliveriesSql = (schema: string): string => `
WITH found AS MATERIALIZED (
  SELECT id FROM (${waitingSql(schema, 'd.id', '$1')}
          UNION ALL SELECT d.id FROM ${schema}.deliveries d
                     WHERE d.status IN ('succeeded', 'failed', 'cancelled') AND d.status <> 'pending'
                       AND d.channel = $1) every
   LIMIT $2::bigint
), deleted AS (
  DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT id FROM found)) RETURNING 1
)
SELECT count(*)::integer AS count FROM deleted`;

/** Deletes the remaining rows of a channel and records who deleted it. */
export const forgetChannelSql = new NamedSql(
  ['channel', 'actor', 'auditEventId', 'deletedCount'],
  (schema) => `
WITH orderings AS (
  DELETE FROM ${schema}.delivery_orderings o WHERE o.channel = $channel
), pauses AS (
  DELETE FROM ${schema}.delivery_pauses p WHERE p.channel = $channel
), lanes AS (
  DELETE FROM ${schema}.delivery_lanes l WHERE l.channel = $channel
)
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
VALUES ($auditEventId, 'channel_deleted',
        jsonb_build_object('channel', $channel::text, 'deliveries', $deletedCount::integer),
        $actor, true, clock_timestamp())`,
);
