// `eventProgress` stores nothing. A counter would miss cancels, and count a retried failure twice. One statement
// follows the causes that stories use, and reads each delivery by its primary key. Beside 200,000 other deliveries, and
// beside a million more, a call reads 4 pages for each delivery of a large event, and 15 for each event that a handler
// has recorded. `TEST_LONG=1 npx jest operations/progress.long` counts them.
import { copyLostReason, handlerNameSql, isHandlerChannelSql, replacedBySql } from '../../../../queue/src';
import { shownChannelSql } from '../../core/sql/incoming.sql';
import { batchFirstsSql, sharedEventsSql } from '../../core/sql/shared-events.sql';
import type { EventProgress } from './event-progress';

/** The outcome under which `eventProgress` counts a delivery: its status, or `skipped`. */
export type CountedOutcome = keyof EventProgress['counts'][string];

/** The number of deliveries with one name and outcome. */
export interface OutcomeGroup {
  /** Null for deleted deliveries. */
  readonly name: string | null;
  readonly outcome: CountedOutcome;
  readonly count: number;
  readonly isActive: boolean | null;
  /** Whether these deliveries have followed from a batch that the event shares with others. */
  readonly isShared: boolean;
}

/** The handlers and channels of all applications. */
export interface Catalog {
  /** A handler has one entry for each event type. The type is null for the inbox and for schedules. */
  readonly handlers: readonly { readonly name: string; readonly type: string | null }[];
  readonly channels: readonly string[];
}

/** The only row of {@link progressSql}. */
export interface ProgressRow extends Catalog {
  /** Null if the event isn't stored. */
  readonly eventType: string | null;
  /** Whether the caller has passed the id of a delivery by mistake. */
  readonly isDeliveryId: boolean;
  readonly groups: readonly OutcomeGroup[];
}

/** The handler of the delivery `d`, or else its channel. */
const nameSql = `CASE WHEN ${isHandlerChannelSql(shownChannelSql('d.channel'))}
                      THEN ${handlerNameSql('d.destination')} ELSE d.channel END`;

/**
 * An SQL expression for the status of the delivery `d`, or `skipped`. A success clears `last_error`, and a skip stores
 * its reason there.
 */
const outcomeSql = `CASE WHEN d.status = 'succeeded' AND d.last_error <> '${copyLostReason}' THEN 'skipped' ELSE d.status END`;

/**
 * An SQL condition: the delivery `d` is pending, or may still run. A cancel keeps the lease of a running attempt, which
 * may record events until it ends.
 */
const isActiveSql = `(d.status = 'pending' OR d.lease_expires_at > now())`;

/**
 * The rows for the deliveries of the event in `walk`, or for the successor of the replaced delivery in `walk`. A
 * deleted delivery has a row without a name. LIMIT makes the planner look up each id in the primary key.
 */
const deliveriesSql = (schema: string): string => `
    SELECT d.event_id, wanted.id, coalesce(walk.counts_for, wanted.id), d.name, d.outcome, d.is_active, d.successor_id,
           d.batch_firsts, CASE WHEN d.is_first THEN 'first' END
      FROM unnest(CASE WHEN walk.delivery_id IS NULL
                       THEN (SELECT e.delivery_ids FROM ${schema}.events e WHERE e.id = walk.event_id)
                       WHEN walk.successor_id IS NOT NULL THEN ARRAY[walk.successor_id] END) AS wanted (id)
      LEFT JOIN LATERAL (
        SELECT d.event_id, (${nameSql}) COLLATE "C" AS name, (${outcomeSql}) COLLATE "C" AS outcome,
               ${isActiveSql} AS is_active,
               (${replacedBySql(schema)})::uuid AS successor_id, d.batch_firsts, d.batch_events IS NOT NULL AS is_first
          FROM ${schema}.deliveries d WHERE d.id = wanted.id LIMIT 1) d ON true
     WHERE d.name IS NULL OR d.name = ANY ($2::text[])`;

/**
 * The rows for the events that named handlers have recorded for the event in `walk`, or that the successor in `walk`
 * has recorded. A deleted delivery has no name to check. Its events are followed, because that can delay the end but
 * never report it early.
 */
const recordedEventsSql = (schema: string): string => `
    SELECT c.event_id, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
      FROM ${schema}.delivery_causes c
     WHERE c.cause_event_id = walk.event_id
       AND CASE WHEN walk.delivery_id IS NOT NULL THEN c.cause_delivery_id = walk.delivery_id
                ELSE coalesce((SELECT ${nameSql} = ANY ($2::text[]) FROM ${schema}.deliveries d
                                WHERE d.id = c.cause_delivery_id), true) END`;

/**
 * The rows for the first deliveries of the batches in which the delivery in `walk` has run. Such a row is a `link`: it
 * isn't counted, and only leads to the events of its batch. A `counts_for` other than its id makes the walk go on.
 */
const batchLinksSql = (schema: string): string => `
    SELECT d.event_id, d.id, d.event_id, NULL, NULL, NULL, NULL, NULL, 'link'
      FROM (${batchFirstsSql(schema, 'walk.batch_firsts')}) d`;

/**
 * The rows for the named handlers whose dedupe key the event $1 has repeated. Each leads to its first delivery, as a
 * replaced one leads to its successor. Repeats further down aren't followed, because an import would then count the
 * rows of other imports.
 */
const repeatsSql = (schema: string): string => `
  SELECT $1::uuid, $1::uuid, $1::uuid, NULL, NULL, NULL, r.first_delivery_id, NULL, NULL
    FROM ${schema}.repeats_of($1::uuid) r
   WHERE r.handler = ANY ($2::text[]) AND r.first_delivery_id IS NOT NULL`;

/** The deliveries in `walk` that have been the first of a batch, and the events that the walk has really reached. */
const firstsInWalk = 'SELECT DISTINCT delivery_id FROM walk WHERE batch_role IS NOT NULL';
const eventsInWalk = `SELECT event_id FROM walk WHERE batch_role IS DISTINCT FROM 'link'`;

/**
 * Counts the deliveries of an event and of the events that the named handlers have recorded, and reads what is needed
 * to check the names.
 *
 * It must stay one statement. A handler's events commit before its end or with it, so one snapshot shows either the
 * unfinished handler or all of its events. Two snapshots could show neither.
 *
 * A row of `walk` is an event if it has no `delivery_id`, and otherwise a delivery. A delivery that `latestOnly` has
 * replaced leads to its successor, whose row `counts_for` it. Successors can lead to an event twice, so the walk uses
 * UNION.
 *
 * $1 event · $2 names
 */
export const progressSql = (schema: string): string => `
WITH RECURSIVE walk (event_id, delivery_id, counts_for, name, outcome, is_active, successor_id,
                     batch_firsts, batch_role) AS (
  SELECT $1::uuid, NULL::uuid, NULL::uuid, NULL::text COLLATE "C", NULL::text COLLATE "C", NULL::boolean, NULL::uuid,
         NULL::uuid[], NULL::text
   UNION ${repeatsSql(schema)}
   UNION
  SELECT next.* FROM walk CROSS JOIN LATERAL (${deliveriesSql(schema)}
     UNION ALL ${recordedEventsSql(schema)}
     UNION ALL ${batchLinksSql(schema)}
    OFFSET 0) next
   WHERE walk.delivery_id IS NULL OR walk.successor_id IS NOT NULL OR walk.delivery_id <> walk.counts_for
      OR walk.batch_firsts IS NOT NULL
), shared_event AS MATERIALIZED (${sharedEventsSql(schema, firstsInWalk, eventsInWalk)}
), outcome_group AS (
  SELECT name, outcome, s.event_id IS NOT NULL AS "isShared", count(*) AS count, bool_or(is_active) AS "isActive"
    FROM walk LEFT JOIN shared_event s ON s.event_id = walk.event_id
   WHERE delivery_id IS NOT NULL AND successor_id IS NULL AND batch_role IS DISTINCT FROM 'link'
   GROUP BY 1, 2, 3
)
SELECT (SELECT e.type FROM ${schema}.events e WHERE e.id = $1::uuid AND NOT e.audit) AS "eventType",
       EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.id = $1::uuid) AS "isDeliveryId",
       (SELECT coalesce(json_agg(g), '[]') FROM outcome_group g) AS groups,
       (SELECT coalesce(json_agg(json_build_object('name', h.name, 'type', h.type)), '[]')
          FROM ${schema}.delivery_handlers h) AS handlers,
       (SELECT coalesce(json_agg(c.channel), '[]') FROM ${schema}.delivery_channels c) AS channels`;
