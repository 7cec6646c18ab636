import type { Channel } from '../../channels/registry/channel-registry';
import type { Claim } from '../../core/delivery/row';
import { inOwnContext } from '../../core/process/own-context';
import type { Preparer } from '../../upkeep/incoming/preparer';
import type { AttemptRunner } from '../attempt/attempt-runner';
import type { DeliveredByHand } from '../attempt/finished-delivery';
import type { ClaimByHand } from './claim-by-hand';
import type { WorkerParts } from './worker-parts';

/** Sends one delivery at a time, for tests and other callers that send without workers. */
export class SendByHand {
  constructor(
    private readonly claims: ClaimByHand,
    private readonly parts: WorkerParts,
    private readonly runner: AttemptRunner,
    private readonly preparer: Preparer,
    private readonly isStopping: () => boolean,
  ) {}

  /** Sends the channel's delivery that has been due longest, and never one with an ordering key. */
  sendUnordered(channel: Channel): Promise<DeliveredByHand | undefined> {
    return this.sendOne(channel, () => this.claims.claimUnordered(channel));
  }

  /** Prepares the channels' incoming deliveries, and sends a due delivery of the first channel that has one. */
  async sendAny(channels: readonly Channel[]): Promise<DeliveredByHand | undefined> {
    let hasIncoming = true;
    while (hasIncoming) {
      const round = await inOwnContext(() => this.preparer.round(channels.map(({ name }) => name)));
      hasIncoming = round.hasMore;
    }
    for (const channel of await inOwnContext(() => this.withDueWork(channels))) {
      const delivered = await this.sendOne(channel, () => this.claims.claimAny(channel));
      if (delivered) return delivered;
    }
    return undefined;
  }

  /** Returns those of the channels in which a delivery may be due. */
  private async withDueWork(channels: readonly Channel[]): Promise<Channel[]> {
    if (channels.length === 0 || this.isStopping()) return [];
    await this.parts.claimer.copyCheck.run();
    return this.claims.withDueWork(channels);
  }

  /**
   * Claims one delivery with `claimOne`, and sends it. It runs outside the caller's async context, so that channels
   * find the same context as when a worker sends.
   */
  private sendOne(channel: Channel, claimOne: () => Promise<Claim | undefined>): Promise<DeliveredByHand | undefined> {
    return inOwnContext(async () => {
      if (this.isStopping()) return undefined;
      await this.parts.claimer.copyCheck.run();
      const holder = this.parts.gate.enter();
      try {
        const claim = await claimOne();
        return claim && (await this.runner.deliverByHand(channel, claim));
      } finally {
        this.parts.gate.leave(holder);
      }
    });
  }
}
