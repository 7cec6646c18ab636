import { DeliveriesLogger } from '../../../../options/src';
import type { Channel } from '../../channels/registry/channel-registry';
import { describeSettingSource } from '../../channels/registry/declared-lanes';
import type { Claim } from '../../core/delivery/row';
import { outlastsLease } from '../../core/options/channel-settings';

const logger = new DeliveriesLogger();

/** The shortest time between two renewals of a prolonged attempt's lease. */
const minProlongedRenewalMs = 250;
/** A renewal is due after one of this many parts of the time that is left, so that a failed one can be repeated. */
const renewalsPerLease = 4;

/** The claims that share a lease, and their channel with the settings of their lane. */
interface LeasedCall {
  readonly channel: Channel;
  readonly first: Claim;
  readonly others: readonly Claim[];
}

/** What a lease needs to renew itself, and whom it tells. */
export interface LeaseServices {
  readonly claimer: {
    isValid(claim: Claim): Promise<boolean>;
    renew(first: Claim, leaseMs: number, others: readonly Claim[]): Promise<boolean>;
  };
  /** Called when the attempt goes on after its timeout, and frees its slot. */
  readonly onProlonged?: (() => void) | undefined;
  /** Called when the lease was renewed after it had expired. Resolves to whether the attempt may go on. */
  readonly onRegained?: () => Promise<boolean>;
}

/**
 * Tracks and renews the lease of one call, by this process's clock. A long attempt renews its lease instead of taking a
 * longer one, so that a crash is noticed just as soon. The first claim of a batch decides, because the others are
 * claimed later and renewed together with it.
 *
 * {@link keep} begins the renewals if the channel's time limit needs them, and {@link release} ends them. In between:
 *
 * - {@link startRenewing} begins them late, because a wait has made the attempt longer.
 * - {@link prolong} continues them after the timeout.
 * - {@link cover} replaces them with one long lease, for a transaction that must not see its row change.
 */
export class Lease {
  /** Whether the first delivery is known to be cancelled or taken over. */
  isLost = false;
  /** Whether the attempt goes on after its timeout, without a slot, for work that can't be aborted. */
  isProlonged = false;
  /** When the lease began or was last renewed: `performance.now()` before that statement was sent. */
  private renewedAt: number;
  /** Whether {@link cover} has extended the lease for the rest of the attempt, so that renewals only check it. */
  private isCovered = false;
  /** Whether the attempt may last longer than the lease. */
  private mayBeOutlasted: boolean;
  /** The latest renewal of the lease, which may still be running. */
  private renewing: Promise<void> | undefined;
  /** The timer of the next renewal. Undefined while the lease is not being renewed. */
  private renewalTimer: NodeJS.Timeout | undefined;
  /** Aborts the attempt. Undefined before it has begun, and after it was aborted or has ended. */
  private onLost: (() => void) | undefined;
  /** The channel, with the settings of the call's lane. */
  private readonly channel: Channel;

  constructor(
    private readonly call: LeasedCall,
    private readonly services: LeaseServices,
  ) {
    this.channel = call.channel;
    this.renewedAt = call.first.askedAt;
    this.mayBeOutlasted = outlastsLease(call.channel);
  }

  /** When the lease expires, by `performance.now()`. */
  get endsAt(): number {
    return this.renewedAt + this.channel.lease;
  }

  /** The time until the lease expires, in ms. It is negative afterwards. */
  left(): number {
    return this.endsAt - performance.now();
  }

  /** The time limit of the attempt, in ms. */
  attemptTimeoutMs(): number {
    return this.mayBeOutlasted ? this.channel.sendTimeout : Math.min(this.channel.sendTimeout, this.left());
  }

  /** Asks PostgreSQL whether the delivery still has this claim's token. */
  isValid(): Promise<boolean> {
    return this.services.claimer.isValid(this.call.first);
  }

  /** Plans the next renewal, after a quarter of the time that is left, if the attempt may outlast the lease. */
  keep(onLost: () => void): void {
    this.onLost = onLost;
    if (!this.isProlonged && !this.mayBeOutlasted) return;
    const minDelayMs = this.isProlonged ? minProlongedRenewalMs : 0;
    const delayMs = Math.max(minDelayMs, Math.min(this.left(), this.channel.lease) / renewalsPerLease);
    this.renewalTimer = setTimeout(() => {
      this.renewing = this.renew(onLost);
    }, delayMs);
  }

  /** Begins to renew the lease, because a wait has made the attempt longer than its time limit. */
  startRenewing(onLost: () => void): void {
    if (!this.mayBeOutlasted) {
      this.mayBeOutlasted = true;
      this.keep(onLost);
    }
  }

  /** Keeps renewing the lease after the attempt's timeout, and frees the worker's slot. */
  prolong(onLost: () => void): void {
    this.isProlonged = true;
    this.keep(onLost);
    this.services.onProlonged?.();
  }

  /** Whether renewals of this lease will write to the delivery's row. */
  get renews(): boolean {
    return this.mayBeOutlasted && !this.isCovered;
  }

  /** Extends the lease once for the rest of the attempt, so that no renewal has to write to the delivery's row. */
  async cover(remainingMs: number): Promise<void> {
    if (!this.renews) return;
    this.isCovered = true;
    // A renewal that arrived later would shorten the lease again.
    await this.renewing;
    const askedAt = performance.now();
    const isExtended = await this.renewFor(remainingMs + this.channel.lease);
    if (isExtended) this.renewedAt = askedAt + remainingMs;
  }

  /** Aborts the attempt before the next renewal would, because its claim has turned out to be gone. */
  lose(): void {
    this.isLost = true;
    this.onLost?.();
  }

  /** Stops renewing the lease. The lease in the database stays as it is. */
  release(): void {
    clearTimeout(this.renewalTimer);
    this.renewalTimer = undefined;
    this.onLost = undefined;
  }

  /** Logs a warning that the channel or handler is still running after its timeout. */
  reportLate(): void {
    const { name, sendTimeout, declared } = this.channel;
    if (declared?.endsAtTimeout) return;
    const secondsLeft = Math.max(0, Math.floor(this.left() / 1_000) - 1);
    const source = declared ? ` in ${describeSettingSource(declared, 'sendTimeout')}` : '';
    logger.warn(
      `${declared?.title ?? `Channel "${name}"`} is still running delivery ${this.call.first.delivery.id} after its timeout of ${sendTimeout} ms. ` +
        `Its result counts if it returns within ${secondsLeft} s. Raise sendTimeout${source}, or pass its signal to what it waits for.`,
    );
  }

  /** Makes the leases of all claims last `leaseMs` from now. Resolves to whether the first claim still holds. */
  private renewFor(leaseMs: number): Promise<boolean> {
    return this.services.claimer.renew(this.call.first, leaseMs, this.call.others);
  }

  /** Renews the lease once, and plans the next renewal. Calls `onLost` instead if the attempt must end. */
  private async renew(onLost: () => void): Promise<void> {
    const askedAt = performance.now();
    const { isCovered } = this;
    const request = isCovered ? this.isValid() : this.renewFor(this.channel.lease);
    // Undefined means that PostgreSQL has not answered. The error is logged elsewhere.
    let isRenewed = await request.catch(() => undefined);
    if (isRenewed === false) this.isLost = true;
    if (isRenewed && !isCovered) {
      const hadExpired = this.left() <= 0;
      this.renewedAt = askedAt;
      if (hadExpired && this.services.onRegained) isRenewed = await this.services.onRegained();
    }
    const isReleased = this.renewalTimer === undefined;
    if (isReleased) return;
    // Without an answer, the attempt gives up before another worker can take over. A prolonged one goes on, because
    // giving up would not stop its work.
    const isInLastTenth = this.left() <= this.channel.lease / 10;
    const mayContinue = isRenewed ?? (this.isProlonged || !isInLastTenth);
    if (mayContinue) this.keep(onLost);
    else onLost();
  }
}
