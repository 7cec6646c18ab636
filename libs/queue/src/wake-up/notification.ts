import { createHash } from 'node:crypto';
import { validate } from 'uuid';
import type { DueWork } from '../delivery/due-work';
import { type ClaimPath, claimPaths } from '../delivery/row';

/**
 * A message between processes: deliveries are due, or a listener pings its own connection. All releases read a ping as
 * `probe`.
 */
export type Notification =
  | { readonly from: string; readonly work: readonly DueWork[] | 'any' }
  | { readonly from: string; readonly probe: number };

/** PostgreSQL only accepts payloads of less than 8,000 bytes (see the documentation of NOTIFY). */
const longestPayload = 7_900;

/** The channel of LISTEN and NOTIFY for a schema. It is an identifier, so it has at most 63 bytes. */
export function notificationChannel(schema: string): string {
  const name = `deliveries_${schema}`;
  if (Buffer.byteLength(name) <= 63) return name;
  return `deliveries_${createHash('sha256').update(schema).digest('hex').slice(0, 32)}`;
}

/** If the message is too long, it only says that something is due, and all workers check everything. */
export function encodeNotification(notification: Notification): string {
  const text = JSON.stringify(notification);
  return Buffer.byteLength(text) <= longestPayload ? text : JSON.stringify({ from: notification.from, work: 'any' });
}

/** Any client can NOTIFY on this channel. An unknown payload wakes all workers, which is harmless. */
export function decodeNotification(payload: string | undefined): Notification {
  const stranger: Notification = { from: '', work: 'any' };
  try {
    const given = JSON.parse(payload ?? '') as Partial<Record<'from' | 'work' | 'probe', unknown>> | null;
    if (typeof given?.from !== 'string') return stranger;
    if (typeof given.probe === 'number') return { from: given.from, probe: given.probe };
    return { from: given.from, work: Array.isArray(given.work) && given.work.every(isDueWork) ? given.work : 'any' };
  } catch {
    return stranger;
  }
}

function isDueWork(value: unknown): value is DueWork {
  const {
    channel,
    path,
    count,
    events = [],
    handlers = [],
    lanes = [],
  } = Object(value) as Record<keyof DueWork, unknown>;
  return (
    typeof channel === 'string' &&
    claimPaths.includes(path as ClaimPath) &&
    Number.isInteger(count) &&
    Array.isArray(events) &&
    events.every(validate) &&
    Array.isArray(handlers) &&
    Array.isArray(lanes)
  );
}
