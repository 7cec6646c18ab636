import { isUtf8 } from 'node:buffer';
import type { MessageDescription } from '../../../../queue/src';
import type { DeliveryDetail } from '../../core/views';

/** Converts a channel's description into the `content` and `body` that `show` returns. Bytes become UTF-8 or base64. */
export function toContentAndBody({ content, body }: MessageDescription): Pick<DeliveryDetail, 'content' | 'body'> {
  if (!(body instanceof Uint8Array)) return { content: content ?? null, ...(body === null && { body }) };
  const encoding = isUtf8(body) ? 'utf8' : 'base64';
  const text = Buffer.from(body).toString(encoding);
  return { content: content ?? (encoding === 'utf8' ? parseJsonOrKeepText(text) : null), body: { text, encoding } };
}

/** Parses a message body as JSON for display. Returns the text if it isn't JSON or can't be shown exactly. */
function parseJsonOrKeepText(text: string): unknown {
  // Parsing would round large numbers, and operators must see what was sent.
  if (/[:,[]\s*-?[\d.]{16}/.test(text)) return text;
  try {
    const value: unknown = JSON.parse(text);
    // A sender can nest deeper than `stringify` can follow.
    JSON.stringify([[[value]]]);
    return value;
  } catch {
    return text;
  }
}
