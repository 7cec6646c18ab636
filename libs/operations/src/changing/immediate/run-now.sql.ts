import { NamedSql, recordTicksSql, runsSchedule } from '../../../../queue/src';

/** Records an extra tick of a schedule, with an audit entry. Returns whether a live process runs the handler. */
export const runNowSql = new NamedSql(
  ['channel', 'handler', 'actor', 'eventId', 'deliveryId', 'auditEventId'],
  (schema) => `
WITH
tick AS (
  SELECT s.channel, s.name, now() + s.clock_ahead AS at, $actor::text AS actor, $eventId::uuid AS event,
         $deliveryId::uuid AS delivery
    FROM ${schema}.stored_schedules() s
   WHERE s.channel = $channel
     AND s.name = $handler
),
${recordTicksSql(schema)},
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT $auditEventId, 'handler_run_now', jsonb_build_object('channel', channel, 'handler', name), actor, delivery,
         true, now()
    FROM tick
)
SELECT EXISTS (
         SELECT FROM tick s, ${schema}.delivery_processes p WHERE p.live_until > now() AND ${runsSchedule}) AS "isRun"`,
);
