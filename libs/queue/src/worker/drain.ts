import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel } from '../channel/channel-registry';
import type { Preparer } from '../incoming/preparer';
import { type AttemptObserver, AttemptTally } from '../attempt/attempt-observer';
import type { HandlerSeats } from '../limits/handler-seats';
import { Turns } from '../fairness/turns';
import { type WorkerParts, WorkerSet } from './worker-set';

/** How often a drain checks whether its workers are idle, in ms. This sends no statement. */
const tick = 10;
/** How often a busy drain looks for deliveries that have become due, in ms. */
const pollEvery = 500;

/** When a drain ends. */
export interface DrainLimits {
  /** No delivery is claimed after it. Sends in flight continue. */
  readonly signal: AbortSignal;
  /** Whether other work goes on that may make deliveries due. */
  readonly expectsMore: () => boolean;
}

/**
 * Workers that live until nothing is due, or until their time is up. They claim like all others, so shares, paces and
 * order hold.
 */
export class Drain {
  /** The attempts of this drain. */
  readonly tally = new AttemptTally();
  readonly workers: WorkerSet;
  private readonly seats: HandlerSeats;
  /** Whether deliveries may have become due since all workers were last woken. */
  private hasChanged = true;
  private hasIncoming = false;
  private isInterrupted = false;
  private readonly turns = new Map<string, Turns>();

  /** @param unfinished by channel: where earlier drains of this process stopped before they had caught up */
  constructor(
    channels: readonly Channel[],
    private readonly parts: WorkerParts,
    private readonly preparer: Preparer,
    private readonly unfinished: Map<string, Turns>,
  ) {
    const ended: AttemptObserver['ended'] = (delivery, attempt, outcome, ...more) => {
      this.tally.add(delivery.channel, outcome);
      this.hasChanged = true;
      parts.observer.ended(delivery, attempt, outcome, ...more);
    };
    // A hold can begin and end between two ticks, and a filtered delivery can make another one due.
    const mayFallDue = (): void => void (this.hasChanged = true);
    this.seats = parts.seats.forDrain();
    this.workers = new WorkerSet({ ...parts, seats: this.seats, observer: { ended, mayFallDue } });
    for (const channel of channels) {
      // Taken, not shared: what one drain has seen says nothing to another that runs at the same time.
      const turns = unfinished.get(channel.name) ?? new Turns();
      unfinished.delete(channel.name);
      this.turns.set(channel.name, turns);
      this.workers.add({ ...channel, workers: Math.max(1, channel.workers) }, turns);
    }
  }

  /**
   * Resolves when all outcomes are written or given up.
   *
   * @returns whether nothing was due any more
   */
  async run(limits: DrainLimits): Promise<boolean> {
    const isComplete = await this.sendUntilIdle(limits);
    await this.workers.stopClaiming();
    await this.workers.finish(limits.signal);
    await this.workers.runner.settled();
    await this.parts.holds.written();
    if (!isComplete) for (const [channel, turns] of this.turns) this.unfinished.set(channel, turns);
    return isComplete;
  }

  /**
   * Ends the drain because the process shuts down.
   *
   * @param grace for sends in flight, in ms
   */
  interrupt(grace: number): Promise<void> {
    this.isInterrupted = true;
    return this.workers.stop(grace);
  }

  /** Prepares a batch of incoming deliveries for each handler. */
  private async prepare(): Promise<void> {
    const { count, hasMore, isBusy } = await this.preparer.round(this.workers.channels);
    this.hasChanged ||= count > 0 || hasMore || isBusy;
    this.hasIncoming = hasMore;
  }

  private async sendUntilIdle({ signal, expectsMore }: DrainLimits): Promise<boolean> {
    const { workers } = this;
    let polledAt = performance.now();
    while (!signal.aborted && !this.isInterrupted) {
      // A lane that is held for a moment, such as one with a rate limit, has more to send. So has a handler that waits
      // for a seat, or for transactions that the permanent workers or another drain have.
      const crowded = workers.of().filter((worker) => worker.isIdle && worker.lanes.hasBacklog);
      const holdEndsSoon = workers.channels.some((name) => this.parts.holds.endsSoon(name));
      const waits = expectsMore() || this.seats.isWaiting || holdEndsSoon || crowded.length > 0;
      this.hasChanged ||= waits;
      if (!waits && workers.of().every((worker) => worker.isIdle)) {
        await workers.runner.settled();
        await this.parts.holds.written();
        await this.prepare();
        if (signal.aborted) break;
        if (!this.hasChanged) return true;
        this.hasChanged = false;
        for (const name of workers.channels) workers.idlest(name)?.wake();
      } else if (this.hasIncoming || performance.now() - polledAt >= pollEvery) {
        await this.prepare();
        polledAt = performance.now();
        for (const name of workers.channels) void workers.idlest(name)?.poll();
        // Only a scan shows that others have taken the deliveries.
        for (const worker of crowded) worker.wake();
      }
      // The gate wakes only the permanent workers when it opens.
      for (const worker of workers.of()) worker.wake([]);
      await sleep(tick, undefined, { signal }).catch(() => undefined);
    }
    return false;
  }
}
