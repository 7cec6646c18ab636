import { createBrotliDecompress, createUnzip } from 'node:zlib';
import type { ResponseHeaders } from 'nest-deliveries/outbound-http';
import type { ResponseText } from './message-views';

/** Bytes of a response that are kept. */
const kept = 1_024;
/** Bytes to read. A header value that begins in the kept part ends within them, so that it is recognized. */
export const responseBytes = kept + 4_096;
/** Shorter header values, such as `1` or `true`, are no secrets, and would match ordinary text. */
const shortestSecret = 6;

interface Response {
  readonly headers: ResponseHeaders;
  readonly body: Buffer;
  readonly truncated: boolean;
}

/**
 * The first KiB of a response as plain text: decompressed, decoded, and without control characters.
 *
 * @param secrets values that a receiver may echo
 * @returns undefined for an empty body
 */
export async function responseText(response: Response, secrets: readonly string[]): Promise<ResponseText | undefined> {
  if (response.body.length === 0) return undefined;
  const bytes = await decompressed(response);
  const whole = masked(decoded(bytes, response.headers['content-type']), secrets)
    .replaceAll(/\r\n?/g, '\n')
    .replaceAll(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, '\ufffd');
  // Ends before a character that doesn't fit.
  const text = whole.slice(0, new TextEncoder().encodeInto(whole, new Uint8Array(kept)).read);
  return { text, truncated: response.truncated || bytes.length >= responseBytes || text.length < whole.length };
}

/** Replaces header values, and the credentials in values such as `Bearer …`. */
export function masked(text: string, secrets: readonly string[]): string {
  return secrets
    .flatMap((value) => [value, value.slice(value.indexOf(' ') + 1)])
    .flatMap((value) => [value, JSON.stringify(value).slice(1, -1), encodeURIComponent(value)])
    .filter((value) => value.length >= shortestSecret)
    .toSorted((a, b) => b.length - a.length)
    .reduce((rest, value) => rest.replaceAll(value, '[hidden]'), text);
}

/**
 * Requests don't ask for compression, but some servers use it anyway. Stops at the limit, however much the bytes would
 * expand to.
 */
async function decompressed({ headers, body }: Response): Promise<Buffer> {
  const encoding = String(headers['content-encoding']).toLowerCase();
  if (!['gzip', 'x-gzip', 'deflate', 'br'].includes(encoding)) return body;
  const stream = encoding === 'br' ? createBrotliDecompress() : createUnzip();
  const chunks: Buffer[] = [];
  let length = 0;
  await new Promise((resolve) => {
    stream.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      if ((length += chunk.length) >= responseBytes) stream.destroy();
    });
    // A body that was cut ends with an error, after the bytes that it had.
    stream.on('error', resolve).on('close', resolve).end(body);
  });
  return length === 0 ? body : Buffer.concat(chunks).subarray(0, responseBytes);
}

function decoded(bytes: Buffer, contentType: unknown): string {
  const [, charset = 'utf-8'] = /charset="?([\w-]+)/i.exec(String(contentType)) ?? [];
  try {
    return new TextDecoder(charset).decode(bytes);
  } catch {
    return bytes.toString('utf8');
  }
}
