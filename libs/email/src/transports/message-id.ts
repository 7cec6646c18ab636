import { types } from 'node:util';
import type { MailerOptions } from '../transport';

/** How much of a whole message in `raw` is searched for its header. */
const maxRawHeaderBytes = 64 * 1_024;

/** Finds a header by its lowercase name. nodemailer takes headers as an object or a list of `{ key, value }`. */
export function findHeader(headers: unknown, wanted: string): { readonly value: unknown } | undefined {
  const entries = Object.entries(Object(headers) as Record<string, { key?: string; value?: unknown } | undefined>);
  const found = entries.find(([name, header]) => new RegExp(`^${wanted}$`, 'i').test(header?.key ?? name));
  return found && { value: found[1]?.value ?? found[1] };
}

/** Returns the `Message-ID` with which nodemailer sends these options, if they show it. */
export function messageIdOf({ raw, messageId, headers }: MailerOptions): string | undefined {
  const given = raw ? messageIdInRaw(raw) : messageId || [findHeader(headers, 'message-id')?.value].flat()[0];
  if (typeof given !== 'string' || given.trim() === '') return undefined;
  // nodemailer adds the brackets if they are missing.
  return `<${given.trim().replace(/^<|>$/g, '')}>`;
}

/** Reads the header from a whole message that is in memory. */
function messageIdInRaw(raw: unknown): string | undefined {
  const start = types.isUint8Array(raw) ? Buffer.from(raw.subarray(0, maxRawHeaderBytes)).toString() : raw;
  if (typeof start !== 'string') return undefined;
  const [header = ''] = start.slice(0, maxRawHeaderBytes).split(/\r?\n\r?\n/, 1);
  return /^message-id:\s*(\S+)/im.exec(header)?.[1];
}
