import { type Channel, isAgeless, isLatestOnly, unfinished } from '../../../../queue/src';
import { matchingSql } from './list.sql';
import type { Selection } from './selection';

/** Returns the `maxAge` of this process's channels and of their handlers, as JSON for {@link behindSql}. */
function maxAgesJson(channels: readonly Channel[]): string {
  const entries = channels.map(({ name, maxAge, lanes }) => {
    const ofLanes = [...(lanes ?? [])].map(([lane, settings]) => [lane, settings.maxAge]);
    return [name, { maxAge, lanes: Object.fromEntries(ofLanes) }];
  });
  return JSON.stringify(Object.fromEntries(entries));
}

/**
 * Counts the deliveries that wait behind the selected ones in their ordering keys: `expiring` are past their `maxAge`,
 * and `unchecked` have one that neither this process nor the database knows. Those past their deadline are left out,
 * because a new age doesn't save them. Unlike a join, EXCEPT can't become quadratic with poor statistics.
 */
export function behindSql(selection: Selection, channels: readonly Channel[]): string {
  const { schema } = selection;
  const columns = 'd.id, d.channel, d.lane, d.waiting_since';
  const maxAges = selection.add(maxAgesJson(channels), 'jsonb');
  return `WITH RECURSIVE ${selection.chosen}, selected AS MATERIALIZED (
  SELECT m.* FROM chosen CROSS JOIN LATERAL (${matchingSql(selection, `${columns}, d.ordering_key, d.ordinal`)}) m
), behind AS (
  SELECT later.*
    FROM (SELECT channel, ordering_key, min(ordinal) AS ordinal FROM selected
           WHERE NOT ${isLatestOnly('selected')}
           GROUP BY channel, ordering_key) head
   CROSS JOIN LATERAL (
     SELECT ${columns} FROM ${schema}.deliveries d
      WHERE d.channel = head.channel AND d.ordering_key = head.ordering_key AND d.ordinal > head.ordinal
        AND ${unfinished('d')} AND d.status = 'pending' AND NOT ${isAgeless('d')}
        AND coalesce(d.deadline > now(), true)
     OFFSET 0) later
  EXCEPT
  SELECT ${columns} FROM selected d
), reported AS MATERIALIZED (
  SELECT jsonb_object_agg(h.channel || '/' || h.name, h.settings->'maxAge') AS ages
    FROM jsonb_to_recordset(${schema}.stored_handlers()) AS h (channel text, name text, settings jsonb)
)
SELECT count(*) FILTER (WHERE b.waiting_since < now() - max_age.ms * interval '1 ms')::integer AS expiring,
       count(*) FILTER (WHERE max_age.ms IS NULL)::integer AS unchecked
  FROM behind b
 CROSS JOIN LATERAL (
   SELECT coalesce(${maxAges}->b.channel->'lanes'->>b.lane,
                   (SELECT ages FROM reported)->>(b.channel || '/' || b.lane),
                   ${maxAges}->b.channel->>'maxAge')::float8 AS ms) max_age`;
}
