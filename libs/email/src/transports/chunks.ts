import { Readable } from 'node:stream';

/** The chunk size for streaming a large attachment: a multiple of 57 bytes, which fill a line of base64. */
const chunkBytes = 57 * 1_024;

/** Whether to stream an attachment. nodemailer encodes a Buffer at once, using several times its size in memory. */
export const isWorthStreaming = (bytes: Uint8Array): boolean => bytes.length > 16 * chunkBytes;

/** Returns a stream of an attachment's bytes, without copying them. */
export function streamInChunks(bytes: Buffer): Readable {
  function* chunks(): Generator<Buffer> {
    for (let start = 0; start < bytes.length; start += chunkBytes) yield bytes.subarray(start, start + chunkBytes);
  }
  return Readable.from(chunks(), { objectMode: false });
}
