import { byId, stillPending, unleased } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { asyncCommit } from '../claim/claim.sql';
import { firstEntriesSql } from './waitlist.sql';

/**
 * Takes the first $count deliveries off a waitlist, and makes them ready, so that they can join the batch of a claim
 * that has its permit. They get their first due times back, so one that doesn't join keeps its place.
 */
export const releaseForBatchSql = new NamedSql(
  ['rateKey', 'count'],
  (schema) => `
WITH
locked AS MATERIALIZED (
  SELECT w.position, w.delivery_id, w.queued_at
    FROM (${firstEntriesSql(schema, '$count::integer')}) w
    JOIN ${schema}.deliveries d ON ${byId('d', 'w.delivery_id')}
   WHERE ${stillPending('d')}
     AND ${unleased('d')}
     AND d.due_at = w.due_at
     AND ${asyncCommit}
     FOR UPDATE OF d SKIP LOCKED
),
deleted AS (
  DELETE FROM ${schema}.delivery_waitlists w WHERE w.ctid = ANY (ARRAY (SELECT position FROM locked))
)
UPDATE ${schema}.deliveries d
   SET due_at = locked.queued_at, ready_at = now()
  FROM locked
 WHERE ${byId('d', 'locked.delivery_id')}`,
);
