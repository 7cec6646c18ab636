import { handlerChannels, incomingOf } from '../../../../queue/src';

/*
 * A delivery for a subscribed handler is stored in an incoming channel until a process with the handler takes it over.
 * Operators see it in the channel of its handler. The arguments of the SQL functions are SQL expressions.
 */

/** Returns the stored channels behind a channel that operators see: itself, plus the incoming channel of handlers. */
export const storedChannels = (channel: string): string[] =>
  handlerChannels.includes(channel) ? [channel, incomingOf(channel)] : [channel];

/** An SQL condition: the channel is an incoming one, whose deliveries wait for a process that has their handler. */
export const isIncomingSql = (channel: string): string =>
  `${channel} IN (${handlerChannels.map((handlerChannel) => `'${incomingOf(handlerChannel)}'`).join(', ')})`;

/** An SQL expression for the channel that operators see. It maps an incoming channel to that of its handlers. */
export const shownChannelSql = (channel: string): string =>
  `CASE ${channel}
     ${handlerChannels.map((prepared) => `WHEN '${incomingOf(prepared)}' THEN '${prepared}'`).join(' ')}
     ELSE ${channel} END`;

/** An SQL expression for the incoming channel of a handler channel. It is null for a channel without handlers. */
export const incomingChannelSql = (channel: string): string =>
  `CASE ${channel}
     ${handlerChannels.map((prepared) => `WHEN '${prepared}' THEN '${incomingOf(prepared)}'`).join(' ')} END`;
