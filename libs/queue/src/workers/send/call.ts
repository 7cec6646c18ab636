import type { Channel } from '../../channels/registry/channel-registry';
import type { Outcome, Receipt } from '../../core/delivery/outcome';
import type { Claim, SendOutcome, SlotWaits } from '../../core/delivery/row';
import { Lease, type LeaseServices } from './call-lease';
import type { Thrown } from '../../core/thrown/describe-thrown';

/** The callbacks through which a call tells its worker what happens in the slot that it occupies. */
export interface Slot {
  /** Undefined for the later deliveries of an ordering key, which inherit the slot and count for no limit. */
  readonly waits: SlotWaits | undefined;
  /** Called when the slot takes a further delivery: the next one of its ordering key, or one for its batch. */
  took(further: Claim): void;
  /** Called just before the channel's `send`. */
  started(): void;
  /**
   * Called after the channel's `send`.
   *
   * @param durationMs undefined if it doesn't show how fast the lane is
   * @param others the further deliveries of a batch
   */
  sent(durationMs: number | undefined, others: readonly Claim[], outcome: SendOutcome): void;
  /** Called when a claim is returned with its due time, and its lane is held for a moment. */
  keptPlace(claim: Claim): void;
  /** Called when a claim is returned with its due time, and may be claimed again at once. */
  returned(claim: Claim): void;
  /** Makes the worker claim nothing for the slot's lane for this long. */
  restLane(durationMs: number): void;
}

const noClaims: readonly Claim[] = [];

/**
 * One call of a channel's `send`, from the claim to the stored outcome. It has one delivery, or many if the handler has
 * a `batchSize`. Claims are read-only, so its changing state is here. How the call has ended is not: that is the
 * `CallResult` which `AttemptRunner` passes from step to step.
 */
export class Call {
  readonly lease: Lease;
  /** The output of a transactional handler as JSON, which is written with its success. */
  output: string | undefined;
  /** The receipt for the reactions to the call's success, if its channel has noted one. */
  receipt: Receipt | undefined;
  /** Whether the channel has noted that a further recipient will never get the delivery. */
  hasLostCopy = false;
  /**
   * Waits for a new place in the handler's `StartLimit`, or resolves to the outcome that postpones the call. Undefined
   * unless the call has entered such a limit.
   */
  reenterLimit: ((maxWaitMs: number) => Promise<Outcome | undefined>) | undefined;
  #others = noClaims;
  #thrown: Thrown | undefined;
  /** When the channel's `send` was called, by `performance.now()`. */
  #startedAt = NaN;

  constructor(
    /** The channel, with the settings of the first claim's lane. */
    readonly channel: Channel,
    /** The claim that the channel's `send` gets. Only this one takes a slot and counts for the limits. */
    readonly first: Claim,
    /** Undefined if a caller, such as the testing kit, makes the call instead of a worker. */
    readonly slot: Slot | undefined,
    leaseServices: LeaseServices,
  ) {
    this.lease = new Lease(this, leaseServices);
  }

  /** The further claims of a batch. They share a token, which is not that of the first claim. */
  get others(): readonly Claim[] {
    return this.#others;
  }

  /** The first claim, followed by the others. */
  get claims(): Claim[] {
    return [this.first, ...this.#others];
  }

  /** Whether the call has more than one delivery. */
  get isShared(): boolean {
    return this.#others.length > 0;
  }

  /** Whether the call has several deliveries, and this is not their first attempt. */
  get isSharedRetry(): boolean {
    return this.isShared && this.first.attempt > 1;
  }

  /** The first error that the application's code has thrown, for the rows of the attempts. */
  get thrown(): Thrown | undefined {
    return this.#thrown;
  }

  /** The time since the channel's `send` was called, in ms. */
  get runningMs(): number {
    return performance.now() - this.#startedAt;
  }

  /** Makes the call a batch with these further claims. */
  shareWith(others: readonly Claim[]): void {
    this.#others = others;
    for (const other of others) this.slot?.took(other);
  }

  /** Notes that the channel's `send` is called now. */
  start(): void {
    this.#startedAt = performance.now();
    this.slot?.started();
  }

  /** Keeps an error, unless an earlier one is kept. */
  noteThrown(thrown: Thrown): void {
    this.#thrown ??= thrown;
  }
}
