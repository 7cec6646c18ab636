/*
 * The events that a handler records in a batch have the batch's first delivery as their cause, although they may belong
 * to any of its deliveries. That is harmless while the whole batch has followed from one event, such as an import.
 * Otherwise these events are shared: each import must wait for them, and none may count or cancel them as its own.
 */

/**
 * A query for the first deliveries of the batches that have had a delivery of another event than the given ones. It
 * groups instead of joining, so that its cost is linear regardless of the planner's estimates.
 */
const mixedBatchesSql = (schema: string, deliveryIds: string, ownEventIds: string): string => `
      SELECT DISTINCT unnest(array_agg(member.first_id)) AS id
        FROM (SELECT d.id AS first_id, unnest(d.event_id || d.batch_events) AS event_id
                FROM (${deliveryIds}) given (id)
               CROSS JOIN LATERAL (
                 SELECT d.id, d.event_id, d.batch_events FROM ${schema}.deliveries d WHERE d.id = given.id LIMIT 1) d
               WHERE d.batch_events IS NOT NULL
               UNION ALL
              SELECT NULL, own.id FROM (${ownEventIds}) own (id)) member
       GROUP BY member.event_id
      HAVING count(member.first_id) = count(*)`;

/**
 * A query for the first deliveries with these ids, as `event_id` and `id`.
 *
 * @param ids an SQL expression for an array
 */
export const batchFirstsSql = (schema: string, ids: string): string => `
        SELECT d.event_id, d.id
          FROM unnest(${ids}) AS wanted (id)
         CROSS JOIN LATERAL (SELECT d.event_id, d.id FROM ${schema}.deliveries d WHERE d.id = wanted.id LIMIT 1) d`;

/**
 * A query for the ids of the shared events: those that a mixed batch has recorded, and all that followed from them.
 *
 * A row of `shared` is an event if it has no `delivery_id`. An event leads to its deliveries, and a delivery to the
 * events that it has recorded, and to the first deliveries of its batches.
 *
 * @param deliveryIds a query for the deliveries that may have been the first of a batch
 * @param ownEventIds a query for the events that have followed from the event in question
 */
export const sharedEventsSql = (schema: string, deliveryIds: string, ownEventIds: string): string => `
    WITH RECURSIVE shared (event_id, delivery_id) AS (
      ${batchFirstsSql(schema, `ARRAY (${mixedBatchesSql(schema, deliveryIds, ownEventIds)})`)}
       UNION
      SELECT next.* FROM shared CROSS JOIN LATERAL (
        SELECT shared.event_id, unnest(e.delivery_ids)
          FROM ${schema}.events e
         WHERE e.id = shared.event_id AND shared.delivery_id IS NULL
         UNION ALL
        SELECT c.event_id, NULL
          FROM ${schema}.delivery_causes c
         WHERE c.cause_event_id = shared.event_id AND c.cause_delivery_id = shared.delivery_id
         UNION ALL
        ${batchFirstsSql(schema, `(SELECT d.batch_firsts FROM ${schema}.deliveries d WHERE d.id = shared.delivery_id)`)}
        OFFSET 0) next
    )
    SELECT event_id FROM shared WHERE delivery_id IS NULL`;
