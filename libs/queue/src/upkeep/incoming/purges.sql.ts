import { NamedSql } from '../../database/connections/named-sql';
import { purgedSinceSql } from '../../recording/reactions/reactions.sql';
import { eraseSql } from '../clean-up/purge.sql';
import { isOrderingRowSql } from './prepare.sql';

/**
 * Deletes prepared deliveries whose recipients were purged after their events. A deleted delivery can't replace an
 * older one that a worker has just claimed, so the statement sets `purged_ordinal` for that worker's `BacklogCheck`.
 */
export const applyPurgesSql = new NamedSql(
  ['channel', 'ids', 'reactingDestinations'],
  (schema) => `
WITH prepared AS MATERIALIZED (
  SELECT d.id, d.recipient, least(d.created_at, (SELECT e.occurred_at FROM ${schema}.events e WHERE e.id = d.event_id),
                                  ${purgedSinceSql(schema, '$reactingDestinations::text[]')}) AS occurred_at
    FROM ${schema}.deliveries d WHERE d.id = ANY ($ids::uuid[])
), ${eraseSql(schema, `SELECT id FROM prepared WHERE ${schema}.was_purged($channel, recipient, occurred_at)`)}
UPDATE ${schema}.delivery_orderings o
   SET purged_ordinal = (SELECT n.ordinal FROM newest_erased n WHERE n.ordering_key = o.ordering_key)
 WHERE ${isOrderingRowSql(schema, 'newest_erased')}`,
);
