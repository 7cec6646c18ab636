import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import type { Claim } from '../../core/delivery/row';
import { movableBackoffOf } from '../settle/decide-settlement';

/** Returns the names of a channel's handlers whose deliveries may be claimed ahead. */
export function handlersThatMayWait(channel: Channel): ReadonlySet<string> {
  const handlers = channel.instance[tuning]?.handlers;
  const names = new Set<string>();
  for (const [name, rules] of handlers?.rules ?? []) {
    const ownLimit = rules.perSecond ?? rules.perSecondPerTenant ?? rules.globalConcurrency ?? rules.batchSize;
    const needsScanAtStart = ownLimit !== undefined || rules.hasPriority || handlers?.limit?.handlers.has(name);
    // A crash costs a waiting claim an attempt, which matters with `maxAttempts` or a list of delays.
    // Some channels have no settings for each of their handlers.
    const hasUnlimitedAttempts = movableBackoffOf(channel.lanes?.get(name) ?? channel) !== undefined;
    if (hasUnlimitedAttempts && !needsScanAtStart) names.add(name);
  }
  return names;
}

/**
 * Whether a claim of such a handler may wait for a slot. The deliveries of a crashed process fall due together with the
 * payload that may have killed it. If they waited beside that payload again, its crashes would add up for all of them.
 */
export const mayWait = (claim: Claim): boolean =>
  claim.crashes === 0 && !claim.inHeldLane && !hasLatestOnlyKey(claim.delivery);
