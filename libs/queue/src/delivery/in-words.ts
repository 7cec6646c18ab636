import { handlersChannel } from './handler-rows';

/** A channel in a sentence. Applications that only have handlers don't know that those run in a channel. */
export const channelInWords = (name: string): string => (name === handlersChannel ? name : `channel "${name}"`);

/** A number of deliveries in a sentence. @param count such as 3, or "1000+" */
export const deliveriesInWords = (count: number | string): string =>
  `${count} ${String(count) === '1' ? 'delivery' : 'deliveries'}`;
