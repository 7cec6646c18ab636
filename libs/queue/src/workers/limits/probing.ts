import { minuteMs } from '../../../../utils/src';
import type { Channel } from '../../channels/registry/channel-registry';
import type { LastChance, Probing } from '../../channels/pause/lane-holds';
import { backoff, longestBackoff } from '../settle/backoff';

/**
 * Deliveries that expire within this time, or within a fifth of `maxAge` if that is shorter, are sent although their
 * lane is on hold.
 */
const lastChanceMs = 5 * minuteMs;
/**
 * The longest backoff between two probes of a held lane, unless the channel's first retry delay is longer. It bounds
 * how late a receiver that is back is noticed.
 */
const maxProbeBackoffMs = 5 * minuteMs;
/** How many delays between probes are calculated. The backoff doubles, so it peaks before the last one. */
const probeDelayCount = 20;

/** Returns when a delivery in a held lane gets its last attempt: after which age, or how long before its deadline. */
function lastChanceTimes(maxAgeMs: number): LastChance {
  const before = Math.min(lastChanceMs, maxAgeMs / 5);
  return { after: maxAgeMs - before, before };
}

/**
 * Returns the schedule for probing the held lanes of a channel. Probes follow the channel's backoff, and never start
 * while the previous probe may still be running.
 */
export function probeSchedule(channel: Pick<Channel, 'maxAge' | 'sendTimeout' | 'retry' | 'lanes'>): Probing {
  const { maxAge, sendTimeout, retry, lanes } = channel;
  const maxBackoffMs = Math.max(maxProbeBackoffMs, longestBackoff(1, retry));
  const waits = Array.from({ length: probeDelayCount }, (_, index) => {
    const backoffMs = Math.min(maxBackoffMs, backoff(index + 1, retry, Math.random()));
    const previousProbeMs = index === 0 ? 0 : sendTimeout;
    return backoffMs + previousProbeMs;
  });
  // The entry `''` applies to all lanes that aren't listed.
  const lastChanceByLane = new Map([['', lastChanceTimes(maxAge)]]);
  for (const [name, lane] of lanes ?? []) {
    if (lane.maxAge !== maxAge) lastChanceByLane.set(name, lastChanceTimes(lane.maxAge));
  }
  return { waits, late: JSON.stringify(Object.fromEntries(lastChanceByLane)) };
}
