import { dedupeDigests } from '../../core/delivery/handler-rows';
import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';

/**
 * Gives each free dedupe key to its first prepared delivery, and turns the deliveries whose key belongs to another
 * event into repeats. So a replay with `again` runs only the event that has the key. Under `dedupeUntil: 'ended'`, that
 * event is a repeat too, because its delivery is still pending. If a recorder takes a key meanwhile, the unique index
 * fails the step.
 */
export const takeDedupeKeysSql = new NamedSql(
  ['channel', 'ids', 'keys', 'digest'],
  (schema) => `
WITH given AS MATERIALIZED (
  SELECT n.id, n.dedupe_key, holder.event_id = own.event_id AND $digest::text = '${dedupeDigests.deleted}' AS has_own_key,
         coalesce(holder.id, first_value(n.id) OVER (PARTITION BY n.dedupe_key ORDER BY n.place)) AS first_id
    FROM unnest($ids::uuid[], $keys::text[]) WITH ORDINALITY AS n (id, dedupe_key, place)
   CROSS JOIN LATERAL (SELECT d.event_id FROM ${schema}.deliveries d WHERE d.id = n.id OFFSET 0) own
    LEFT JOIN LATERAL (
      SELECT d.id, d.event_id FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND d.dedupe_key = n.dedupe_key OFFSET 0) holder ON true
), taken AS (
  UPDATE ${schema}.deliveries d
     SET dedupe_key = given.dedupe_key, dedupe_digest = $digest::text
    FROM given
   WHERE ${byId('d', 'given.id')} AND given.id = given.first_id
), repeat AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM given WHERE id <> first_id AND has_own_key IS NOT TRUE))
  RETURNING d.id, d.event_id, d.channel, d.destination, d.recipient::text,
            (SELECT jsonb_object_agg(id, first_id) FROM given) ->> d.id::text AS first_delivery_id
)
SELECT ${schema}.record_repeats(json_agg(repeat), true) FROM repeat`,
);
