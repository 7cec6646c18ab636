import type { Channel } from '../../channels/registry/channel-registry';
import type { Claim } from '../../core/delivery/row';
import type { HandlerSlots } from '../../recording/lease/handler-slots';
import type { ChannelWorker } from './channel-worker';
import type { LaneScheduler } from './lane-scheduler';
import type { WorkerParts } from './worker-parts';

/** Gives the workers of handlers the deliveries that were recorded with their lease. */
export class LeaseSlots implements HandlerSlots {
  readonly leaseMs: number;
  private readonly channel: Channel;
  private readonly lanes: LaneScheduler;

  /** @param workers the workers of the handlers' channel, at least one */
  constructor(
    private readonly workers: readonly ChannelWorker[],
    private readonly parts: WorkerParts,
    private readonly isDraining: () => boolean,
  ) {
    // All workers share the channel and its scheduler.
    const { channel, lanes } = this.idlest();
    this.channel = channel;
    this.leaseMs = channel.lease;
    this.lanes = lanes;
  }

  isBehind(): boolean {
    const hasBacklog = this.lanes.hasWaiting || this.workers.some((worker) => worker.wantsScan);
    return hasBacklog || this.parts.settler.isFull || this.isDraining();
  }

  roomFor(handler: string): number {
    if (this.channel.lanes?.get(handler)?.declared.isOff) return 0;
    return this.idlest().freeSlots > 0 ? this.lanes.capacityWithoutScan(handler) : 0;
  }

  claimDurationMs(): number {
    return this.workers.reduce((longest, worker) => Math.max(longest, worker.claimDurationMs), 0);
  }

  betweenClaims(work: () => void): void {
    this.lanes.betweenClaims(work);
  }

  start(claim: Claim): void {
    this.lanes.countStartWithoutScan(claim);
    this.idlest().start(claim);
  }

  onFree(listener: () => void): void {
    this.lanes.onFree = listener;
  }

  giveBack(claims: readonly Claim[]): Promise<void> {
    return this.parts.claimer.giveBack(claims, ({ wasDueAt }) => wasDueAt);
  }

  /** The worker with the most free slots. */
  private idlest(): ChannelWorker {
    return this.workers.reduce((best, worker) => (worker.freeSlots > best.freeSlots ? worker : best));
  }
}
