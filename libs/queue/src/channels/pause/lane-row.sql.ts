// A lane has a row in `delivery_lanes` while it is on hold, and afterwards while it has parked deliveries. This file has
// the SQL that reads such a row. Its columns are:
//
// - `held_since`, `held_until` and `reason`: the hold
// - `turn_at`: when the next probe is due
// - `look_at`: when workers next check the lane, to probe it or to unpark its deliveries
// - `probes`: use {@link probeCount} or {@link lastUnparkSize}
// - `parkings`: a version counter, which changes whenever deliveries of the lane are parked
import { isHandlerChannelSql } from '../../core/delivery/handler-rows';

/** The column with the number of probes that were sent, while the lane is on hold. A new hold resets it. */
export const probeCount = 'probes';

/**
 * The column with the size of the last batch that was unparked, after the hold. It is that of {@link probeCount},
 * because processes of the last release share these rows. So the first batch starts from the number of probes.
 */
export const lastUnparkSize = 'probes';

/**
 * A query for a lane's row `h`, to be used as a subquery. If the statistics call the table empty, an equality of the
 * lane lets the planner read the whole channel in the index of `look_at`. Only the primary key has the order that this
 * range asks for.
 *
 * @param lane an SQL expression
 */
export const holdOfLaneSql = (schema: string, channel: string, lane: string, columns = 'h.*'): string => `
  SELECT ${columns} FROM ${schema}.delivery_lanes h
   WHERE h.channel = ${channel} AND h.lane BETWEEN ${lane} AND ${lane} ORDER BY h.lane LIMIT 1`;

/**
 * SQL condition: the channel has a lane whose next check (`look_at`) is due. The order leads the planner to the index
 * of `look_at`, and `OFFSET` keeps `EXISTS` from dropping it.
 *
 * @param holdCondition a further condition on the lane's row `h`
 */
export const anyLaneDue = (schema: string, channel: string, holdCondition = 'true'): string => `EXISTS (
  SELECT FROM ${schema}.delivery_lanes h
   WHERE h.channel = ${channel} AND h.look_at <= now() AND ${holdCondition} ORDER BY h.look_at LIMIT 1 OFFSET 0)`;

/**
 * SQL condition: the lane is on hold. A hold ends at `held_until`, which is moved to the present to end it early.
 *
 * @param lane an SQL expression
 * @param holdCondition a further condition on the hold `h`
 */
export const laneHeld = (schema: string, channel: string, lane: string, holdCondition = 'true'): string =>
  `(${lane} <> ''
    AND (${holdOfLaneSql(schema, channel, lane, `h.held_until > now() AND ${holdCondition}`)}) IS TRUE)`;

/** An SQL interval: holds up to this length count as short. A rate limit holds its lane often, but never this long. */
const shortHoldInterval = `interval '5 s'`;

/** SQL condition: the hold with this alias lasts more than five seconds from its start to its end. */
export const isLongHold = (alias: string): string => `${alias}.held_until > ${alias}.held_since + ${shortHoldInterval}`;

/**
 * SQL condition: more than five seconds are left of the hold with this alias. With less, parking and probes cost more
 * than they save.
 */
export const isFarFromOver = (alias: string): string => `${alias}.held_until > now() + ${shortHoldInterval}`;

/**
 * SQL condition: the delivery `d` waits for a long hold of its handler. In another channel, it would be parked. The
 * lanes are collected in an array, because the planner always assumes that an array is short, and so hashes it once.
 *
 * @param holdCondition a further condition on the hold `h`
 */
export const inHeldHandler = (
  schema: string,
  channel: string,
  holdCondition = 'true',
): string => `d.lane IN (SELECT unnest(ARRAY (
  SELECT h.lane FROM ${schema}.delivery_lanes h
   WHERE ${isHandlerChannelSql(channel)}
     AND h.channel = ${channel}
     AND h.held_until > now()
     AND ${isLongHold('h')}
     AND ${holdCondition})))`;
