import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap, type Type } from '@nestjs/common';
import { ProcessReports } from '../../channels/applications/process-reports';
import { type Channel, ChannelRegistry } from '../../channels/registry/channel-registry';
import { validateConcurrency } from '../../channels/registry/handler-concurrency';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import type { DueWork } from '../../core/delivery/due-work';
import { handlersChannel, incomingOf, isIncoming, preparedOf } from '../../core/delivery/handler-rows';
import { Preparer } from '../../upkeep/incoming/preparer';
import { RecordedLeases } from '../../recording/lease/recorded-leases';
import { LaneHolds } from '../../channels/pause/lane-holds';
import { ClaimByHand } from './claim-by-hand';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { Queue } from '../../database/queue';
import { AttemptObserver } from '../attempt/attempt-observer';
import type { AttemptTally } from '../attempt/attempt-tally';
import { inOwnContext } from '../../core/process/own-context';
import { Ticker } from '../../upkeep/schedule/ticker';
import { WakeUps } from '../../database/wake-up/wake-ups';
import type { DeliveredByHand } from '../attempt/finished-delivery';
import { Drain, type DrainLimits } from './drain';
import { LeaseSlots } from './lease-slots';
import { PollScheduler } from './poll-scheduler';
import type { Turns } from '../fairness/turns';
import { SendByHand } from './send-by-hand';
import { createWorkerParts, type WorkerParts } from './worker-parts';
import { WorkerSet } from './worker-set';

/** The delay before the check for a copied database is retried after an error. */
const copyCheckRetryDelayMs = 1_000;

/** Health of one channel's workers in this process. */
export interface WorkerPulse {
  readonly channel: string;
  /** Time since the last poll, in ms. */
  readonly sincePoll: number;
  /** Duration of the longest claim that is still running, in ms, or 0. */
  readonly claiming: number;
  /** Deliveries in flight. */
  readonly inFlight: number;
}

/** Starts, wakes and stops the workers of this process. */
@Injectable()
export class DeliveryWorkers implements OnApplicationBootstrap, BeforeApplicationShutdown {
  /** The services that all workers of this process share. */
  private readonly parts: WorkerParts;
  /** The permanent workers of this process, as opposed to those of drains. */
  private readonly workers: WorkerSet;
  /** Sends one delivery at a time, for callers without workers. */
  private readonly sendByHand: SendByHand;
  /** Makes all channels poll at the same moment, so that they share a statement. */
  private readonly polls: PollScheduler;
  /** The drains that are running. */
  private readonly drains = new Set<Drain>();
  /** The round-robin positions at which unfinished drains stopped, by channel. The next drain continues there. */
  private readonly unfinishedDrainTurns = new Map<string, Turns>();
  /** The channels whose incoming deliveries are being polled. */
  private readonly pollingIncoming = new Set<string>();
  /** Whether the application has started, so that workers may start too. */
  private started = false;
  /** Whether {@link byHand} has turned the workers off, so that tests send each delivery themselves. */
  private areWorkersOff = false;
  /** Channels whose workers have not been started yet. */
  private readonly channelsToStart = new Set<Channel>();
  /** Retries the start of the workers after the check for a copied database has failed. */
  private startTimer: NodeJS.Timeout | undefined;
  /** Whether the workers are subscribed to wake-ups. */
  private isSubscribed = false;
  /** The shutdown of the workers. Undefined until it begins. */
  private stopping: Promise<void> | undefined;

  constructor(
    private readonly queue: Queue,
    database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly observer: AttemptObserver,
    private readonly wakeUps: WakeUps,
    holds: LaneHolds,
    handlers: KnownHandlers,
    private readonly preparer: Preparer,
    private readonly ticker: Ticker,
    private readonly leases: RecordedLeases,
    private readonly reports: ProcessReports,
  ) {
    this.parts = createWorkerParts({
      queue,
      database,
      channels,
      observer,
      holds,
      handlers,
      preparer,
      wake: () => this.wake(),
      announceHandlers: () => wakeUps.changed(handlersChannel),
      prepareIncoming: (channel) => this.prepareIncoming(channel),
    });
    wakeUps.onCancel = () => this.parts.cancels.checkAll();
    this.workers = new WorkerSet(this.parts, wakeUps);
    this.polls = new PollScheduler(queue, (channel) => void this.poll(channel));
    // A process finds the mark late if it was frozen or cut off while production marked the tables.
    queue.environment.whenBarred(() => {
      if (this.workers.channels.length === 0) return;
      const problem = `${queue.environment.problem}, so it has stopped sending.`;
      const action = `${queue.environment.advice('workers')} Then restart it.`;
      database.obstacles.report('environment', { problem, action, isNote: true });
      void this.beforeApplicationShutdown();
    });
    this.parts.claimer.onEventTicks = (next) => ticker.events.expect(next);
    observer.subscribe(ticker.skipped);
    observer.onFlush(() => ticker.skipped.clear());
    const claims = new ClaimByHand(this.parts.claimer, holds, database, queue.schema);
    const isStopping = (): boolean => this.stopping !== undefined;
    this.sendByHand = new SendByHand(claims, this.parts, this.workers.runner, preparer, isStopping);
  }

  /** Plans the start of this process's workers and schedules, for when the whole application has started. */
  async onApplicationBootstrap(): Promise<void> {
    const { run } = this.queue.options;
    const channelsToRun = this.channels.all().filter(({ name, opened }) => !opened && (!run || run.includes(name)));
    for (const channel of channelsToRun) this.channelsToStart.add(channel);
    this.queue.start.afterwards(async () => {
      this.started = true;
      await this.startChannels();
      if (!this.areWorkersOff) return inOwnContext(() => this.ticker.declare());
      // In a test, only scheduled handlers need a first pass. Without them, a role that only reads can start.
      if (this.ticker.runsScheduledHandlers(this.channels.all().map(({ name }) => name))) await this.recordTicks();
    });
  }

  /**
   * Starts the workers of a channel that was opened at run time.
   *
   * @throws DeliveriesOptionsError on production's tables, after it has closed the channel again
   */
  open(channel: Channel): void {
    try {
      if (channel.workers > 0) this.reports.refuseIfBarred('workers');
    } catch (error) {
      this.channels.close(channel.name);
      throw error;
    }
    this.channelsToStart.add(channel);
    if (this.started) void this.startChannels();
  }

  /** Starts the workers of the channels in {@link channelsToStart}, after the check for a copied database. */
  private async startChannels(): Promise<void> {
    const { copyCheck } = this.parts.claimer;
    const willSend = ({ workers }: Channel): boolean =>
      workers > 0 && !this.areWorkersOff && !this.queue.environment.isBarred;
    if ([...this.channelsToStart].some(willSend) && !copyCheck.isDone) {
      try {
        await copyCheck.run();
      } catch {
        // The database connection or the check has already reported the error.
        clearTimeout(this.startTimer);
        if (!this.stopping) this.startTimer = setTimeout(() => void this.startChannels(), copyCheckRetryDelayMs);
        return;
      }
    }
    for (const channel of this.channelsToStart) {
      if (willSend(channel) && !this.stopping) inOwnContext(() => this.startWorkers(channel));
    }
    this.channelsToStart.clear();
    await this.ticker.start(this.workers.channels);
  }

  /** Creates the workers of a channel, starts its polls, and claims for the first time. */
  private startWorkers(channel: Channel): void {
    this.workers.add(channel);
    if (channel.name === handlersChannel && channel.lanes) {
      this.leases.open(new LeaseSlots(this.workers.forChannel(channel.name), this.parts, () => this.drains.size > 0));
    }
    this.polls.start(channel.name);
    this.subscribeToWakeUps();
    this.wake(channel.name);
  }

  /** Runs one poll of a channel: for due deliveries, the state of schedules, and incoming deliveries. */
  private async poll(channel: string): Promise<void> {
    void this.workers.idlest(channel)?.poll();
    if (channel === handlersChannel) {
      // A later poll tries again, and the attempts of those handlers report a lasting error.
      this.parts.waitlists.restartStalled(this.channels.get(channel)!).catch(() => undefined);
    }
    this.ticker.refreshIfStale();
    if (!this.preparer.serves(channel) || this.pollingIncoming.has(channel)) return;
    this.pollingIncoming.add(channel);
    // This shares the statement of the worker's poll. The claimer reports its errors.
    const paths = await this.parts.claimer.waiting(incomingOf(channel)).catch(() => []);
    this.pollingIncoming.delete(channel);
    if (paths.length > 0) this.prepareIncoming(channel);
  }

  /** Starts preparing the channel's incoming deliveries, if this process has workers for the channel. */
  private prepareIncoming(channel: string): void {
    if (this.preparer.serves(channel) && this.workers.forChannel(channel).length > 0) this.preparer.wake(channel);
  }

  /** Subscribes the workers to wake-ups. Later calls do nothing. */
  private subscribeToWakeUps(): void {
    if (this.isSubscribed) return;
    this.isSubscribed = true;
    this.wakeUps.start(
      (work, isFromOtherProcess) => this.wakeFor(work, isFromOtherProcess),
      () => this.wake(),
    );
  }

  /** Makes every worker of the channel, or of all channels, claim now, because deliveries may be due. */
  wake(channel?: string): void {
    inOwnContext(() => {
      for (const worker of this.workers.forChannel(channel)) worker.wake();
      for (const name of channel === undefined ? this.workers.channels : [channel]) this.prepareIncoming(name);
    });
  }

  /**
   * Wakes the worker with the most free slots. If it finds more than it has slots for, it wakes the others.
   *
   * @returns whether this process has room for all of the work
   */
  private wakeFor(work: DueWork, isFromOtherProcess = false): boolean {
    if (isIncoming(work.channel)) {
      this.prepareIncoming(preparedOf(work.channel));
      // Some may be for the handlers of other applications.
      return false;
    }
    this.ticker.refreshIfStale();
    const worker = this.workers.idlest(work.channel);
    worker?.wakeFor(work, isFromOtherProcess);
    if (work.path !== 'plain' && worker?.lanes.isOverflowing(work.path, work.handlers)) return false;
    const freeSlots = this.workers.forChannel(work.channel).reduce((sum, sibling) => sum + sibling.freeSlots, 0);
    return freeSlots >= work.count;
  }

  /**
   * Changes how many attempts of a handler this process runs at once, until it ends. Attempts that are running
   * continue.
   *
   * @param handler the `name` in `@DeliveryHandler`
   * @param concurrency from 1 to the number of attempts that the process runs at once for all handlers
   * @throws DeliveriesOptionsError for another number, and for a handler that this process doesn't run
   */
  setConcurrency(handler: string, concurrency: number): void {
    this.channels.whenComplete(() => {
      const channel = this.channels.get(handlersChannel);
      const cap = validateConcurrency(channel, this.queue.options, handler, concurrency);
      // The check has thrown unless this process runs the handler, so the channel exists.
      const caps = channel!.caps!;
      if (cap === caps.get(handler)) return;
      caps.set(handler, cap);
      this.wake(handlersChannel);
      if (this.started) this.parts.handlers.onChange?.();
    });
  }

  /** Stops the workers of a channel. Resolves when none of its deliveries is being sent any more. */
  async close(channel: Channel): Promise<void> {
    this.channelsToStart.delete(channel);
    this.polls.stop(channel.name);
    const workersOfDrains = [...this.drains].map((drain) => drain.workers);
    await Promise.all([...workersOfDrains, this.workers].map((workers) => workers.close(channel.name)));
  }

  /**
   * Claims a due delivery of the channel, sends it, and waits until its outcome is written. Use it to send without
   * workers. It takes the delivery that has been due longest, preferring those without a lane, and never one with an
   * ordering key.
   *
   * @returns undefined if none is due, or the application is stopping
   * @throws DeliveriesOptionsError on production's tables
   * @internal
   */
  async sendNext(channel: Channel): Promise<DeliveredByHand | undefined> {
    if (!this.stopping) await inOwnContext(() => this.reports.reportSendByHand(channel.name));
    return this.sendByHand.sendUnordered(channel);
  }

  /**
   * Keeps workers from starting, so that only {@link sendDue} sends deliveries.
   *
   * Call it in tests, before the application starts.
   *
   * @internal
   */
  byHand(): void {
    this.areWorkersOff = true;
    this.inTests();
  }

  /**
   * Prepares the workers for tests. It disables the check for copied databases, because a test's database is often a
   * copy of a template.
   *
   * @internal
   */
  inTests(): void {
    this.parts.claimer.copyCheck.skip();
    this.ticker.inTests = true;
    this.queue.environment.inTests = true;
    // Never record with a lease, so that a test behaves the same however long it has run.
    this.leases.warmUp = Infinity;
  }

  /**
   * Claims a due delivery, with or without an ordering key, sends it, and waits until its outcome is written. Use it in
   * tests without workers.
   *
   * @param channelClass channel to send for; default: the first channel of this process that has a due delivery
   * @returns undefined if none is due, or the application is stopping
   * @throws UnknownChannelError
   * @internal
   */
  async sendDue(channelClass?: Type): Promise<DeliveredByHand | undefined> {
    const channels = channelClass ? [this.channels.of(channelClass)] : this.channels.all();
    return this.sendByHand.sendAny(channels);
  }

  /**
   * Records the due ticks of all schedules, for callers without permanent workers.
   *
   * @returns the ms until the next tick; Infinity without one
   * @internal
   */
  recordTicks(channels: readonly Channel[] = this.channels.all(), signal?: AbortSignal): Promise<number> {
    return inOwnContext(async () => {
      const names = channels.map(({ name }) => name);
      if (!this.ticker.serves(names)) return Infinity;
      await this.parts.claimer.copyCheck.run();
      return await this.ticker.recordDue(names, signal);
    });
  }

  /**
   * Sends with temporary workers, for `DeliveryDrainer`.
   *
   * @internal
   */
  async drain(
    channels: readonly Channel[],
    limits: DrainLimits,
  ): Promise<{ tally: AttemptTally; isComplete: boolean }> {
    if (!this.areWorkersOff && !this.stopping && channels.length > 0) await this.parts.claimer.copyCheck.run();
    if (!this.stopping && !limits.signal.aborted) await this.recordTicks(channels, limits.signal);
    const drain = new Drain(channels, this.parts, this.preparer, this.unfinishedDrainTurns);
    if (this.stopping) return { tally: drain.tally, isComplete: false };
    this.drains.add(drain);
    const isComplete = await drain.run(limits).finally(() => this.drains.delete(drain));
    if (!this.stopping) await this.observer.flush();
    return { tally: drain.tally, isComplete };
  }

  /**
   * Writes the outcomes that are waiting for a larger batch now.
   *
   * @internal
   */
  writeOutcomes(): Promise<void> {
    return this.parts.settler.flush();
  }

  /** Number of deliveries that this process is sending. */
  get inFlight(): number {
    return this.workers.inFlight();
  }

  /**
   * Whether a poll after `since` has found each of these channels not paused.
   *
   * @param since a time by `performance.now()`
   * @internal
   */
  sawNoPause(channels: readonly string[], since: number): boolean {
    return channels.every((channel) => (this.parts.claimer.unpausedAt.get(channel) ?? -Infinity) > since);
  }

  /**
   * Health of each channel that this process polls; empty once it is stopping.
   *
   * @internal
   */
  pulses(): WorkerPulse[] {
    if (this.stopping) return [];
    return this.polls.lastPolls().map(({ channel, polledAt }) => ({
      channel,
      sincePoll: performance.now() - polledAt,
      claiming: Math.max(...this.workers.forChannel(channel).map((worker) => worker.claimDurationMs)),
      inFlight: this.workers.inFlight(channel),
    }));
  }

  /**
   * Stops the workers, and waits for the sends in flight. `DeliveriesLifecycleModule` calls this before the
   * application's own shutdown hooks.
   */
  beforeApplicationShutdown(): Promise<void> {
    this.stopping ??= this.stop();
    return this.stopping;
  }

  /** Shuts down everything that sends, and then writes the remaining logs and notifications. */
  private async stop(): Promise<void> {
    clearTimeout(this.startTimer);
    this.polls.close();
    const { shutdownGrace } = this.queue.options;
    const stopped = [
      this.ticker.stop(),
      this.preparer.stop(),
      this.workers.stop(shutdownGrace),
      this.leases.stop(),
      ...[...this.drains].map((drain) => drain.interrupt(shutdownGrace)),
    ];
    this.parts.gate.close();
    await Promise.all(stopped);
    this.parts.settler.close();
    await this.observer.close();
    await this.wakeUps.stop();
  }
}
