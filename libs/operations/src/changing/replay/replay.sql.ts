import { insertIncomingSql, NamedSql } from '../../../../queue/src';
import { isPayloadErased } from './event-range';
import { maxDeliveriesPerStep } from '../../core/replay-step-size';

/** The SQL columns of a `Replay`, from the row `r`. */
const replayColumns = `r.id, r.channel, r.handler, r.since AS "from", r.until, r.subject, r.again, r.actor,
       CASE WHEN r.ended_at IS NULL THEN 'running' WHEN r.stopped_by IS NULL THEN 'done' ELSE 'stopped' END AS status,
       r.expected, r.capped, r.queued, r.skipped,
       r.ended_at IS NULL AND r.waiting > ${maxDeliveriesPerStep}
         AND r.moved_at < now() - interval '10 s' AS stalled,
       r.started_at AS "startedAt", r.ended_at AS "endedAt", r.stopped_by AS "stoppedBy"`;

/**
 * Lists replays: running ones first, then the newest.
 *
 * A filter that is null matches all.
 */
export const replaysSql = new NamedSql(
  ['id', 'handler', 'limit'],
  (schema) => `
SELECT ${replayColumns} FROM ${schema}.delivery_replays r
 WHERE ($id::uuid IS NULL OR r.id = $id) AND ($handler::text IS NULL OR r.handler = $handler)
 ORDER BY r.ended_at IS NOT NULL, r.id DESC
 LIMIT $limit`,
);

/** Stores a replay, and its entry in the audit trail under the same id. `$eventId` is set if it replays one event. */
export const beginSql = new NamedSql(
  [
    'id',
    'channel',
    'handler',
    'destinations',
    'from',
    'until',
    'subject',
    'again',
    'afterId',
    'beforeId',
    'actor',
    'expected',
    'capped',
    'gapMs',
    'skipped',
    'eventId',
  ],
  (schema) => `
WITH
r AS (
  INSERT INTO ${schema}.delivery_replays
         (id, channel, handler, destinations, since, until, subject, again, after_id, before_id,
          actor, expected, capped, gap_ms, skipped)
  VALUES ($id, $channel, $handler, $destinations, $from, $until, $subject, $again, $afterId, $beforeId,
          $actor, $expected, $capped, $gapMs, $skipped)
  RETURNING *
),
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
  SELECT id, 'events_replayed',
         jsonb_strip_nulls(jsonb_build_object(
           'channel', channel, 'handler', handler, 'events', expected, 'from', since, 'until', until,
           'subject', subject, 'again', again, 'eventId', $eventId::uuid)),
         actor, true, started_at
    FROM r
)
SELECT ${replayColumns} FROM r`,
);

/** Stops a replay, with an audit entry. It waits for a step that is under way. */
export const stopSql = new NamedSql(
  ['id', 'actor', 'auditEventId'],
  (schema) => `
WITH stopped AS (
  UPDATE ${schema}.delivery_replays
     SET stopped_by = $actor,
         ended_at = clock_timestamp(),
         latest = '{}'
   WHERE id = $id
     AND ended_at IS NULL
  RETURNING *
)
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
SELECT $auditEventId, 'replay_stopped',
       jsonb_build_object('channel', channel, 'handler', handler, 'replay', id, 'events', queued),
       $actor, true, ended_at
  FROM stopped`,
);

/**
 * Locks the replay that is due longest, and counts its waiting deliveries. Those that the handler has scheduled for
 * later don't count as waiting.
 */
export const lockDueReplaySql = (schema: string): string => `
SELECT r.id, r.channel, r.handler, r.destinations, r.since AS "from", r.until, r.subject, r.again, r.skipped,
       r.after_id AS "afterId", r.before_id AS "beforeId", r.gap_ms AS gap,
       (SELECT count(*) FILTER (WHERE d.status = 'pending' AND (d.attempts > 0 OR d.due_at <= now()))
          FROM ${schema}.deliveries d WHERE d.id = ANY (r.latest))::integer AS waiting
  FROM ${schema}.delivery_replays r
 WHERE r.ended_at IS NULL AND r.next_at <= clock_timestamp()
 ORDER BY r.next_at
 LIMIT 1
   FOR UPDATE OF r SKIP LOCKED`;

/** Postpones a replay's next step. The longer the handler has made no progress, the longer the delay. */
export const postponeReplaySql = new NamedSql(
  ['id', 'waiting', 'minDelayMs'],
  (schema) => `
UPDATE ${schema}.delivery_replays r
   SET waiting = $waiting,
       moved_at = CASE r.waiting WHEN $waiting THEN r.moved_at ELSE clock_timestamp() END,
       next_at = clock_timestamp() + greatest(
         $minDelayMs::float8 * interval '1 ms',
         CASE r.waiting WHEN $waiting THEN least((now() - r.moved_at) / 4, interval '5 s') END)
 WHERE r.id = $id`,
);

/**
 * Locks the events of a replay's step, and returns how many it got. It skips locked ones, so that it can't deadlock
 * with a purge or with clean-up. $1 events
 */
export const lockEventsSql = (schema: string): string => `
SELECT count(*)::integer AS locked
  FROM (SELECT FROM ${schema}.events e
         WHERE e.id = ANY ($1::uuid[])
           AND NOT ${isPayloadErased}
           FOR UPDATE SKIP LOCKED) free`;

/** Inserts incoming deliveries, as the trigger `fan_out` does for subscribers. Payloads don't leave PostgreSQL. */
export const queueSql = new NamedSql(
  ['eventIds', 'deliveryIds', 'channel', 'handler', 'destinations'],
  (schema) => `
WITH given AS MATERIALIZED (
  SELECT n.event_id, n.id, ${schema}.next_incoming_ordinal() AS ordinal
    FROM unnest($eventIds::uuid[], $deliveryIds::uuid[]) AS n (event_id, id)
), listed AS (
  UPDATE ${schema}.events e
     SET delivery_ids = e.delivery_ids || given.id
    FROM given
   WHERE e.id = ANY (ARRAY[given.event_id])
  RETURNING given.*, e.type, coalesce(e.empty_payload, e.payload) AS payload
)${insertIncomingSql(schema, {
    id: 'id',
    eventId: 'event_id',
    channel: '$channel::text',
    handler: '$handler::text',
    destination: '$destinations::jsonb->>type',
    payload: 'payload',
    ordinal: 'ordinal',
  })}
    FROM listed`,
);

/**
 * Stores a replay's position and counts after a step, and schedules its next step or ends it.
 *
 * `$afterId` is the last event that was read, or null if none is left.
 */
export const advanceSql = new NamedSql(
  ['id', 'deliveryIds', 'skipped', 'afterId'],
  (schema) => `
UPDATE ${schema}.delivery_replays r
   SET queued = r.queued + cardinality($deliveryIds::uuid[]),
       skipped = $skipped,
       after_id = coalesce($afterId::uuid, r.after_id),
       waiting = 0,
       latest = CASE WHEN $afterId IS NULL THEN '{}'
                     WHEN $deliveryIds = '{}' THEN r.latest
                     ELSE ($deliveryIds || r.latest)[:${2 * maxDeliveriesPerStep}] END,
       moved_at = clock_timestamp(),
       next_at = now() + cardinality($deliveryIds) * r.gap_ms * interval '1 ms',
       ended_at = CASE WHEN $afterId IS NULL THEN clock_timestamp() END
 WHERE r.id = $id`,
);
