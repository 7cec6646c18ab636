/**
 * A query for the ids of an event's deliveries, and of the deliveries of all events that followed from it. Some may
 * have been deleted. OFFSET keeps the planner from joining whole tables, so the cost depends only on the number of
 * these events.
 *
 * @param eventId an SQL expression
 */
export const eventTreeSql = (schema: string, eventId: string): string => `
  WITH RECURSIVE tree (event_id) AS (
    SELECT ${eventId}
     UNION
    SELECT c.event_id FROM tree CROSS JOIN LATERAL (
      SELECT c.event_id FROM ${schema}.delivery_causes c WHERE c.cause_event_id = tree.event_id OFFSET 0) c
  )
  SELECT listed.id FROM tree CROSS JOIN LATERAL (
    SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = tree.event_id OFFSET 0) listed`;
