import type { IncomingMessage } from 'node:http';
import type { Readable, Transform } from 'node:stream';
import * as zlib from 'node:zlib';
import { Refusal } from './refusal';

/** The body of a request. */
export interface Body {
  /** Decompressed. These are verified and stored. */
  readonly bytes: Buffer;
  /** As it arrived. */
  readonly wire: Buffer;
}

type BodyStream = Readable & Pick<IncomingMessage, 'headers' | 'complete'>;

const decoders = new Map<string, (() => Transform) | undefined>([
  ['gzip', zlib.createUnzip],
  ['x-gzip', zlib.createUnzip],
  ['deflate', zlib.createUnzip],
  ['br', zlib.createBrotliDecompress],
  // Since Node 22.15.
  ['zstd', (zlib as { createZstdDecompress?: () => Transform }).createZstdDecompress],
]);

/** Some senders name a charset here. With an unknown encoding, the bytes stay as they are, and the signature decides. */
const decoderOf = ({ headers }: BodyStream): (() => Transform) | undefined =>
  decoders.get(headers['content-encoding']?.trim().toLowerCase() ?? '');

export const isCompressed = (request: IncomingMessage): boolean => decoderOf(request) !== undefined;

/**
 * Reads and decompresses a body. Gives up as soon as it exceeds the limit, and discards the rest, so that the answer
 * reaches the sender. An accepted body is put back, so that the application's middleware and parsers can read the
 * stream.
 *
 * @param limit in bytes
 */
export function readBody(request: BodyStream, limit: number): Promise<Body | Refusal> {
  return new Promise((resolve) => {
    const announced = Number(request.headers['content-length']);
    const decoder = decoderOf(request)?.();
    // Compression makes random bytes a little longer.
    const wireLimit = decoder ? limit * 1.01 + 1_024 : limit;
    const [wire, decoded] = [new Chunks(), new Chunks()];

    const stopReading = (): unknown => request.off('readable', read).off('end', finish).off('close', cutOff);
    const refuse = (refusal: Refusal): void => {
      stopReading();
      decoder?.destroy();
      // Until the next tick, the stream still counts the listener of `readable`, and wouldn't flow.
      process.nextTick(() => request.resume());
      resolve(refusal);
    };
    const accept = (bytes: Chunks): void => resolve({ bytes: bytes.joined(), wire: wire.joined() });
    const cutOff = (): void => refuse(Refusal.unreadable());
    const finish = (): void => {
      stopReading();
      if (decoder && wire.length > 0) decoder.end();
      else accept(wire);
    };
    const read = (): void => {
      for (let next: Buffer | string | null; (next = request.read() as Buffer | string | null);) {
        // The host may have called `setEncoding`.
        const chunk = typeof next === 'string' ? Buffer.from(next, request.readableEncoding!) : next;
        if (wire.add(chunk) > wireLimit) return refuse(Refusal.tooLarge(limit));
        decoder?.write(chunk);
      }
      const isWhole = Number.isNaN(announced) ? request.complete : wire.length >= announced;
      if (!isWhole || wire.length === 0) return;
      finish();
      // In the same tick as the last read, so that the stream doesn't end.
      request.unshift(wire.joined());
    };

    if (announced > wireLimit) return refuse(Refusal.tooLarge(limit));
    // Reading an empty stream would end it, and `raw-body` refuses one that has ended.
    if (request.readableEnded || announced === 0) return finish();
    if (request.destroyed) return cutOff();
    decoder
      ?.on('data', (chunk: Buffer) => decoded.add(chunk) > limit && refuse(Refusal.tooLarge(limit)))
      .on('error', cutOff)
      // A decoder ends by itself at trailing bytes, while the request may go on.
      .on('end', () => (decoder.writableEnded ? accept(decoded) : cutOff()));
    request.on('readable', read).on('end', finish).on('close', cutOff);
  });
}

class Chunks {
  length = 0;
  private chunks: Buffer[] = [];

  /** @returns the new length */
  add(chunk: Buffer): number {
    this.chunks.push(chunk);
    return (this.length += chunk.length);
  }

  joined(): Buffer {
    if (this.chunks.length !== 1) this.chunks = [Buffer.concat(this.chunks)];
    return this.chunks[0]!;
  }
}
