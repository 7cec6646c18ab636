import type { DeliveriesOptionsError } from '../../core/errors';
import type { Queue } from '../../database/queue';
import type { Channel, ChannelRegistry } from '../registry/channel-registry';
import type { Admission } from './admission';
import type { LocalWork } from './local-work';

/** Admits and reports a process that sends without permanent workers: in a drain, or one delivery on request. */
export class DrainReports {
  /** Whether a drain of this process has passed the comparison with other processes. */
  private hasDrained = false;

  /** @param queueReport sends the report of a drain, and returns the admission's error if that has refused it */
  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly work: LocalWork,
    private readonly admission: Admission,
    private readonly queueReport: (isFirstDrain: boolean) => Promise<DeliveriesOptionsError | undefined>,
  ) {}

  /**
   * Reports that this process drains these channels. It then counts as running them for an hour, even after it has
   * stopped.
   *
   * @throws DeliveriesOptionsError on production's tables, for a missing right, and for a newcomer that would share its
   *   work; the driver's error
   */
  async reportDrain(channels: readonly string[]): Promise<void> {
    const isFirstDrain = !this.hasDrained;
    // A report may fail without an error, but a drain must not begin without the comparison.
    const isNew = ({ name }: Channel): boolean => channels.includes(name) && !this.work.drainedChannels.has(name);
    const added = this.channels.all().filter(isNew);
    if (isFirstDrain || added.length > 0) await this.admission.admit(isFirstDrain ? 'drain' : undefined, added);
    await this.reportSending(channels, isFirstDrain);
    this.hasDrained = true;
  }

  /**
   * Reports the first time that this process sends a single delivery of a channel on request.
   *
   * @throws DeliveriesOptionsError on production's tables
   */
  async reportSendByHand(channel: string): Promise<void> {
    if (!this.work.drainedChannels.has(channel) || this.queue.environment.isBarred) await this.reportSending([channel]);
  }

  /** Reports that this process sends these channels without permanent workers, and throws if it may not. */
  private async reportSending(channels: readonly string[], isFirstDrain = false): Promise<void> {
    for (const channel of channels) this.work.drainedChannels.add(channel);
    const refusal = await this.queueReport(isFirstDrain);
    if (refusal) {
      this.work.drainedChannels.clear();
      throw refusal;
    }
    // The report may have failed.
    this.admission.refuseIfBarred('request');
  }
}
