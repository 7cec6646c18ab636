import { inEachIndex, unfinished, pendingIndexes } from '../../../../queue/src';

/**
 * Returns a subquery for the pending deliveries of a channel, including those in flight.
 *
 * @param columns SQL columns of the delivery `d`
 * @param channel an SQL expression
 */
export const waitingSql = (schema: string, columns: string, channel: string): string =>
  inEachIndex(({ where }) => `SELECT ${columns} FROM ${schema}.deliveries d WHERE ${where} AND d.channel = ${channel}`);

/**
 * Defines `waiting`: the channels with pending deliveries, or with failed ones that block their key. Takes one lookup
 * of each index per channel. For use in WITH RECURSIVE. The last row is null.
 */
export const waitingChannelsSql = (schema: string): string => {
  const after = (channel: string): string =>
    `least(${[pendingIndexes.plain.where, pendingIndexes.inLane.where, pendingIndexes.parked.where, unfinished('d')]
      .map(
        (where) =>
          `\n    (SELECT d.channel FROM ${schema}.deliveries d
             WHERE ${where} AND d.channel > ${channel} ORDER BY d.channel LIMIT 1)`,
      )
      .join(',')})`;
  return `waiting AS (
  SELECT ${after("''")} AS channel
   UNION ALL
  SELECT ${after('waiting.channel')} FROM waiting WHERE waiting.channel IS NOT NULL
)`;
};

/**
 * Defines `ended`: the existing pairs of status and channel, except pending ones. Takes one lookup of
 * `deliveries_ended_idx` per pair. For use in WITH RECURSIVE.
 */
export const endedPairsSql = (schema: string): string => `ended AS (
  (SELECT d.status, d.channel FROM ${schema}.deliveries d
    WHERE d.status <> 'pending' ORDER BY d.channel, d.status LIMIT 1)
   UNION ALL
  SELECT n.status, n.channel
    FROM ended CROSS JOIN LATERAL (
      SELECT d.status, d.channel
        FROM ${schema}.deliveries d
       WHERE d.status <> 'pending' AND (d.channel, d.status) > (ended.channel, ended.status)
       ORDER BY d.channel, d.status
       LIMIT 1) n
)`;

/** Defines `channel`, with the `name` of each channel that has deliveries or is in $1. For use in WITH RECURSIVE. */
export const allChannelsSql = (
  schema: string,
): string => `${endedPairsSql(schema)}, ${waitingChannelsSql(schema)}, channel AS (
  SELECT channel AS name FROM ended
   UNION SELECT channel FROM waiting WHERE channel IS NOT NULL
   UNION SELECT unnest($1::text[])
)`;

/**
 * The tenant of a lane, with which the index of its pending deliveries begins. Workers report a receiver a moment after
 * its first attempt. Until then, this reads that index. For a handler with tenants it is any of them; see
 * `inTenantsOf`. The arguments are SQL expressions.
 */
export const tenantOfLaneSql = (schema: string, channel: string, lane: string): string => `coalesce(
  (SELECT nullif(known.tenant, '') FROM ${schema}.delivery_receivers known
    WHERE known.channel = ${channel} AND known.lane = ${lane}),
  (SELECT d.tenant FROM ${schema}.deliveries d
    WHERE ${lane} <> '' AND ${pendingIndexes.inLane.where} AND d.channel = ${channel} AND d.lane = ${lane} LIMIT 1),
  ${lane})`;
