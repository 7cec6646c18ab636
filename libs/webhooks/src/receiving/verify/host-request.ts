import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { propertyOf } from '../../../../queue/src';
import { WebhookConfigurationError } from '../../core/errors';
import { type Body, isCompressed, readBody } from './read-body';
import { Refusal } from './refusal';

/**
 * Returns a request's headers as alternating names and values. Serverless adapters build the request themselves, and
 * some fill only `headers`, or give the length as a number.
 */
export function getRawHeaders({ rawHeaders, headers }: IncomingMessage): string[] {
  if (rawHeaders?.length > 0) return rawHeaders.map(String);
  return Object.entries(headers).flatMap(([name, value]) =>
    [value ?? []].flat().flatMap((line: string | number) => [name, String(line)]),
  );
}

/**
 * Reads a request's body from its stream. If other code has consumed the stream, it looks for a copy of the bytes.
 *
 * @param limit the maximum size, in bytes
 * @param rawBody the copy that Nest's option of that name and some hosts provide
 * @returns the body, a refusal, or an error that says what is left if the bytes are gone
 */
export async function findBody(
  request: IncomingMessage,
  limit: number,
  rawBody = propertyOf(request, 'rawBody'),
): Promise<Body | Refusal | WebhookConfigurationError> {
  if (!request.readableDidRead) return readBody(request, limit);
  const wire = await readReplayedBody(request);
  if (wire) {
    const stream = Readable.from([wire], { objectMode: false });
    return readBody(Object.assign(stream, { headers: request.headers, complete: true }), limit);
  }
  const bytes = toOriginalBytes(rawBody, request) ?? toOriginalBytes(propertyOf(request, 'body'), request);
  if (bytes) return bytes.length > limit ? Refusal.tooLarge(limit) : { bytes, wire: bytes };
  return new WebhookConfigurationError(
    `The body of the request was read before the module could get it, so it cannot be verified: ${describeConsumedBody(request, rawBody)}. ` +
      'Turn that off for this path, or make it keep the bytes as a Buffer in request.rawBody, as the parsers of Nest do with rawBody: true.',
  );
}

/**
 * Returns the body of a consumed request if the host replays it. Vercel redirects the listeners of `data` and `end` to
 * a copy in memory, which ends within a turn of the event loop.
 */
async function readReplayedBody(request: IncomingMessage): Promise<Buffer | undefined> {
  if (!request.readableEnded) return undefined;
  const chunks: Buffer[] = [];
  let hasEnded = false;
  request.on('data', (chunk: Buffer) => chunks.push(Buffer.from(chunk)));
  request.on('end', () => (hasEnded = true));
  await setImmediate();
  return hasEnded && chunks.length > 0 ? Buffer.concat(chunks) : undefined;
}

/**
 * Returns the bytes of a body that other code has kept as a buffer or as text. It rejects text whose length differs
 * from `Content-Length`, because that text was changed, and its wrong signature would be blamed on the secret.
 */
function toOriginalBytes(kept: unknown, request: IncomingMessage): Buffer | undefined {
  if (ArrayBuffer.isView(kept)) return Buffer.from(kept.buffer, kept.byteOffset, kept.byteLength);
  if (typeof kept !== 'string') return undefined;
  const bytes = Buffer.from(kept);
  const contentLength = isCompressed(request) ? undefined : request.headers['content-length'];
  return Number(contentLength ?? bytes.length) === bytes.length ? bytes : undefined;
}

/** Describes, for an error message, what other code has left of a body that it consumed. */
function describeConsumedBody(request: IncomingMessage, rawBody: unknown): string {
  const where = 'of the host or of an outer application';
  if (typeof rawBody === 'string') {
    const contentLength = Number(request.headers['content-length']);
    return `code ${where} left text in request.rawBody with ${Buffer.byteLength(rawBody)} bytes instead of ${contentLength}`;
  }
  return propertyOf(request, 'body') === undefined
    ? `code ${where} read the stream and kept nothing`
    : `a body parser ${where} left only the parsed request.body`;
}
