// The SQL fragments that the statements of schedules share, here and in `libs/operations`. In the conditions, `s` is a
// schedule, and `p` a row of `delivery_processes`.
import { channelPaused, lanePaused } from '../../channels/pause/pauses.sql';
import { scheduleDestinationSql } from '../../core/delivery/handler-rows';
import { insertIncomingSql } from '../../core/delivery/incoming.sql';

/** The type of the events that schedules record. */
export const tickType = 'delivery_tick';

/** Returns SQL that converts a timestamp or an interval to whole milliseconds. */
export const millisecondsSql = (time: string): string => `floor(extract(epoch FROM ${time}) * 1000)::float8`;

/** The arguments of `jsonb_build_object` that identify the handler of the schedule `s` in the report of a process. */
const handlerFields = `'channel', s.channel, 'destination', ${scheduleDestinationSql('s.name')}`;

/** SQL condition: the process `p` has the handler of the schedule `s`. */
export const hasSchedule = (): string => `p.handlers @> jsonb_build_array(jsonb_build_object(${handlerFields}))`;

/** SQL condition: the process `p` runs the handler of the schedule `s`. */
export const runsSchedule = `p.handlers @> jsonb_build_array(jsonb_build_object(${handlerFields}, 'runs', true))`;

/** SQL condition: the process `p` has switched the schedule `s` off. */
export const hasScheduleOff = `p.off_schedules @> jsonb_build_array(
  jsonb_build_object('channel', s.channel, 'name', s.name))`;

/** SQL condition: the channel or the handler of the schedule `s` is paused. */
export const isSchedulePaused = (schema: string): string =>
  `(${channelPaused(schema, 's.channel')} OR ${lanePaused(schema, 's.channel', 's.name')})`;

/**
 * Continues a `WITH` that defines `tick (channel, name, at, actor, event, delivery)`, and records an event for each
 * row. Its delivery is an incoming one, so that no code of the handler is needed.
 */
export const recordTicksSql = (schema: string): string => `numbered AS MATERIALIZED (
  SELECT t.*, ${schema}.next_incoming_ordinal() AS ordinal,
         jsonb_build_object('at', to_char(t.at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')) AS payload
    FROM (SELECT * FROM tick ORDER BY at) t
), event AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_ids, occurred_at)
  SELECT event, '${tickType}', payload, actor, ARRAY[delivery], now() FROM numbered
), delivery AS (${insertIncomingSql(schema, {
  id: 'delivery',
  eventId: 'event',
  channel: 'channel',
  handler: 'name',
  destination: scheduleDestinationSql('name'),
  payload: 'payload',
  ordinal: 'ordinal',
})}
    FROM numbered
)`;
