import { createHash } from 'node:crypto';
import { validate } from 'uuid';
import type { DueWork } from '../../core/delivery/due-work';
import { type ClaimPath, claimPaths } from '../../core/delivery/row';

/**
 * A message between processes: deliveries are due or were cancelled in flight, or a listener pings its own connection.
 * All releases read a ping as `probe`. Those before 3.0.0 ignore `cancelled`, but wake all workers without `work`.
 */
export type Notification =
  | { readonly from: string; readonly work: readonly DueWork[] | 'any'; readonly cancelled?: true }
  | { readonly from: string; readonly probe: number };

/**
 * The size limit of a notification. PostgreSQL only accepts payloads of less than 8,000 bytes (see the documentation of
 * NOTIFY).
 */
const maxPayloadBytes = 7_900;

/** The channel of LISTEN and NOTIFY for a schema. It is an identifier, so it has at most 63 bytes. */
export function notificationChannel(schema: string): string {
  const name = `deliveries_${schema}`;
  if (Buffer.byteLength(name) <= 63) return name;
  return `deliveries_${createHash('sha256').update(schema).digest('hex').slice(0, 32)}`;
}

/**
 * Serializes a notification as the payload of NOTIFY. If that is too long, it only says that something is due, and all
 * workers check everything.
 */
export function encodeNotification(notification: Notification): string {
  const text = JSON.stringify(notification);
  return Buffer.byteLength(text) <= maxPayloadBytes ? text : JSON.stringify({ ...notification, work: 'any' });
}

/**
 * Parses the payload of a notification. Any client can NOTIFY on this channel, so an unknown payload wakes all workers,
 * which is harmless.
 */
export function decodeNotification(payload: string | undefined): Notification {
  const wakeAll: Notification = { from: '', work: 'any' };
  try {
    const parsed = JSON.parse(payload ?? '') as Partial<
      Record<'from' | 'work' | 'probe' | 'cancelled', unknown>
    > | null;
    if (typeof parsed?.from !== 'string') return wakeAll;
    const { from, probe, work, cancelled } = parsed;
    if (typeof probe === 'number') return { from, probe };
    return {
      from,
      work: Array.isArray(work) && work.every(isDueWork) ? work : 'any',
      ...(cancelled === true && { cancelled }),
    };
  } catch {
    return wakeAll;
  }
}

/** Whether a value from a notification is a valid description of due deliveries. */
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
