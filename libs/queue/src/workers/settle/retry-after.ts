// Reads the delay that a receiver or a handler asks for before the next attempt.
import { milliseconds } from '../../../../options/src';
import type { RetryAfter } from '../../core/delivery/outcome';
import { parseHttpDate } from './http-date';

/** Matches the end of a duration with a unit. A bare number in a text is a header's seconds. */
const unitPattern = /[a-z]\s*$/i;

/**
 * The delay that an outcome's `retryAfter` asks for, in ms; undefined if it is missing or invalid. It is a number of
 * ms, a `Retry-After` header, or a duration such as `10m`.
 *
 * @param now the database's clock, in ms since 1970
 */
export function retryAfterMs(value: RetryAfter | undefined, now: number): number | undefined {
  if (typeof value === 'number') return Number.isFinite(value) && value >= 0 ? value : undefined;
  const durationMs = typeof value === 'string' && unitPattern.test(value) ? milliseconds(value) : undefined;
  return durationMs ?? retryAfterHeaderMs(value, now);
}

/**
 * The delay that a `Retry-After` header asks for, in ms; undefined if it is missing or invalid.
 *
 * RFC 9110, section 10.2.3: whole seconds, or a date in any of the three formats of section 5.6.7. Ignored: empty and
 * unparsable values, negative numbers, dates that are past or don't exist, and several header lines, since it is
 * unclear which one applies.
 *
 * @param now the database's clock, in ms since 1970
 */
export function retryAfterHeaderMs(value: Exclude<RetryAfter, number> | undefined, now: number): number | undefined {
  if (Array.isArray(value) && value.length !== 1) return undefined;
  const field: unknown = Array.isArray(value) ? value[0] : value;
  if (typeof field !== 'string') return undefined;
  const text = field.replace(/^[ \t]+|[ \t]+$/g, '');
  if (/^\d+$/.test(text)) return Math.min(Number(text) * 1_000, Number.MAX_SAFE_INTEGER);
  const date = parseHttpDate(text, now);
  return date !== undefined && date > now ? date - now : undefined;
}
