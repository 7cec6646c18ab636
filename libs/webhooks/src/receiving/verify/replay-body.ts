import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';

/** A listener for an event of the request's stream. */
type Listener = (...args: unknown[]) => void;

/**
 * Patches a request, so that each reader that starts after its stream is exhausted gets a copy of the body. The reader
 * would otherwise wait for `end` forever. That happens if the body was refused, or if the host or another middleware
 * has read it.
 *
 * @param wire undefined for a refused body, whose rest may still be arriving. Readers then get an empty one
 */
export function replayBody(request: IncomingMessage, response: ServerResponse, wire: Buffer | undefined): void {
  // After the response, Node waits for the real end, and would listen again after each replayed one.
  const isExhausted = (): boolean => {
    if (request.readableEnded) return true;
    if (response.writableEnded) return false;
    return !wire || (wire.length > 0 && request.readableLength === 0);
  };
  const chunks = (): (Buffer | string)[] => {
    if (!wire?.length) return [];
    return [request.readableEncoding ? wire.toString(request.readableEncoding) : wire];
  };
  const original = {
    on: request.on.bind(request),
    pipe: request.pipe.bind(request),
    [Symbol.asyncIterator]: request[Symbol.asyncIterator].bind(request),
  };
  const source = (): Pick<Readable, 'pipe' | typeof Symbol.asyncIterator> =>
    isExhausted() ? Readable.from(chunks()) : original;

  const pendingListeners: Record<'data' | 'end', Listener[]> = { data: [], end: [] };
  const sendData = (): void => {
    for (const listener of pendingListeners.data.splice(0)) for (const chunk of chunks()) listener.call(request, chunk);
  };
  const sendEnd = (): void => {
    sendData();
    for (const listener of pendingListeners.end.splice(0)) listener.call(request);
  };
  // Readers such as raw-body drop their state at `close`, and would throw at a later `end`.
  request.once('close', sendEnd);
  const on = (name: string, listener: Listener): IncomingMessage => {
    if ((name !== 'data' && name !== 'end') || !isExhausted()) original.on(name, listener);
    else {
      pendingListeners[name].push(listener);
      if (name === 'data') process.nextTick(sendData);
      else setImmediate(sendEnd);
    }
    return request;
  };
  Object.assign(request, {
    on,
    addListener: on,
    pipe: (...args: Parameters<Readable['pipe']>) => source().pipe(...args),
    [Symbol.asyncIterator]: () => source()[Symbol.asyncIterator](),
  });
}
