import { Injectable } from '@nestjs/common';
import { ChannelRegistry, codeOf, DeliveriesLogger, inOwnContext } from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import type { Receiver, ReceiverKey } from '../situation';

/** How long a channel may take, in ms. After that, lanes are shown without names. */
const patience = 1_000;
/** How long a name is kept, in ms. */
const keptFor = 60_000;
/** Maximum number of names kept. */
const most = 10_000;

/** The names of receivers, which only their channels know. */
@Injectable()
export class ReceiverNames {
  private readonly logger = new DeliveriesLogger();
  private readonly known = new Map<string, { readonly name: string | undefined; readonly until: number }>();
  private readonly failing = new Set<string>();

  constructor(private readonly channels: ChannelRegistry) {}

  /** Loads the names of these receivers, and returns this. */
  async of(receivers: readonly ReceiverKey[]): Promise<this> {
    const now = performance.now();
    if (this.known.size > most) this.known.clear();
    const asked = receivers.filter((each) => each.lane !== null && !((this.known.get(keyOf(each))?.until ?? 0) > now));
    await Promise.all([...new Set(asked.map(({ channel }) => channel))].map((channel) => this.load(channel, asked)));
    return this;
  }

  named<T extends ReceiverKey>(receiver: T): T & Receiver {
    const { channel, lane } = receiver;
    return { ...receiver, name: lane === null ? channel : (this.known.get(keyOf(receiver))?.name ?? lane) };
  }

  /** Returns a test for those of the receivers that no longer exist. If a channel can't tell in time, they all exist. */
  async removedOf(receivers: readonly ReceiverKey[]): Promise<(receiver: ReceiverKey) => boolean> {
    const removed = new Set<string>();
    const ask = async (channel: string): Promise<void> => {
      const lanes = new Set(receivers.flatMap((each) => (each.channel === channel ? (each.lane ?? []) : [])));
      const found = await this.channels.describerOf(channel)?.removedReceivers?.([...lanes]);
      for (const lane of found ?? []) removed.add(keyOf({ channel, lane }));
    };
    await withTimeout(patience, Promise.allSettled([...new Set(receivers.map(({ channel }) => channel))].map(ask)));
    return (receiver) => removed.has(keyOf(receiver));
  }

  private async load(channel: string, asked: readonly ReceiverKey[]): Promise<void> {
    const handler = this.channels.hooksOf(channel);
    if (!handler?.receiverNames) return;
    const lanes = [...new Set(asked.filter((each) => each.channel === channel).map(({ lane }) => lane!))];
    const keep = async (): Promise<void> => {
      try {
        const names = await inOwnContext(async () => handler.receiverNames!(lanes));
        const until = performance.now() + keptFor;
        for (const lane of lanes) this.known.set(keyOf({ channel, lane }), { name: names.get(lane), until });
        this.failing.delete(channel);
      } catch (error) {
        if (this.failing.has(channel)) return;
        this.failing.add(channel);
        this.logger.warn(
          `receiverNames of channel "${channel}" threw ${codeOf(error)}, so operators see lanes instead.`,
        );
      }
    };
    await withTimeout(patience, keep());
  }
}

const keyOf = ({ channel, lane }: ReceiverKey): string => `${channel} ${lane}`;
