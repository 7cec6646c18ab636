import type { IncomingMessage } from 'node:http';
import type { Readable, Transform } from 'node:stream';
import * as zlib from 'node:zlib';
import { Refusal } from './refusal';

/** The body of a request. */
export interface Body {
  /** The decompressed bytes, which are verified and stored. */
  readonly bytes: Buffer;
  /** The bytes as they arrived, possibly compressed. */
  readonly wire: Buffer;
}

/** A request, or a stream that replays the body of one. */
type BodyStream = Readable & Pick<IncomingMessage, 'headers' | 'complete'>;

/** The factory of a decompression stream for each `Content-Encoding`. */
const decompressors = new Map<string, (() => Transform) | undefined>([
  ['gzip', zlib.createUnzip],
  ['x-gzip', zlib.createUnzip],
  ['deflate', zlib.createUnzip],
  ['br', zlib.createBrotliDecompress],
  // Node has zstd since 22.15.
  ['zstd', (zlib as { createZstdDecompress?: () => Transform }).createZstdDecompress],
]);

/**
 * Returns the decompressor's factory for a request's `Content-Encoding`. Some senders name a charset there, so with an
 * unknown encoding the bytes stay as they are, and the signature decides.
 */
const findDecompressor = ({ headers }: BodyStream): (() => Transform) | undefined =>
  decompressors.get(headers['content-encoding']?.trim().toLowerCase() ?? '');

export const isCompressed = (request: IncomingMessage): boolean => findDecompressor(request) !== undefined;

/**
 * Reads and decompresses a body. Gives up as soon as it exceeds the limit, and discards the rest, so that the answer
 * reaches the sender. An accepted body is put back, so that the application's middleware and parsers can read the
 * stream.
 *
 * @param limit in bytes
 */
export function readBody(request: BodyStream, limit: number): Promise<Body | Refusal> {
  return new Promise((resolve) => {
    const contentLength = Number(request.headers['content-length']);
    const decoder = findDecompressor(request)?.();
    // Compression makes random bytes a little longer.
    const wireLimit = decoder ? limit * 1.01 + 1_024 : limit;
    const wire = new ChunkBuffer();
    const decoded = new ChunkBuffer();

    const stopReading = (): unknown => request.off('readable', read).off('end', finish).off('close', cutOff);
    const refuse = (refusal: Refusal): void => {
      stopReading();
      decoder?.destroy();
      // Until the next tick, the stream still counts the listener of `readable`, and wouldn't flow.
      process.nextTick(() => request.resume());
      resolve(refusal);
    };
    const accept = (bytes: ChunkBuffer): void => resolve({ bytes: bytes.joined(), wire: wire.joined() });
    const cutOff = (): void => refuse(Refusal.unreadable());
    const finish = (): void => {
      stopReading();
      if (decoder && wire.length > 0) decoder.end();
      else accept(wire);
    };
    const read = (): void => {
      for (;;) {
        const next = request.read() as Buffer | string | null;
        if (!next) break;
        // The host may have called `setEncoding`.
        const chunk = typeof next === 'string' ? Buffer.from(next, request.readableEncoding!) : next;
        if (wire.add(chunk) > wireLimit) return refuse(Refusal.tooLarge(limit));
        decoder?.write(chunk);
      }
      const isWhole = Number.isNaN(contentLength) ? request.complete : wire.length >= contentLength;
      if (!isWhole || wire.length === 0) return;
      finish();
      // Put the body back in the same tick as the last read, so that the stream doesn't end.
      request.unshift(wire.joined());
    };

    if (contentLength > wireLimit) return refuse(Refusal.tooLarge(limit));
    // Reading an empty stream would end it, and `raw-body` refuses one that has ended.
    if (request.readableEnded || contentLength === 0) return finish();
    if (request.destroyed) return cutOff();
    decoder
      ?.on('data', (chunk: Buffer) => decoded.add(chunk) > limit && refuse(Refusal.tooLarge(limit)))
      .on('error', cutOff)
      // A decoder ends by itself at trailing bytes, while the request may go on.
      .on('end', () => (decoder.writableEnded ? accept(decoded) : cutOff()));
    request.on('readable', read).on('end', finish).on('close', cutOff);
  });
}

/** Collects the chunks of a body, and counts their bytes. */
class ChunkBuffer {
  /** The number of bytes received so far. */
  length = 0;
  private chunks: Buffer[] = [];

  /** Appends a chunk, and returns the total length in bytes. */
  add(chunk: Buffer): number {
    this.chunks.push(chunk);
    this.length += chunk.length;
    return this.length;
  }

  /** Returns all chunks as one buffer, and keeps it, so that a second call copies nothing. */
  joined(): Buffer {
    const [first] = this.chunks;
    if (first && this.chunks.length === 1) return first;
    const joined = Buffer.concat(this.chunks);
    this.chunks = [joined];
    return joined;
  }
}
