import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { ChannelRegistry, codeOf, inOwnContext, type ReceiverState } from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import type { Receiver, ReceiverKey } from '../../core/receiver';

/** How long a channel may take to look up its receivers. After that, lanes are shown without names. */
const lookupTimeoutMs = 1_000;
/** How long the name of a receiver is cached. */
const nameTtlMs = 60_000;
/** The number of cached names above which the cache is cleared. */
const maxCachedNames = 10_000;

/** Looks up and caches the display names of receivers, which only their channels know. */
@Injectable()
export class ReceiverNames {
  private readonly logger = new DeliveriesLogger();
  /** The name of each receiver and when it expires, by {@link receiverCacheKey}. */
  private readonly cache = new Map<string, { readonly name: string | undefined; readonly until: number }>();
  /** The channels whose `receiverNames` threw at its last call, so that the warning is logged only once. */
  private readonly failingChannels = new Set<string>();

  constructor(private readonly channels: ChannelRegistry) {}

  /** Loads the names of these receivers into the cache. It returns this object, whose `named` then adds them. */
  async of(receivers: readonly ReceiverKey[]): Promise<this> {
    const now = performance.now();
    if (this.cache.size > maxCachedNames) this.cache.clear();
    const isCached = (receiver: ReceiverKey): boolean => (this.cache.get(receiverCacheKey(receiver))?.until ?? 0) > now;
    const uncached = receivers.filter((receiver) => receiver.lane !== null && !isCached(receiver));
    await Promise.all(distinctChannels(uncached).map((channel) => this.load(channel, uncached)));
    return this;
  }

  /** Adds the cached display name to a receiver. Without one, the name is its lane, or else its channel. */
  named<T extends ReceiverKey>(receiver: T): T & Receiver {
    const { channel, lane } = receiver;
    return { ...receiver, name: lane === null ? channel : (this.cache.get(receiverCacheKey(receiver))?.name ?? lane) };
  }

  /**
   * Asks the channels which of these receivers no longer exist, and returns a test for that. If a channel can't tell in
   * time, all its receivers exist.
   */
  async findRemoved(receivers: readonly ReceiverKey[]): Promise<(receiver: ReceiverKey) => boolean> {
    const removed = new Set<string>();
    const askChannel = async (channel: string): Promise<void> => {
      const lanes = distinctLanes(receivers, channel);
      const removedLanes = await this.channels.getDescriber(channel)?.removedReceivers?.(lanes);
      for (const lane of removedLanes ?? []) removed.add(receiverCacheKey({ channel, lane }));
    };
    await withTimeout(lookupTimeoutMs, Promise.allSettled(distinctChannels(receivers).map(askChannel)));
    return (receiver) => removed.has(receiverCacheKey(receiver));
  }

  /** Asks a receiver's channel whether it is enabled. Returns undefined if the channel can't tell in time. */
  async readState({ channel, lane }: ReceiverKey): Promise<ReceiverState | undefined> {
    const reading = lane === null ? undefined : this.channels.getDescriber(channel)?.receiverState?.(lane);
    return (
      reading &&
      withTimeout(
        lookupTimeoutMs,
        reading.catch(() => undefined),
      )
    );
  }

  /** Asks one channel for the names of its receivers among `uncached`, and caches them, even if they are late. */
  private async load(channel: string, uncached: readonly ReceiverKey[]): Promise<void> {
    const hooks = this.channels.getOperatorHooks(channel);
    if (!hooks?.receiverNames) return;
    const lanes = distinctLanes(uncached, channel);
    const fetchNames = async (): Promise<void> => {
      try {
        const names = await inOwnContext(async () => hooks.receiverNames!(lanes));
        const until = performance.now() + nameTtlMs;
        for (const lane of lanes) this.cache.set(receiverCacheKey({ channel, lane }), { name: names.get(lane), until });
        this.failingChannels.delete(channel);
      } catch (error) {
        if (this.failingChannels.has(channel)) return;
        this.failingChannels.add(channel);
        this.logger.warn(
          `receiverNames of channel "${channel}" threw ${codeOf(error)}, so operators see lanes instead.`,
        );
      }
    };
    await withTimeout(lookupTimeoutMs, fetchNames());
  }
}

const distinctChannels = (receivers: readonly ReceiverKey[]): string[] => [
  ...new Set(receivers.map(({ channel }) => channel)),
];

/** Returns the lanes of those receivers that belong to this channel, each once. */
function distinctLanes(receivers: readonly ReceiverKey[], channel: string): string[] {
  const inChannel = receivers.filter((receiver) => receiver.channel === channel);
  return [...new Set(inChannel.flatMap(({ lane }) => lane ?? []))];
}

const receiverCacheKey = ({ channel, lane }: ReceiverKey): string => `${channel} ${lane}`;
