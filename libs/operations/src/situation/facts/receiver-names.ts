import { Injectable } from '@nestjs/common';
import { ChannelRegistry, codeOf, DeliveriesLogger, inOwnContext } from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import type { Receiver, ReceiverKey } from '../situation';

/** How long a channel may take, in ms. After that, lanes are shown without names. */
const lookupTimeoutMs = 1_000;
/** How long a name is kept, in ms. */
const nameTtlMs = 60_000;
/** Maximum number of names kept. */
const maxCachedNames = 10_000;

/** The names of receivers, which only their channels know. */
@Injectable()
export class ReceiverNames {
  private readonly logger = new DeliveriesLogger();
  private readonly cache = new Map<string, { readonly name: string | undefined; readonly until: number }>();
  private readonly failingChannels = new Set<string>();

  constructor(private readonly channels: ChannelRegistry) {}

  /** Loads the names of these receivers, and returns this. */
  async of(receivers: readonly ReceiverKey[]): Promise<this> {
    const now = performance.now();
    if (this.cache.size > maxCachedNames) this.cache.clear();
    const uncached = receivers.filter((receiver) => receiver.lane !== null && !((this.cache.get(receiverCacheKey(receiver))?.until ?? 0) > now));
    await Promise.all([...new Set(uncached.map(({ channel }) => channel))].map((channel) => this.load(channel, uncached)));
    return this;
  }

  named<T extends ReceiverKey>(receiver: T): T & Receiver {
    const { channel, lane } = receiver;
    return { ...receiver, name: lane === null ? channel : (this.cache.get(receiverCacheKey(receiver))?.name ?? lane) };
  }

  /** Returns a test for those of the receivers that no longer exist. If a channel can't tell in time, they all exist. */
  async removedOf(receivers: readonly ReceiverKey[]): Promise<(receiver: ReceiverKey) => boolean> {
    const removed = new Set<string>();
    const ask = async (channel: string): Promise<void> => {
      const lanes = new Set(receivers.flatMap((receiver) => (receiver.channel === channel ? (receiver.lane ?? []) : [])));
      const found = await this.channels.describerOf(channel)?.removedReceivers?.([...lanes]);
      for (const lane of found ?? []) removed.add(receiverCacheKey({ channel, lane }));
    };
    await withTimeout(lookupTimeoutMs, Promise.allSettled([...new Set(receivers.map(({ channel }) => channel))].map(ask)));
    return (receiver) => removed.has(receiverCacheKey(receiver));
  }

  private async load(channel: string, uncached: readonly ReceiverKey[]): Promise<void> {
    const hooks = this.channels.hooksOf(channel);
    if (!hooks?.receiverNames) return;
    const lanes = [...new Set(uncached.filter((receiver) => receiver.channel === channel).map(({ lane }) => lane!))];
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

const receiverCacheKey = ({ channel, lane }: ReceiverKey): string => `${channel} ${lane}`;
