import { handlerChannels, incomingOf } from '../../../queue/src';

/* Operators see incoming deliveries in the channel of their handler. The arguments of the SQL functions are expressions. */

/** The channels in which the deliveries of this one are stored. */
export const storedChannels = (channel: string): string[] =>
  handlerChannels.includes(channel) ? [channel, incomingOf(channel)] : [channel];

export const isIncomingSql = (channel: string): string =>
  `${channel} IN (${handlerChannels.map((each) => `'${incomingOf(each)}'`).join(', ')})`;

/** The channel that operators see. */
export const shownChannelSql = (channel: string): string =>
  `CASE ${channel} ${handlerChannels.map((each) => `WHEN '${incomingOf(each)}' THEN '${each}'`).join(' ')} ELSE ${channel} END`;

/** Null for a channel without handlers. */
export const incomingChannelSql = (channel: string): string =>
  `CASE ${channel} ${handlerChannels.map((each) => `WHEN '${each}' THEN '${incomingOf(each)}'`).join(' ')} END`;
