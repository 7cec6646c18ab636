import { NamedSql } from '../../database/connections/named-sql';
import { millisecondsSql, runsSchedule } from './schedule.sql';

/**
 * How many other processes are read to decide whether a schedule is off, most recently live first. Serverless
 * applications start many processes a day.
 */
const maxPeers = 500;

/**
 * Selects the other processes that run the handlers of these schedules, as `Peer` rows with the schedule's name and
 * channel.
 */
export const peersSql = new NamedSql(
  ['processId', 'schedules', 'nowMs'],
  (schema) => `
SELECT s.channel, s.name, p.application, ${millisecondsSql('p.started_at')} AS "startedAt",
       CASE WHEN p.stopped_at IS NULL AND p.live_until > now() THEN $nowMs::float8
            ELSE ${millisecondsSql('coalesce(p.stopped_at, p.live_until)')} END AS until,
       p.live_until > now() AS "isLive", p.stopped_at IS NULL AND p.live_until <= now() AS "isSilent",
       p.has_shutdown_hooks IS TRUE AS "hasHooks",
       (SELECT o."offBy" FROM jsonb_to_recordset(p.off_schedules) AS o (channel text, name text, "offBy" text)
         WHERE o.channel = s.channel AND o.name = s.name) AS "offBy"
  FROM json_to_recordset($schedules::text::json) AS s (channel text, name text)
  JOIN (SELECT * FROM ${schema}.delivery_processes p
         WHERE p.id <> $processId::uuid AND p.may_send ORDER BY p.live_until DESC LIMIT ${maxPeers}) p
    ON ${runsSchedule}`,
);
