import {
  deliveryStatuses,
  handlersChannel,
  isOfWholeEventSql,
  NamedSql,
  queuedEmailLabelSql,
  queuedEmailType,
  wholeEvent,
} from '../../../../queue/src';
import { eventTreeSql } from '../../core/sql/event-tree.sql';
import { maxCauseDepth, subjectDeliveryIdsSql } from '../../core/sql/subject.sql';
import type { StatusCounts, StoryEntry } from './story';

/*
 * A node is an event with one of its deliveries, or with `wholeEvent`. Each statement follows indexes, so its cost
 * doesn't depend on the size of the tables. All but the counts have limits, so their cost doesn't depend on the
 * size of the story either.
 */

/**
 * Selects the events and deliveries that have a name, newest first. The ordering key of a received message is stored as
 * a digest.
 */
export const nodesByNameSql = (limit: number): NamedSql<'name' | 'digest' | 'before'> =>
  new NamedSql(['name', 'digest', 'before'], (schema) => {
    const newest = (where: string): string => `(
  SELECT s.event_id, CASE WHEN ${isOfWholeEventSql('s')} THEN '${wholeEvent}' ELSE s.delivery_id END AS delivery_id, s.kind
    FROM ${schema}.delivery_subjects s
   WHERE ${where} AND s.event_id < $before::uuid ORDER BY s.event_id DESC LIMIT ${limit})`;
    return `${newest('s.name = $name')}
          UNION ALL ${newest(`s.name = $digest AND s.kind = 'ordering_key'`)}
          ORDER BY event_id DESC LIMIT ${limit}`;
  });

/**
 * Selects the story node (the ids of an event and a delivery in a timeline) of the delivery or event with an id.
 *
 * $1 id · $2 before this event id
 */
export const nodeByIdSql = (schema: string): string => `
SELECT d.event_id, d.id AS delivery_id, 'id' AS kind FROM ${schema}.deliveries d WHERE d.id = $1 AND d.event_id < $2::uuid
 UNION ALL
SELECT e.id, '${wholeEvent}', 'id' FROM ${schema}.events e WHERE e.id = $1 AND e.id < $2::uuid AND NOT e.audit`;

/** Selects the story node of each delivery: its id with that of its event. $1 ids of deliveries */
export const deliveryNodesSql = (schema: string): string =>
  `SELECT d.event_id, d.id AS delivery_id FROM ${schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;

/** The SQL table `given`, which pairs the event ids in $1 with the delivery ids in $2. */
const givenNodesSql = 'unnest($1::uuid[], $2::uuid[]) AS given (event_id, delivery_id)';

/**
 * Selects the events that handlers have recorded as a result of these nodes, nearest first.
 *
 * $1 events · $2 deliveries
 */
export const consequencesSql = (schema: string, limit: number): string => `
WITH RECURSIVE down (event_id, delivery_id, is_given) AS (
  SELECT given.*, true FROM ${givenNodesSql}
   UNION
  SELECT c.event_id, '${wholeEvent}'::uuid, false FROM down CROSS JOIN LATERAL (
    SELECT c.event_id FROM ${schema}.delivery_causes c
     WHERE c.cause_event_id = down.event_id AND down.delivery_id IN ('${wholeEvent}', c.cause_delivery_id)
     ORDER BY c.event_id LIMIT ${limit}) c
)
SELECT event_id, delivery_id FROM down WHERE NOT is_given LIMIT ${limit}`;

/** The deliveries whose handlers have led to these events. $1 events */
export const causesSql = (schema: string): string => `
WITH RECURSIVE up (event_id, delivery_id, depth) AS (
  SELECT given.id, NULL::uuid, 0 FROM unnest($1::uuid[]) AS given (id)
   UNION
  SELECT c.cause_event_id, c.cause_delivery_id, up.depth + 1
    FROM up CROSS JOIN LATERAL (SELECT * FROM ${schema}.delivery_causes c WHERE c.event_id = up.event_id LIMIT 1) c
   WHERE up.depth < ${maxCauseDepth}
)
SELECT DISTINCT event_id, delivery_id FROM up WHERE depth > 0`;

/** An event of a story (timeline), as {@link eventsSql} returns it. */
export interface EventRow {
  readonly id: string;
  /** Null if deliveries were enqueued or published without an event of the application. */
  readonly type: string | null;
  readonly at: Date;
  readonly subject: string | null;
  readonly furtherSubjects: readonly string[] | null;
  readonly label: string | null;
  readonly causedBy: string | null;
  /** The ids of the event's first deliveries. */
  readonly ids: readonly string[];
  readonly count: number;
  readonly repeats: NonNullable<StoryEntry['repeats']> | null;
  /** The payload and destination of one delivery of a received message. Only the inbox enqueues for handlers. */
  readonly received: { readonly id: string; readonly kind?: string; readonly destination: string } | null;
}

/**
 * Selects the events of a story, with their subjects, cause, first deliveries and repeats.
 *
 * $1 ids · $2 maximum number of deliveries, and of repeats, of each
 */
export const eventsSql = (schema: string): string => `
SELECT e.id, nullif(e.type, 'delivery_enqueued') AS type, e.occurred_at AS at,
       to_jsonb(e.delivery_ids[:$2]) AS ids, cardinality(e.delivery_ids) AS count,
       coalesce(CASE WHEN e.type = '${queuedEmailType}' THEN e.payload->>'about' END,
                (SELECT s.name FROM ${schema}.delivery_subjects s
                  WHERE s.event_id = e.id AND s.delivery_id = '${wholeEvent}')) AS subject,
       (SELECT json_agg(s.name ORDER BY s.delivery_id) FROM ${schema}.delivery_subjects s
         WHERE s.event_id = e.id AND s.delivery_id > '${wholeEvent}' AND ${isOfWholeEventSql('s')}) AS "furtherSubjects",
       CASE WHEN e.type = '${queuedEmailType}' THEN ${queuedEmailLabelSql('e.payload')} END AS label,
       (SELECT c.cause_delivery_id FROM ${schema}.delivery_causes c WHERE c.event_id = e.id) AS "causedBy",
       (SELECT json_agg(r) FROM (
          SELECT DISTINCT coalesce(r.handler, r.channel) AS name, r.first_delivery_id AS "firstDeliveryId"
            FROM ${schema}.repeats_of(e.id) r ORDER BY 1, 2 LIMIT $2) r) AS repeats,
       CASE WHEN e.type = 'delivery_enqueued' AND e.payload->>'channel' = '${handlersChannel}' THEN (
         SELECT d.payload || jsonb_build_object('destination', d.destination) FROM ${schema}.deliveries d
          WHERE d.id = ANY (e.delivery_ids) LIMIT 1) END AS received
  FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[])`;

/** The numbers of deliveries that followed from one event, by status. */
export type StatusCountsRow = { readonly id: string } & StatusCounts;

/** Counts by status the deliveries whose ids a query selects. */
const countByStatusSql = (schema: string, ids: string): string => `
  SELECT ${deliveryStatuses
    .map((status) => `count(*) FILTER (WHERE d.status = '${status}')::integer AS ${status}`)
    .join(', ')}
    FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (${ids}))`;

/** Counts by status the deliveries that the condition `subject` selects. $1 the stored name */
export const subjectCountsSql = (schema: string): string =>
  countByStatusSql(schema, subjectDeliveryIdsSql(schema, '$1::text'));

/** Counts by status the deliveries that followed from each event, as the condition `eventId` selects them. $1 events */
export const statusCountsSql = (schema: string): string => `
SELECT given.id, counts.* FROM unnest($1::uuid[]) AS given (id) CROSS JOIN LATERAL (
  ${countByStatusSql(schema, eventTreeSql(schema, 'given.id'))}) counts`;
