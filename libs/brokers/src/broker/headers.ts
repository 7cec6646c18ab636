/** The name of the message header that carries a delivery's ordering key. */
export const orderingKeyHeader = 'ordering-key';

/**
 * Encodes an ordering key for a header, by percent-encoding `%` and everything but visible ASCII. NATS would trim the
 * value of a header, and reject line breaks.
 */
export const encodeOrderingKey = (key: string): string => key.replaceAll(/[^!-$&-~]+/g, encodeURIComponent);

/**
 * Decodes the ordering key in a header, or returns undefined if the header is missing or empty. A key that can't be
 * decoded is returned as it is, since another publisher may not encode its keys.
 */
export function decodeOrderingKey(value: unknown): string | undefined {
  if (typeof value !== 'string' || value === '') return undefined;
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}

/** The lower-case names of the headers that the library sets itself, for the id, ordering key and envelope. */
const reservedHeaders = new Set([orderingKeyHeader, 'envelope', 'nats-msg-id']);
/**
 * The maximum size of all names and values of a message's custom headers. RabbitMQ closes the connection if the headers
 * don't fit into one frame.
 */
const maxHeaderBytes = 8_192;

/** Converts a channel's custom headers to text. Returns undefined if a broker would refuse or misread one. */
export function validateCustomHeaders(given: object): Record<string, string> | undefined {
  const entries = Object.entries(given).filter(([, value]) => value !== undefined && value !== null);
  const isValid = ([name, value]: [string, unknown]): boolean =>
    /^[\w!#$%&'*+.^`|~-]{1,255}$/.test(name) &&
    !reservedHeaders.has(name.toLowerCase()) &&
    // RabbitMQ takes these for further routing keys.
    !['CC', 'BCC'].includes(name) &&
    isPrimitive(value) &&
    !/[\r\n\0]/.test(String(value));
  if (!entries.every(isValid) || Buffer.byteLength(entries.join()) > maxHeaderBytes) return undefined;
  return Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
}

/**
 * Converts the headers of a consumed message to text for handlers, and leaves out the library's headers. RabbitMQ's
 * tables and lists become JSON.
 */
export function headersForHandlers(all: readonly (readonly [string, unknown])[]): { headers?: Record<string, string> } {
  const entries = all
    .filter(([name, value]) => !reservedHeaders.has(name.toLowerCase()) && value !== undefined && value !== null)
    .map(([name, value]) => [
      name,
      isPrimitive(value) || Buffer.isBuffer(value) ? String(value) : JSON.stringify(value),
    ]);
  return entries.length > 0 ? { headers: Object.fromEntries(entries) as Record<string, string> } : {};
}

/** Whether a header value is a primitive that can be sent as text. */
const isPrimitive = (value: unknown): value is string | number | boolean | bigint =>
  ['string', 'number', 'boolean', 'bigint'].includes(typeof value);
