import type { Channel } from '../channel/channel-registry';
import { whereIs } from '../channel/declared-lanes';
import type { Claimer } from '../claim/claimer';
import type { Claim } from '../delivery/row';
import { outlastsLease } from '../options/channel-settings';
import { DeliveriesLogger } from '../process/deliveries-logger';
import type { SendLease } from '../send/send';

const logger = new DeliveriesLogger();

/**
 * The lease of a claim, by this process's clock. A long attempt renews it instead of taking a longer one, so that a
 * crash is noticed as soon.
 */
export class Lease implements SendLease {
  isProlonged = false;
  /** `performance.now()` before the statement that began or renewed it was sent. */
  private since: number;
  private isCovered = false;
  /** Whether the attempt may last longer than the lease. */
  private isOutlasted: boolean;
  private renewing: Promise<void> | undefined;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    /** With the settings of the claim's lane. */
    readonly channel: Channel,
    readonly claim: Claim,
    private readonly claimer: Claimer,
    private readonly onProlonged?: () => void,
    /** Called when it was renewed after it had expired. Resolves to whether the attempt may go on. */
    private readonly onRegained?: () => Promise<boolean>,
  ) {
    this.since = claim.askedAt;
    this.isOutlasted = outlastsLease(channel);
  }

  /** By `performance.now()`. */
  get endsAt(): number {
    return this.since + this.channel.lease;
  }

  left(): number {
    return this.endsAt - performance.now();
  }

  /** The time limit of the attempt, in ms. */
  timeout(): number {
    return this.isOutlasted ? this.channel.sendTimeout : Math.min(this.channel.sendTimeout, this.left());
  }

  isValid(): Promise<boolean> {
    return this.claimer.isValid(this.claim);
  }

  keep(onLost: () => void): void {
    if (!this.isProlonged && !this.isOutlasted) return;
    this.timer = setTimeout(
      () => void (this.renewing = this.renew(onLost)),
      Math.max(this.isProlonged ? 250 : 0, Math.min(this.left(), this.channel.lease) / 4),
    );
  }

  startRenewing(onLost: () => void): void {
    if (!this.isOutlasted) {
      this.isOutlasted = true;
      this.keep(onLost);
    }
  }

  prolong(onLost: () => void): void {
    this.isProlonged = true;
    this.keep(onLost);
    this.onProlonged?.();
  }

  get renews(): boolean {
    return this.isOutlasted && !this.isCovered;
  }

  async cover(remaining: number): Promise<void> {
    if (!this.renews) return;
    this.isCovered = true;
    // A renewal that arrived later would shorten it again.
    await this.renewing;
    const askedAt = performance.now();
    if (await this.claimer.renew(this.claim, remaining + this.channel.lease)) this.since = askedAt + remaining;
  }

  release(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  reportLate(): void {
    const { name, sendTimeout, declared } = this.channel;
    if (declared?.endsAtTimeout) return;
    logger.warn(
      `${declared?.title ?? `Channel "${name}"`} is still running delivery ${this.claim.delivery.id} after its timeout of ${sendTimeout} ms. ` +
        `Its result counts if it returns within ${Math.max(0, Math.floor(this.left() / 1_000) - 1)} s. Raise sendTimeout` +
        `${declared ? ` in ${whereIs(declared, 'sendTimeout')}` : ''}, or pass its signal to what it waits for.`,
    );
  }

  private async renew(onLost: () => void): Promise<void> {
    const askedAt = performance.now();
    const { isCovered } = this;
    // Errors are logged elsewhere.
    let isRenewed = await (isCovered ? this.isValid() : this.claimer.renew(this.claim, this.channel.lease)).catch(
      () => undefined,
    );
    if (isRenewed && !isCovered) {
      const hadExpired = this.left() <= 0;
      this.since = askedAt;
      if (hadExpired && this.onRegained) isRenewed = await this.onRegained();
    }
    if (this.timer === undefined) return;
    // Without an answer, it gives up before another worker can take over. That would not stop prolonged work.
    if (isRenewed ?? (this.isProlonged || this.left() > this.channel.lease / 10)) this.keep(onLost);
    else onLost();
  }
}
