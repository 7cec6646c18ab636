// A delivery that was passed over or retried enters its `latestOnly` key late. These statements end it if the key
// already has a newer event, which it must not replace.
//
// Each key has its `newest_commit` in `delivery_orderings`, and a step skips what is older. Retried deliveries, and
// the stored keys of 1.1.0, lack that. For them, a step looks for a newer delivery in `delivery_subjects`, which works
// only until that one is deleted.
import { isLatestOnly, replacedError } from '../../core/delivery/handler-rows';
import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { epochMicrosecondsSql } from './backlog.sql';
import { isOrderingRowSql } from './prepare.sql';

/**
 * SQL condition: the key of `d` has the delivery of an event that was recorded after the commit of `d`. It is the
 * fallback for keys without `newest_commit`: the stored ones of 1.1.0, and those that the handler's own application has
 * recorded before an automatic subscription. The limit bounds the cost, because every event of a backlog may have the
 * key as its subject.
 *
 * `d` is a row of `prepared` in {@link keepNewestSql}, whose parameters this uses.
 */
const wasOvertaken = (schema: string): string => `EXISTS (
     SELECT FROM ${schema}.delivery_subjects own CROSS JOIN LATERAL (
         SELECT s.delivery_id, s.kind FROM ${schema}.delivery_subjects s
          WHERE s.name = own.name AND s.event_id > own.event_id ORDER BY s.event_id LIMIT 100) s
       JOIN ${schema}.deliveries newer ON ${byId('newer', 's.delivery_id')}
      WHERE own.event_id = d.event_id AND own.delivery_id = d.id AND own.kind = 'ordering_key'
        AND s.kind = 'ordering_key' AND s.delivery_id <> ALL ($ids)
        AND newer.channel || newer.ordering_key = $channel || d.ordering_key
        AND ($hasMissedEvents::boolean OR newer.destination <> d.destination)
        AND ${epochMicrosecondsSql('newer.created_at')} > d.committed_us OFFSET 0)`;

/**
 * Notes the newest commit of each `latestOnly` key, and skips the deliveries that an earlier step has overtaken. The
 * step has locked the keys. A commit from the future is ignored: it was numbered on another server, and would replace
 * every new event.
 */
export const keepNewestSql = new NamedSql(
  ['channel', 'ids', 'commitOrdinals', 'hasSeveralTypes', 'hasMissedEvents'],
  (schema) => `
WITH prepared AS MATERIALIZED (
  SELECT d.id, d.event_id, d.destination, d.ordering_key, d.retried_at, n.commit_ordinal, (
           SELECT o.newest_commit FROM ${schema}.delivery_orderings o
            WHERE o.channel = $channel AND o.ordering_key = d.ordering_key
              AND o.newest_commit < (SELECT ${schema}.next_incoming_ordinal())) AS newest_commit,
         greatest(n.commit_ordinal, ${epochMicrosecondsSql('d.created_at')}) AS committed_us
    FROM unnest($ids::uuid[], $commitOrdinals::bigint[]) AS n (id, commit_ordinal)
    JOIN ${schema}.deliveries d ON ${byId('d', 'n.id')}
   WHERE ${isLatestOnly('d')}
), overtaken AS MATERIALIZED (
  SELECT d.id FROM prepared d
   WHERE d.retried_at IS NULL
     AND coalesce(d.commit_ordinal < d.newest_commit,
                  ($hasSeveralTypes OR $hasMissedEvents::boolean) AND ${wasOvertaken(schema)})
), newest AS MATERIALIZED (
  SELECT ordering_key, max(greatest(commit_ordinal, newest_commit)) AS commit_ordinal FROM prepared
   WHERE id NOT IN (SELECT id FROM overtaken) GROUP BY ordering_key
), noted AS (
  UPDATE ${schema}.delivery_orderings o
     SET newest_commit = (SELECT n.commit_ordinal FROM newest n WHERE n.ordering_key = o.ordering_key)
   WHERE ${isOrderingRowSql(schema, 'newest')}
), replaced AS (
  UPDATE ${schema}.deliveries d SET status = 'succeeded', last_error = '${replacedError}', settled_at = now()
   WHERE d.id = ANY (ARRAY (SELECT id FROM overtaken))
  RETURNING d.id, d.attempts
)
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, now(), now(), 'skipped', '${replacedError}' FROM replaced`,
);

/**
 * Cancels retried `latestOnly` deliveries whose key has a newer event. A retried delivery has lost its position, and
 * must not replace that event. Newer events are found by the names of their deliveries, since no index has the keys of
 * ended ones.
 *
 * $1 ids of prepared deliveries
 */
export const cancelOutdatedSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET status = 'cancelled', last_error = '${replacedError}', settled_at = now()
 WHERE d.id = ANY ($1::uuid[]) AND EXISTS (
   SELECT FROM ${schema}.delivery_subjects own
     JOIN ${schema}.delivery_subjects s ON s.name = own.name AND s.event_id > own.event_id
     JOIN ${schema}.events e ON e.id = s.event_id
     JOIN ${schema}.deliveries newer ON newer.id = ANY (e.delivery_ids)
    WHERE own.event_id = d.event_id AND own.delivery_id = d.id AND own.kind = 'ordering_key'
      AND newer.channel || newer.ordering_key = d.channel || d.ordering_key OFFSET 0)`;
