import { parse, stringify } from 'lossless-json';
import { isObject } from '../../../options/src';

/** The name of the message header that has the value `nest` if the body is wrapped for `@EventPattern`. */
export const envelopeHeader = 'envelope';

/** Wraps a JSON body in the `{ pattern, data }` envelope that Nest's `@EventPattern` expects. */
export const wrapInEnvelope = (pattern: string, body: string): string =>
  `{"pattern":${JSON.stringify(pattern)},"data":${body}}`;

/** Returns the `data` of a body that a header marks as Nest's envelope, as JSON. Returns undefined if it has none. */
export function readEnvelopeData(content: Uint8Array): Uint8Array | undefined {
  try {
    return extractData(content);
  } catch {
    return undefined;
  }
}

/** Returns the `data` of an envelope as JSON, with all digits of its numbers. It throws if there is none. */
function extractData(content: Uint8Array): Uint8Array {
  const envelope = parse(Buffer.from(content).toString(), undefined, { onDuplicateKey: ({ newValue }) => newValue });
  return Buffer.from(stringify((envelope as { data?: unknown }).data)!);
}

/**
 * Recognizes Nest's envelope by its shape: exactly the fields that `emit` writes. Returns its pattern as the kind and
 * its data as the body, or undefined for any other body.
 */
export function detectEnvelope(content: Buffer): { kind: string; body: Uint8Array } | undefined {
  // This check saves parsing all other bodies.
  if (!content.includes('"pattern"')) return undefined;
  try {
    const { pattern, data, ...others } = JSON.parse(content.toString()) as Record<string, unknown>;
    if (pattern === undefined || Object.keys(others).length > 0) return undefined;
    const kind = typeof pattern === 'string' ? pattern : JSON.stringify(pattern, withSortedKeys);
    return { kind, body: data === undefined ? Buffer.from('null') : extractData(content) };
  } catch {
    // With the routing key as its kind, an envelope around invalid JSON would reach no handler, and be dropped.
    const [, kind, data] = /^\{\s*"pattern":\s*"([^"\\]+)",\s*"data":(.*)\}$/s.exec(content.toString().trim()) ?? [];
    return kind === undefined || data === undefined ? undefined : { kind, body: Buffer.from(data) };
  }
}

/** A replacer for `JSON.stringify` that sorts keys, so that their order in a pattern doesn't matter, as in Nest. */
const withSortedKeys = (_key: string, value: unknown): unknown =>
  isObject(value) ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))) : value;
