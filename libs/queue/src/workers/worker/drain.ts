import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel } from '../../channels/registry/channel-registry';
import type { Preparer } from '../../upkeep/incoming/preparer';
import type { AttemptReport } from '../attempt/attempt-observer';
import { AttemptTally } from '../attempt/attempt-tally';
import type { HandlerSeats } from '../limits/handler-seats';
import { Turns } from '../fairness/turns';
import { RateHolds } from './rate-holds';
import type { WorkerParts } from './worker-parts';
import { WorkerSet } from './worker-set';

/** How often a drain checks whether its workers are idle. The check sends no statement. */
const idleCheckIntervalMs = 10;
/** How often a busy drain looks for deliveries that have become due. */
const pollIntervalMs = 500;

/** When a drain ends. */
export interface DrainLimits {
  /** The drain claims no delivery after this signal aborts. Sends in flight continue. */
  readonly signal: AbortSignal;
  /** Whether other work goes on that may make deliveries due. */
  readonly expectsMore: () => boolean;
}

/**
 * A set of temporary workers that live until nothing is due, or until their time is up. They claim like permanent
 * workers, so fair shares, rate limits and order apply.
 */
export class Drain {
  /** Counts the attempts of this drain by channel and outcome. */
  readonly tally = new AttemptTally();
  readonly workers: WorkerSet;
  private readonly seats: HandlerSeats;
  private readonly rateHolds: RateHolds;
  /** Whether deliveries may have become due since all workers were last woken. */
  private mayHaveDueWork = true;
  /** Whether more incoming deliveries wait to be prepared. */
  private hasIncoming = false;
  /** Whether the shutdown of the process has ended this drain. */
  private isInterrupted = false;
  /** The round-robin positions of this drain's scans, by channel. */
  private readonly turns = new Map<string, Turns>();

  /**
   * @param unfinishedTurns the round-robin positions, by channel, at which earlier drains of this process stopped
   *   before they had caught up
   */
  constructor(
    channels: readonly Channel[],
    private readonly parts: WorkerParts,
    private readonly preparer: Preparer,
    private readonly unfinishedTurns: Map<string, Turns>,
  ) {
    const ended = (report: AttemptReport): void => {
      this.tally.add(report.delivery.channel, report.outcome);
      this.mayHaveDueWork = true;
      parts.observer.ended(report);
    };
    // A hold can begin and end between two idle checks, and a filtered delivery can make another one due.
    const mayFallDue = (): void => {
      this.mayHaveDueWork = true;
    };
    this.seats = parts.seats.forDrain();
    this.rateHolds = new RateHolds(parts.holds);
    this.workers = new WorkerSet({ ...parts, seats: this.seats, observer: { ended, mayFallDue } });
    for (const channel of channels) {
      // The drain removes the positions from the map, because they say nothing to another drain that runs at the same
      // time.
      const turns = unfinishedTurns.get(channel.name) ?? new Turns();
      unfinishedTurns.delete(channel.name);
      this.turns.set(channel.name, turns);
      this.workers.add({ ...channel, workers: Math.max(1, channel.workers) }, turns);
      for (const worker of this.workers.forChannel(channel.name)) {
        worker.isInDrain = true;
        worker.lanes.onSkipped = (lane) => this.rateHolds.addSkipped(channel, lane);
      }
    }
  }

  /**
   * Sends until nothing is due or the signal aborts. Resolves when all outcomes are written or given up.
   *
   * @returns whether nothing was due any more
   */
  async run(limits: DrainLimits): Promise<boolean> {
    const isComplete = await this.sendUntilIdle(limits);
    await this.workers.stopClaiming();
    await this.workers.finish(limits.signal);
    await this.workers.runner.whenOutcomesWritten();
    await this.parts.holds.waitForWrites();
    if (!isComplete) for (const [channel, turns] of this.turns) this.unfinishedTurns.set(channel, turns);
    return isComplete;
  }

  /**
   * Ends the drain because the process shuts down.
   *
   * @param graceMs how long sends in flight may continue
   */
  interrupt(graceMs: number): Promise<void> {
    this.isInterrupted = true;
    return this.workers.stop(graceMs);
  }

  /** Prepares a batch of incoming deliveries for each handler. */
  private async prepareIncoming(): Promise<void> {
    const { count, hasMore, isBusy } = await this.preparer.round(this.workers.channels);
    this.mayHaveDueWork ||= count > 0 || hasMore || isBusy;
    this.hasIncoming = hasMore;
  }

  /** Keeps the workers claiming. Returns true once nothing is due, and false if the drain was ended earlier. */
  private async sendUntilIdle({ signal, expectsMore }: DrainLimits): Promise<boolean> {
    let polledAt = performance.now();
    while (!signal.aborted && !this.isInterrupted) {
      const workers = this.workers.forChannel();
      const backloggedWorkers = workers.filter((worker) => worker.isIdle && worker.lanes.hasBacklog);
      const mustWait = expectsMore() || this.waitsForLimit || backloggedWorkers.length > 0;
      this.mayHaveDueWork ||= mustWait;
      if (!mustWait && workers.every((worker) => worker.isIdle)) {
        await this.lookForDueWork();
        if (signal.aborted) break;
        if (!this.mayHaveDueWork) return true;
        this.scanEverything();
      } else if (this.hasIncoming || performance.now() - polledAt >= pollIntervalMs) {
        await this.prepareIncoming();
        polledAt = performance.now();
        for (const name of this.workers.channels) void this.workers.idlest(name)?.poll();
        // Only a scan shows that other workers have taken the deliveries.
        for (const worker of backloggedWorkers) worker.wake();
      }
      this.resumeClaims();
      await sleep(idleCheckIntervalMs, undefined, { signal }).catch(() => undefined);
    }
    return false;
  }

  /** Whether deliveries wait only for a moment: for a seat, a permit under a rate limit, or the end of a short hold. */
  private get waitsForLimit(): boolean {
    const { workers, seats, rateHolds } = this;
    const hasShortHold = workers.channels.some((name) => this.parts.holds.hasShortHold(name));
    return seats.isWaiting || rateHolds.isWaiting || workers.runner.isTurnComing || hasShortHold;
  }

  /** Finishes all that can still make a delivery due while the workers are idle, and updates {@link mayHaveDueWork}. */
  private async lookForDueWork(): Promise<void> {
    await this.workers.runner.whenOutcomesWritten();
    await this.parts.holds.waitForWrites();
    await this.prepareIncoming();
    if (!this.mayHaveDueWork && (await this.rateHolds.maySendSoon())) this.mayHaveDueWork = true;
  }

  /**
   * Lets the workers make the claims that they have planned, without asking for another scan. The solo gate wakes only
   * the permanent workers when it opens.
   */
  private resumeClaims(): void {
    for (const worker of this.workers.forChannel()) worker.wake([]);
  }

  /** Makes a worker of each channel scan all paths. The drain ends if these scans lead to nothing. */
  private scanEverything(): void {
    this.mayHaveDueWork = false;
    this.rateHolds.clearSkipped();
    for (const name of this.workers.channels) this.workers.idlest(name)?.wake();
  }
}
