import { sharedEventsSql } from './shared-events.sql';

/**
 * A query for the ids of an event's deliveries, and of the deliveries of all events that followed from it, except those
 * that it shares with other events through a batch. Some may have been deleted. OFFSET keeps the planner from joining
 * whole tables, so the cost depends only on the number of these events.
 *
 * @param eventId an SQL expression
 */
export const eventTreeSql = (schema: string, eventId: string): string => `
  WITH RECURSIVE tree (event_id, cause_delivery_id) AS (
    SELECT ${eventId}, NULL::uuid
     UNION
    SELECT c.* FROM tree CROSS JOIN LATERAL (
      SELECT c.event_id, c.cause_delivery_id FROM ${schema}.delivery_causes c
       WHERE c.cause_event_id = tree.event_id OFFSET 0) c
  ), own AS (
    SELECT event_id FROM tree
    EXCEPT (${sharedEventsSql(schema, 'SELECT DISTINCT cause_delivery_id FROM tree', 'SELECT event_id FROM tree')})
  )
  SELECT listed.id FROM own CROSS JOIN LATERAL (
    SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = own.event_id OFFSET 0) listed`;
