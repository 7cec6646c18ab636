import { DeliveriesLogger } from '../../../../options/src';
import { withTimeout } from '../../../../utils/src';
import type { Channel } from '../../channels/registry/channel-registry';
import type { ClaimPath } from '../../core/delivery/row';
import { abortGraceMs } from '../send/attempt-in-flight';
import { Shutdown } from '../send/shutdown';
import type { WakeUps } from '../../database/wake-up/wake-ups';
import { AttemptRunner } from '../attempt/attempt-runner';
import { ChannelWorker } from './channel-worker';
import { ClaimBackoff } from './claim-backoff';
import { LaneScheduler } from './lane-scheduler';
import { handlersChannel } from '../../core/delivery/handler-rows';
import type { WorkerParts } from './worker-parts';
import { Turns } from '../fairness/turns';

/** How long a shutdown waits until outcomes and returned claims are written, if PostgreSQL is slow or down. */
const shutdownWriteTimeoutMs = 5_000;
/** How often {@link WorkerSet.finish} checks whether only prolonged attempts are left. */
const finishCheckIntervalMs = 100;
/** How long a shutdown waits for the sends that it has aborted: a little longer than they wait for their channels. */
const abortTimeoutMs = abortGraceMs + 100;

/**
 * Gives the slots of all workers of a channel to a single worker. The claims of handlers take turns anyway, so one
 * worker fills all slots with fewer claims.
 */
const mergeIntoOneWorker = (channel: Channel): Channel => ({
  ...channel,
  workers: Math.min(1, channel.workers),
  concurrency: channel.workers * channel.concurrency,
});

/**
 * The workers of some channels. `DeliveryWorkers` runs one set until the shutdown, and each drain runs another until
 * nothing is due.
 */
export class WorkerSet {
  readonly runner: AttemptRunner;
  /** Aborts the sends in flight when the shutdown grace period ends. */
  private readonly shutdown = new Shutdown();
  private readonly byChannel = new Map<string, readonly ChannelWorker[]>();

  /** @param wakeUps notifies other processes of deliveries that this set has no capacity for */
  constructor(
    private readonly parts: WorkerParts,
    private readonly wakeUps?: Pick<WakeUps, 'overflow'>,
  ) {
    const onKeyFree = (channel: string): void => this.idlest(channel)?.wakeForFreedKey();
    // A scan of lanes also finds the deliveries with an ordering key that have become due.
    const onTurn = (): void => this.idlest(handlersChannel)?.wake(['lane']);
    this.runner = new AttemptRunner(parts, this.shutdown, onKeyFree, onTurn);
  }

  /** Creates the workers of a channel. They claim nothing until they are woken. */
  add(channel: Channel, turns = new Turns()): void {
    const { claimer, settler, gate } = this.parts;
    const lanes = new LaneScheduler(channel, this.parts, turns);
    lanes.onOverflow = (path) => this.wakeUps?.overflow(channel.name, [path]);
    lanes.onReturned = (path) => {
      this.idlest(channel.name)?.wake([path]);
      this.wakeUps?.overflow(channel.name, [path]);
    };
    lanes.onCapacity = (paths) => this.idlest(channel.name)?.scan(paths);
    const claimBackoff = new ClaimBackoff((paths) => this.idlest(channel.name)?.scan(paths));
    const onFull = (paths: readonly ClaimPath[]): void => {
      const workersWithSlots = this.forChannel(channel.name).filter((worker) => worker.freeSlots > 0);
      for (const worker of workersWithSlots) worker.scan(paths);
      if (workersWithSlots.length === 0) this.wakeUps?.overflow(channel.name, paths);
    };
    const isSuspended = (): boolean => settler.unstored.suspendsWorkers;
    const waitForSettler = (): Promise<void> => settler.waitForCapacity();
    const settings = channel.lanes ? mergeIntoOneWorker(channel) : channel;
    const createWorker = (): ChannelWorker =>
      new ChannelWorker(settings, claimer, this.runner, lanes, claimBackoff, gate, waitForSettler, onFull, isSuspended);
    this.byChannel.set(channel.name, Array.from({ length: settings.workers }, createWorker));
  }

  /** The names of the channels that have workers in this set. */
  get channels(): string[] {
    return [...this.byChannel.keys()];
  }

  /** The workers of a channel, or of all channels. */
  forChannel(channel?: string): readonly ChannelWorker[] {
    return channel === undefined ? [...this.byChannel.values()].flat() : (this.byChannel.get(channel) ?? []);
  }

  /**
   * The channel's worker with the most free slots. Waking it is enough, because it wakes the others if it finds more
   * than it has slots for.
   */
  idlest(channel: string): ChannelWorker | undefined {
    return this.forChannel(channel).toSorted((a, b) => b.freeSlots - a.freeSlots)[0];
  }

  /**
   * How many deliveries of a channel, or of all channels, are being sent. That includes prolonged attempts, which have
   * no slot. A batch counts once.
   */
  inFlight(channel?: string): number {
    return this.forChannel(channel).reduce((sum, worker) => sum + worker.inFlight, this.runner.countProlonged(channel));
  }

  /** Stops and removes the workers of a channel. Resolves when none of its deliveries is being sent any more. */
  async close(channel: string): Promise<void> {
    const workers = this.forChannel(channel);
    await Promise.all(workers.map((worker) => worker.stop()));
    await Promise.all(workers.map((worker) => worker.whenSlotsEmpty()));
    if (this.byChannel.get(channel) === workers) this.byChannel.delete(channel);
  }

  /** Makes all workers stop claiming, and returns the claims that have not started. Sends in flight continue. */
  async stopClaiming(): Promise<void> {
    this.runner.stopChaining();
    await Promise.all(this.forChannel().map((worker) => worker.stop()));
  }

  /**
   * Resolves when no send is in flight. Prolonged attempts can last minutes, so it aborts them once `signal` has
   * aborted and all other sends have ended.
   */
  async finish(signal: AbortSignal): Promise<void> {
    const sendsEnded = this.runner.whenSendsEnded().then(() => true);
    while (!(await withTimeout(finishCheckIntervalMs, sendsEnded))) {
      if (signal.aborted && this.inFlight() === this.runner.countProlonged()) this.shutdown.abort();
    }
  }

  /**
   * Stops claiming, waits for running sends, aborts those that take longer than `graceMs`, and waits until their
   * outcomes are written.
   */
  async stop(graceMs: number): Promise<void> {
    // This runs at the same time as the sends, so that a claim that hangs doesn't use up their grace period.
    const claimsEnded = this.stopClaiming();
    await withTimeout(graceMs, this.runner.whenSendsEnded());
    const count = this.inFlight() + this.runner.countBatched();
    if (count > 0) {
      new DeliveriesLogger().warn(
        `${count} ${count === 1 ? 'delivery is' : 'deliveries are'} still being sent at the end of the grace period, and will be aborted.`,
      );
      this.shutdown.abort();
      await withTimeout(abortTimeoutMs, this.runner.whenSendsEnded());
    }
    await withTimeout(shutdownWriteTimeoutMs, Promise.all([claimsEnded, this.runner.whenOutcomesWritten()]));
  }
}
