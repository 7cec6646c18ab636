import { randomUUID } from 'node:crypto';
import { isInFlight } from './states.sql';

/**
 * Creates the fencing token for the claims of one statement: an outcome is stored only while its row has this token.
 *
 * It is a UUID of version 7 (RFC 9562, section 5.7), which begins with the time. So a claim stores when it was made
 * without a further column. `v7()` of `uuid` isn't used, because it doesn't buffer random bytes.
 */
export function newClaimToken(): string {
  const time = Math.max(0, Math.floor(Date.now())).toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8, 12)}-7${randomUUID().slice(15)}`;
}

/**
 * Returns SQL for the length of a lease on the delivery `d`. After one crash, it is up to half as long again, by an
 * amount that the id decides. The deliveries of a crashed process fall due together, so they meet a payload that has
 * killed it once more. After that they fall due one by one, and few get the third crash that makes them run alone.
 *
 * @param leaseMs SQL for the channel's `lease`
 * @param hasOneCrash an SQL condition that also counts the crash which the claim records
 */
export const leaseLength = (leaseMs: string, hasOneCrash: string): string =>
  `${leaseMs} * CASE WHEN ${hasOneCrash} THEN 1 + (uuid_hash(d.id) & 1023)::float8 / 2048 ELSE 1 END * interval '1 ms'`;

/** SQL for the timestamp at the start of the claim token of the delivery `d`. */
const timeOfToken = `to_timestamp(('x' || left(replace(d.claim_token::text, '-', ''), 12))::bit(48)::bigint / 1000.0)`;

/** SQL condition: the claim token of `d` begins with a time. */
const hasTimeInToken = `substr(d.claim_token::text, 15, 1) = '7'`;

/**
 * SQL for when the running attempt of `d` was claimed. Null if none runs, or if its token has no time. The time is from
 * the worker's clock, so it is limited to what the database knows to be possible.
 */
export const runningSince = `CASE WHEN ${isInFlight} AND ${hasTimeInToken}
  THEN least(now(), greatest(d.due_at, ${timeOfToken})) END`;

/**
 * SQL for when the attempt of `d` began that a cancel or a crash ends. The end of its lease can't tell that, because
 * long attempts renew it.
 */
export const interruptedAttemptStart = `least(clock_timestamp(), d.lease_expires_at,
  CASE WHEN ${hasTimeInToken} THEN greatest(d.due_at, ${timeOfToken}) END)`;
