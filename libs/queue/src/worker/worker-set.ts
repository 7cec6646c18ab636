import { withTimeout } from '../../../utils/src';
import type { Channel } from '../channel/channel-registry';
import type { ClaimPath } from '../delivery/row';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { abortGrace, Shutdown } from '../send/send';
import type { WakeUps } from '../wake-up/wake-ups';
import { AttemptRunner, type RunnerParts } from '../attempt/attempt-runner';
import { ChannelWorker } from './channel-worker';
import { ClaimBackoff } from './claim-backoff';
import { LaneScheduler } from './lane-scheduler';
import type { SoloGate } from '../limits/solo-gate';
import { Turns } from '../fairness/turns';

/** How long a shutdown waits until outcomes and returned claims are written if PostgreSQL is slow or down, in ms. */
const writePatience = 5_000;

/** What all workers of a process share. */
export interface WorkerParts extends RunnerParts {
  readonly gate: SoloGate;
}

/** The claims of handlers take turns anyway, so one worker fills all slots with fewer of them. */
const inOneWorker = (channel: Channel): Channel => ({
  ...channel,
  workers: Math.min(1, channel.workers),
  concurrency: channel.workers * channel.concurrency,
});

/**
 * The workers of some channels. The service runs one set until the shutdown, and each drain its own until nothing is
 * due.
 */
export class WorkerSet {
  readonly runner: AttemptRunner;
  private readonly shutdown = new Shutdown();
  private readonly byChannel = new Map<string, readonly ChannelWorker[]>();

  /** @param others tells other processes of deliveries that the set has no room for */
  constructor(
    private readonly parts: WorkerParts,
    private readonly others?: Pick<WakeUps, 'overflow'>,
  ) {
    this.runner = new AttemptRunner(parts, this.shutdown, (channel) => this.idlest(channel)?.wake(['ordered']));
  }

  add(channel: Channel, turns = new Turns()): void {
    const { claimer, settler, holds, seats, gate } = this.parts;
    const lanes = new LaneScheduler(channel, claimer, holds, seats, turns);
    lanes.onOverflow = (path) => this.others?.overflow(channel.name, [path]);
    lanes.onRoom = (paths) => this.idlest(channel.name)?.scan(paths);
    const contest = new ClaimBackoff((paths) => this.idlest(channel.name)?.scan(paths));
    const onFull = (paths: readonly ClaimPath[]): void => {
      const free = this.of(channel.name).filter((worker) => worker.freeSlots > 0);
      for (const worker of free) worker.scan(paths);
      if (free.length === 0) this.others?.overflow(channel.name, paths);
    };
    const cannotStore = (): boolean => settler.unstored.holdsWorkers;
    const run = channel.lanes ? inOneWorker(channel) : channel;
    const create = (): ChannelWorker =>
      new ChannelWorker(run, claimer, this.runner, lanes, contest, gate, () => settler.room(), onFull, cannotStore);
    this.byChannel.set(channel.name, Array.from({ length: run.workers }, create));
  }

  get channels(): string[] {
    return [...this.byChannel.keys()];
  }

  /** The workers of a channel, or of all. */
  of(channel?: string): readonly ChannelWorker[] {
    return channel === undefined ? [...this.byChannel.values()].flat() : (this.byChannel.get(channel) ?? []);
  }

  /** It wakes the others if it finds more than it has slots for. */
  idlest(channel: string): ChannelWorker | undefined {
    return this.of(channel).toSorted((a, b) => b.freeSlots - a.freeSlots)[0];
  }

  inFlight(channel?: string): number {
    return this.of(channel).reduce((sum, worker) => sum + worker.inFlight, this.runner.prolonged(channel));
  }

  /** Resolves when no delivery of the channel is being sent any more. */
  async close(channel: string): Promise<void> {
    const workers = this.of(channel);
    await Promise.all(workers.map((worker) => worker.stop()));
    await Promise.all(workers.map((worker) => worker.idle()));
    if (this.byChannel.get(channel) === workers) this.byChannel.delete(channel);
  }

  async stopClaiming(): Promise<void> {
    this.runner.stopChaining();
    await Promise.all(this.of().map((worker) => worker.stop()));
  }

  /**
   * Resolves when no send is in flight. Prolonged attempts can last minutes, so it gives them up after `limit` has
   * aborted.
   */
  async finish(limit: AbortSignal): Promise<void> {
    const returned = this.runner.returned().then(() => true);
    while (!(await withTimeout(100, returned))) {
      if (limit.aborted && this.inFlight() === this.runner.prolonged()) this.shutdown.abort();
    }
  }

  /**
   * Stops claiming, waits for running sends, aborts those that take longer than `grace` ms, and waits until their
   * outcomes are written.
   */
  async stop(grace: number): Promise<void> {
    // Runs at the same time as the sends, so that a claim that hangs doesn't use up their grace period.
    const claimsEnded = this.stopClaiming();
    await withTimeout(grace, this.runner.returned());
    if (this.inFlight() > 0) {
      new DeliveriesLogger().warn(
        `${this.inFlight()} ${this.inFlight() === 1 ? 'delivery is' : 'deliveries are'} still being sent at the end of the grace period, and will be aborted.`,
      );
      this.shutdown.abort();
      await withTimeout(abortGrace + 100, this.runner.returned());
    }
    await withTimeout(writePatience, Promise.all([claimsEnded, this.runner.settled()]));
  }
}
