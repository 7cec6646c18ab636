// The names and conditions that all statements on `delivery_pauses` share.
import { isUncheckedCopy } from '../../database/connections/copies.sql';

/** The channel name of a pause that applies to all channels, including future ones. No real channel can have it. */
export const everyChannel = '*';
/** The reason of the pause that is stored when the database turns out to be a copy of another one. */
export const pausedAsCopy = 'copied_database';
/** The reason of the pause that is stored when a process starts with the option `paused`. */
export const pausedByOption = 'paused_at_start';

/** Whether the reason of a pause is that of a hold, which a receiver causes, not an operator or a channel. */
export const isHold = (reason: string): boolean => ['retry_after', 'timeouts'].includes(reason);

/**
 * SQL condition: the pause `p` names a problem, and is in force or ended less than two minutes ago. That is the time
 * allowed for a trial delivery.
 */
export const isInTrialPeriod = `(p.problem IS NOT NULL AND p.until > now() - interval '2 minutes')`;

/**
 * SQL condition: the pause `p` is one with which a channel has paused itself, or a part of itself. It stays true during
 * the trial after the pause, until a delivery succeeds.
 */
export const isOwnPause = (schema: string): string => `
  ((p.lane = '' OR p.problem IS NOT NULL)
   AND p.channel <> '${everyChannel}'
   AND p.reason <> 'operator'
   AND (${isPauseInForce} OR ${isInTrialPeriod} AND NOT EXISTS (
     SELECT FROM ${schema}.deliveries d
      WHERE p.lane = ''
        AND d.channel = p.channel
        AND d.status = 'succeeded'
        AND d.settled_at > p.until)))`;

/**
 * SQL condition: the pause `p` is in force. A pause ends at `until` without being deleted. Like every predicate, this
 * uses `now()`, which the planner treats as constant during the statement.
 */
export const isPauseInForce = `(p.until IS NULL OR p.until > now())`;

/**
 * SQL condition: the channel is paused, by itself or with all others (`*`), or the database is a copy whose pause is
 * not stored yet.
 *
 * @param channel an SQL expression, such as a parameter
 */
export const channelPaused = (schema: string, channel: string): string =>
  `(EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p
             WHERE p.channel IN (${channel}, '${everyChannel}') AND p.lane = '' AND ${isPauseInForce})
    OR ${isUncheckedCopy(schema)})`;

/**
 * SQL condition: the lane is paused. It is false for the empty name, which stands for no lane.
 *
 * @param lane an SQL expression
 */
export const lanePaused = (schema: string, channel: string, lane: string): string =>
  `(${lane} <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p
                               WHERE p.channel = ${channel} AND p.lane = ${lane} AND ${isPauseInForce}))`;

/** SQL condition: a stored pause applies to the `channel` and `lane` of a row. */
export const isPaused = (schema: string, alias: string): string =>
  `EXISTS (SELECT FROM ${schema}.delivery_pauses p
            WHERE p.channel IN (${alias}.channel, '${everyChannel}')
              AND p.lane IN ('', ${alias}.lane)
              AND ${isPauseInForce})`;
