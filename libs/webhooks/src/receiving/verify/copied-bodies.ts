import type { IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import { type Body, readBody } from './read-body';
import { Refusal } from './refusal';

/** The body of each request that was copied while a parser read it, or the reason to refuse it. */
const copiedBodies = new WeakMap<IncomingMessage, Promise<Body | Refusal>>();

/**
 * Copies what other code reads from a request, without reading anything itself.
 *
 * @param limit the maximum size, in bytes
 * @returns a function that ends the copy, and returns it. If anything was read, {@link findCopy} finds it too
 */
export function startCopy(request: IncomingMessage, limit: number): () => Promise<Body | Refusal> {
  const copy = Object.assign(new PassThrough(), { headers: request.headers, complete: false });
  const body = readBody(copy, limit);
  const write = (chunk: Buffer): unknown => copy.write(chunk);
  // Unlike `on`, this doesn't make the stream flow.
  request.prependListener('data', write);
  return () => {
    request.off('data', write);
    copy.end();
    if (request.readableDidRead) copiedBodies.set(request, body);
    return body;
  };
}

/** Returns the copy of a request's body, if it has one, and provides it as `rawBody`. */
export async function findCopy(request: IncomingMessage & { rawBody?: unknown }): Promise<Body | Refusal | undefined> {
  const body = await copiedBodies.get(request);
  if (body && !(body instanceof Refusal)) request.rawBody ??= body.bytes;
  return body;
}
