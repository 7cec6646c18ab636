import { handlersChannel } from './handler-rows';

/** A channel in a sentence. Applications that only have handlers don't know that those run in a channel. */
export const channelInWords = (name: string): string => (name === handlersChannel ? name : `channel "${name}"`);
