import { isOfWholeEventSql, wholeEvent } from '../../../../queue/src';

/** The maximum number of steps that a query follows from an event back to the events that caused it. */
export const maxCauseDepth = 10;

/** The subject of a delivery, as {@link subjectSql} returns it. */
export interface StoredSubject {
  readonly name: string;
  /** Whether the subject was recorded with the delivery or its event, instead of being inherited from a cause. */
  readonly isOwn: boolean;
}

/**
 * SQL for what the delivery `d` is about, as JSON: its subject, the first of its event, or that of the nearest cause.
 * Without any, it is the id of the received message with which it began. The limits keep the planner from joining whole
 * tables.
 */
export const subjectSql = (schema: string): string => `(
  WITH RECURSIVE up (event_id, delivery_id, depth) AS (
    SELECT d.event_id, d.id, 0
     UNION ALL
    SELECT c.cause_event_id, c.cause_delivery_id, up.depth + 1
      FROM up CROSS JOIN LATERAL (SELECT * FROM ${schema}.delivery_causes c WHERE c.event_id = up.event_id LIMIT 1) c
     WHERE up.depth < ${maxCauseDepth}
  )
  SELECT jsonb_build_object('name', s.name, 'isOwn', s.kind = 'subject' AND up.depth = 0)
    FROM up CROSS JOIN LATERAL (
      SELECT * FROM ${schema}.delivery_subjects s
       WHERE s.event_id = up.event_id AND s.delivery_id IN (up.delivery_id, '${wholeEvent}') LIMIT 10) s
   WHERE s.kind IN ('subject', 'message_id')
   ORDER BY s.kind <> 'subject', up.depth, s.delivery_id DESC LIMIT 1)`;

/** SQL for the array of the ids of the deliveries to which the row `s` of `delivery_subjects` applies. */
export const deliveryIdsOfNameSql = (schema: string): string => `
  CASE WHEN ${isOfWholeEventSql('s')} THEN (SELECT e.delivery_ids FROM ${schema}.events e WHERE e.id = s.event_id)
       ELSE ARRAY[s.delivery_id] END`;

/**
 * A query for the ids of the deliveries with a subject, with repeats. Some may have been deleted.
 *
 * @param name SQL for the stored name
 */
export const subjectDeliveryIdsSql = (schema: string, name: string): string => `
  SELECT unnest(${deliveryIdsOfNameSql(schema)}) FROM ${schema}.delivery_subjects s
   WHERE s.name = ${name} AND s.kind = 'subject'`;

/** SQL condition: the delivery `d` or its event has a subject. It is checked row by row, in the primary key. */
export const hasSubjectSql = (schema: string, name: string): string => {
  const exists = (place: string): string => `EXISTS (
    SELECT FROM ${schema}.delivery_subjects s
     WHERE s.event_id = d.event_id AND ${place} AND s.kind = 'subject' AND s.name || '' = ${name} OFFSET 0)`;
  return `(${exists(isOfWholeEventSql('s'))} OR ${exists('s.delivery_id = d.id')})`;
};

/** The delivery after which a walk through a subject continues, as SQL. */
export interface SubjectPosition {
  readonly eventId: string;
  readonly id: string;
}

/**
 * A query for the deliveries with a subject, ordered by event and then by id, newest first. Nested loops keep the order
 * of the index, so nothing is sorted, and a LIMIT ends the reading. The name is compared as a range, because with an
 * equation the planner may walk through the primary key instead.
 *
 * @param name SQL for the stored name
 */
export const subjectDeliveriesSql = (schema: string, name: string, after: SubjectPosition): string => `
  SELECT d.* FROM (
    SELECT s.event_id, CASE WHEN NOT bool_or(${isOfWholeEventSql('s')}) THEN array_agg(s.delivery_id) END AS own_ids
      FROM ${schema}.delivery_subjects s
     WHERE s.name >= ${name} AND s.name <= ${name} AND (s.name, s.event_id) <= (${name}, ${after.eventId})
       AND s.kind = 'subject'
     GROUP BY s.name, s.event_id ORDER BY s.name DESC, s.event_id DESC OFFSET 0) s
   CROSS JOIN LATERAL (
    SELECT * FROM ${schema}.deliveries d
     WHERE d.id = ANY (coalesce(s.own_ids, (SELECT e.delivery_ids FROM ${schema}.events e WHERE e.id = s.event_id)))
       AND (s.event_id < ${after.eventId} OR d.id < ${after.id})
     ORDER BY d.id DESC OFFSET 0) d`;
