import { Readable } from 'node:stream';

/** The chunk size for streaming a large attachment: a multiple of 57 bytes, which fill a line of base64. */
const chunkBytes = 57 * 1_024;

/** Whether an attachment is worth streaming. nodemailer encodes a Buffer at once, which takes several times its size. */
export const isWorthStreaming = (bytes: Uint8Array): boolean => bytes.length > 16 * chunkBytes;

/** Returns a stream of an attachment's bytes, without copying them. */
export function streamInChunks(bytes: Buffer): Readable {
  function* chunks(): Generator<Buffer> {
    for (let start = 0; start < bytes.length; start += chunkBytes) yield bytes.subarray(start, start + chunkBytes);
  }
  return Readable.from(chunks(), { objectMode: false });
}
