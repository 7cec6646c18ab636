import { type Channel, ChannelRegistry } from '../channels/registry/channel-registry';
import type { ChannelHandler } from '../channels/registry/channel.decorator';
import type { CallerTransaction, Transaction } from '../database/transaction/caller-transaction';
import type { DeliveryDraft } from '../core/delivery/delivery';
import { CommitWatch } from '../database/wake-up/commit-watch';
import type { RecordedDelivery } from '../recording/record/plan';
import { DeliveryRecorder } from '../recording/record/delivery-recorder';
import type { DeliveredByHand } from '../workers/attempt/finished-delivery';
import { DeliveryWorkers } from '../workers/worker/delivery-workers';

/** The handler of a channel opened at run time. It has no `deliveries` method, so recorded events don't reach it. */
export type RuntimeHandler<Payload = unknown, Recipient = unknown> = Pick<
  ChannelHandler<Payload, Recipient>,
  'send' | 'onFailed' | 'receiverNames' | 'forOperators'
>;

/** Adapts the handler of a run-time channel to `ChannelHandler`. It creates no deliveries for recorded events. */
export class RuntimeHandlerAdapter implements ChannelHandler {
  readonly onFailed: ChannelHandler['onFailed'];
  readonly receiverNames: ChannelHandler['receiverNames'];
  readonly forOperators: ChannelHandler['forOperators'];

  constructor(private readonly handler: RuntimeHandler) {
    this.onFailed = handler.onFailed?.bind(handler);
    this.receiverNames = handler.receiverNames?.bind(handler);
    this.forOperators = handler.forOperators;
  }

  deliveries(): [] {
    return [];
  }

  send(...args: Parameters<ChannelHandler['send']>): ReturnType<ChannelHandler['send']> {
    return this.handler.send(...args);
  }
}

/** A channel opened at run time in this process. */
export class RuntimeChannel {
  /** The result of the first {@link close}, which later calls share. */
  private closing: Promise<void> | undefined;

  constructor(
    private readonly channel: Channel,
    private readonly registry: ChannelRegistry,
    private readonly recorder: DeliveryRecorder,
    private readonly commits: CommitWatch,
    private readonly workers: DeliveryWorkers,
  ) {}

  get name(): string {
    return this.channel.name;
  }

  /**
   * Records a delivery in the caller's transaction immediately. Inside `recorder.transaction`, deliveries of other
   * channels with an ordering or dedupe key are inserted just before the commit.
   *
   * @throws the same errors as `DeliveryRecorder.enqueue`
   */
  enqueue(tx: Transaction, draft: DeliveryDraft): Promise<RecordedDelivery> {
    return this.recorder.enqueueAtOnce(tx, this.channel.name, draft);
  }

  /**
   * Wakes the channel's workers after the transaction has committed. For libraries that insert deliveries with their
   * own SQL; the deliveries must have a lane.
   */
  wakeAfterCommit(tx: CallerTransaction): void {
    this.commits.note(tx, [{ channel: this.channel.name, path: 'lane', count: 1 }]);
  }

  /**
   * Sends the delivery that has been due for longest, without workers. Resolves when its outcome has been written or
   * dropped.
   *
   * @returns `undefined` if no delivery is due
   */
  sendNext(): Promise<DeliveredByHand | undefined> {
    return this.workers.sendNext(this.channel);
  }

  /** Removes the channel from this process. Resolves when this process no longer sends any of its deliveries. */
  close(): Promise<void> {
    this.registry.close(this.channel.name);
    this.closing ??= this.workers.close(this.channel);
    return this.closing;
  }
}
