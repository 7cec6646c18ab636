import { wholeEvent } from '../../../../queue/src';

/** The maximum number of steps that a query follows from an event back to the events that caused it. */
export const maxCauseDepth = 10;

/** The subject of a delivery, as {@link subjectSql} returns it. */
export interface StoredSubject {
  readonly name: string;
  /** Whether the subject was recorded with the delivery or its event, instead of being inherited from a cause. */
  readonly isOwn: boolean;
}

/**
 * SQL for what the delivery `d` is about, as JSON: its subject, that of its event, or that of the nearest cause.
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
