import type { Channel } from '../channel/channel-registry';
import type { LastChance, Probing } from '../pause/lane-holds';
import { backoff } from '../settle/decide-settlement';

/**
 * In ms. Deliveries that expire within this time, or within a fifth of `maxAge` if that is shorter, are sent despite a
 * hold.
 */
const lastChance = 300_000;
/** In ms. A receiver that is back is noticed after this time at the latest, unless the channel's first delay is longer. */
const longestWait = 300_000;
/** Number of delays to compute. The backoff doubles each time, so it reaches its maximum before the last one. */
const steps = 20;

function lastChanceOf(maxAge: number): LastChance {
  const before = Math.min(lastChance, maxAge / 5);
  return { after: maxAge - before, before };
}

/**
 * How to probe the held lanes of a channel: with the channel's backoff, and never while the previous probe may still be
 * running.
 */
export function probingOf(channel: Pick<Channel, 'maxAge' | 'sendTimeout' | 'retry' | 'lanes'>): Probing {
  const { maxAge, sendTimeout, retry, lanes } = channel;
  const longest = Math.max(longestWait, backoff(1, retry, 1));
  const waits = Array.from(
    { length: steps },
    (_, n) => Math.min(longest, backoff(n + 1, retry, Math.random())) + (n === 0 ? 0 : sendTimeout),
  );
  const late = new Map([['', lastChanceOf(maxAge)]]);
  for (const [name, lane] of lanes ?? []) if (lane.maxAge !== maxAge) late.set(name, lastChanceOf(lane.maxAge));
  return { waits, late: JSON.stringify(Object.fromEntries(late)) };
}
