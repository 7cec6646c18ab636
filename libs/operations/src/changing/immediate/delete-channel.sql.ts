import { waitingSql } from '../../core/sql/pairs.sql';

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

/**
 * Deletes the remaining rows of a channel and records who deleted it.
 *
 * $1 channel · $2 actor · $3 id for the event · $4 number of deleted deliveries
 */
export const forgetChannelSql = (schema: string): string => `
WITH orderings AS (
  DELETE FROM ${schema}.delivery_orderings o WHERE o.channel = $1
), pauses AS (
  DELETE FROM ${schema}.delivery_pauses p WHERE p.channel = $1
), lanes AS (
  DELETE FROM ${schema}.delivery_lanes l WHERE l.channel = $1
)
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
VALUES ($3, 'channel_deleted', jsonb_build_object('channel', $1::text, 'deliveries', $4::integer),
        $2, true, clock_timestamp())`;
