// A retry waits a random time up to a bound. When its cause seems to have gone, a catch-up cuts that time as short as
// it could have been drawn. It only changes `due_at`, so it is no further way to start a delivery, and order, rates,
// holds and pauses need no rule here.
//
// 1. `decide-settlement` decides whether a retry may move, and the settle statement stores that in `backoff_due_at` and
//    `backoff_min_ms`.
// 2. `catch-ups` begins an `outage-catch-up` when `receiver-reports` stores the end of an outage. It begins a
//    `success-catch-up` for the tenant and last error of a late success: one after three failures.
// 3. Each step of a `pass` reads what has become of the retries that it has released, asks `portions` how many may
//    follow, and releases them with `movable-retries`. All catch-ups of a process take their steps together, and share
//    the statements.
import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { BoundedSet, dayMs, minuteMs, secondMs, withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { handlerTenantOf } from '../../core/delivery/handler-rows';
import { Loop } from '../../core/process/loop';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { OwnDatabase } from '../../database/connections/own-database';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { AttemptObserver, type EndedSend, type SendSubscriber } from '../attempt/attempt-observer';
import { movableBackoffOf } from '../settle/decide-settlement';
import { DeliveryWorkers } from '../worker/delivery-workers';
import type { CatchUp, CatchUpParts, CatchUpReceiver } from './catch-up';
import { CatchUpStore, type LateSuccess } from './catch-up-store';
import { Marks, receiverKey } from './marks';
import { type EndedOutage, OutageCatchUp } from './outage-catch-up';
import { maxStepIntervalMs, stepIntervalMs } from './pass';
import { SuccessCatchUp, tenantsOf } from './success-catch-up';
import { Sweeps } from './sweeps';

/** How long a shutdown waits for the step in progress. */
const closeTimeoutMs = 1_000;
/** After how many failures a success is a late one. With fewer, random failures would often start a catch-up. */
const minFailuresOfLateSuccess = 3;
/** The shortest time between two reads of late successes, and so between two passes that they begin. */
const lateReadIntervalMs = secondMs;
/** The most late successes that one statement reads. More come only during a catch-up, and repeat each other. */
const maxGathered = 1_000;
/** The shortest time between two warnings. */
const minWarningIntervalMs = minuteMs;

/**
 * Runs the catch-ups of this process: those of the outages whose end it has stored, and those of its late successes.
 * Without one, it has no timer.
 */
@Injectable()
export class CatchUps implements SendSubscriber {
  private readonly logger = new DeliveriesLogger();
  /** The catch-ups of outages, by receiver. */
  private readonly ofOutages = new Map<string, OutageCatchUp>();
  /** The catch-ups of late successes, by receiver, tenant and error. */
  private readonly ofSuccesses = new Map<string, SuccessCatchUp>();
  /** The ids of the deliveries whose late successes have not been read yet. */
  private readonly lateIds = new BoundedSet<string>(maxGathered);
  private lateReadAt = -Infinity;
  private readonly steps = new Loop(() => this.runDueSteps());
  private readonly lateReads = new Loop(() => this.readLateSuccesses());
  private readonly shutdownController = new AbortController();
  private readonly parts: CatchUpParts;
  private warnedAt = -Infinity;

  constructor(
    database: OwnDatabase,
    observer: AttemptObserver,
    private readonly channels: ChannelRegistry,
    private readonly workers: DeliveryWorkers,
    private readonly wakeUps: WakeUps,
  ) {
    observer.subscribe(this);
    const store = new CatchUpStore(database, this.shutdownController.signal);
    this.parts = { store, marks: new Marks(store), sweeps: new Sweeps(store, channels) };
  }

  /** Begins to catch up after an outage, in place of the catch-up of its receiver's last outage. */
  begin(outage: EndedOutage): void {
    const receiver = this.findReceiver(outage.channel, outage.lane);
    if (!receiver) return;
    const key = receiverKey(outage);
    this.ofOutages.set(key, new OutageCatchUp(this.parts, receiver, outage, this.ofOutages.get(key)?.stops));
    this.steps.wake();
  }

  /** Takes note of a late success. Any success resumes the catch-up of its receiver's outage, if that has stopped. */
  add({ channel, lane, outcome, attempt, deliveryId }: EndedSend): void {
    if (outcome !== 'succeeded') return;
    const ofOutage =
      this.ofOutages.size > 0 ? this.ofOutages.get(receiverKey({ channel, lane: lane ?? '' })) : undefined;
    if (ofOutage?.resume()) this.steps.wake();
    if (attempt <= minFailuresOfLateSuccess || !this.findReceiver(channel, lane ?? '')) return;
    this.lateIds.add(deliveryId);
    this.lateReads.wake(this.lateReadAt + lateReadIntervalMs - performance.now());
  }

  /** Stops all catch-ups. The retries that they have not released keep their times. */
  async close(): Promise<void> {
    this.shutdownController.abort();
    await withTimeout(closeTimeoutMs, Promise.all([this.steps.stop(), this.lateReads.stop()]));
  }

  /**
   * Returns a receiver with its settings, unless its retries keep their times. They do in a process that only drains or
   * sends by hand, because no worker would take the portions.
   */
  private findReceiver(channelName: string, lane: string): CatchUpReceiver | undefined {
    const channel = this.channels.get(channelName);
    if (!channel || !this.workers.pulses().some((pulse) => pulse.channel === channelName)) return undefined;
    const settings = channel.lanes?.get(lane) ?? channel;
    const backoff = movableBackoffOf(settings);
    return backoff && { channel: channelName, lane, maxDelayMs: backoff.max, sendTimeoutMs: settings.sendTimeout };
  }

  /** Reads the tenants and last errors of the gathered successes. If that fails, the next late success takes over. */
  private async readLateSuccesses(): Promise<void> {
    const ids = [...this.lateIds];
    this.lateIds.clear();
    this.lateReadAt = performance.now();
    try {
      for (const success of await this.parts.store.readLateSuccesses(ids)) this.beginAfter(success);
    } catch (error) {
      this.warnUnlessTemporary(error);
    }
  }

  /**
   * Begins a catch-up after a late success, or passes it to the one that has its tenant and error. It yields to other
   * processes and to the catch-up of an outage, because each would add its portions to a receiver that may be weak.
   */
  private beginAfter(success: LateSuccess): void {
    const { channel, lane, error } = success;
    const receiver = this.findReceiver(channel, lane);
    if (!receiver || this.isLeftToOtherProcess(success)) return;
    if (this.ofOutages.get(receiverKey(success))?.isSucceeding) return;
    const key = JSON.stringify([channel, lane, tenantsOf(success)[0], error]);
    const running = this.ofSuccesses.get(key);
    if (running) running.add(success);
    else this.ofSuccesses.set(key, new SuccessCatchUp(this.parts, receiver, success));
    this.steps.wake();
  }

  /**
   * Whether another process catches up with the retries that a success would free. Its mark covers a whole handler, and
   * it only knows the tenants whose successes it has seen. So the first success of a tenant counts in any process.
   */
  private isLeftToOtherProcess(success: LateSuccess): boolean {
    const { channel, lane, tenant, isMarked, isUnprompted } = success;
    const mayBeFurtherTenant = isUnprompted && handlerTenantOf(channel, lane, tenant) !== undefined;
    return isMarked && !mayBeFurtherTenant && !this.parts.marks.isOwn(success);
  }

  /** Runs one step of each catch-up whose time has come, and schedules the next run. */
  private async runDueSteps(): Promise<void> {
    const all = [...this.ofOutages.values(), ...this.ofSuccesses.values()];
    const due = all.filter(({ isOver, nextStepAt }) => !isOver && nextStepAt <= performance.now());
    const releasedCounts = await Promise.all(due.map((catchUp) => this.tryStep(catchUp)));
    const channels = due.filter((_, index) => releasedCounts[index]! > 0).map(({ receiver }) => receiver.channel);
    for (const channel of new Set(channels)) this.wakeUps.changed(channel);

    // A stopped catch-up can wait for `retry.max`, and a timer of over 24 days would fire at once.
    const maxWaitMs = dayMs;
    // Catch-ups that have begun at different moments then take their next steps together, and share the statements.
    const minWaitMs = due.length > 0 ? stepIntervalMs : 0;
    for (const catchUps of [this.ofOutages, this.ofSuccesses]) {
      for (const [key, { isOver, nextStepAt }] of catchUps) {
        if (isOver) catchUps.delete(key);
        else this.steps.wake(Math.min(maxWaitMs, Math.max(minWaitMs, nextStepAt - performance.now())));
      }
    }
  }

  /** Runs one step, and returns how many retries it has released. An error ends the catch-up, unless it is an outage. */
  private async tryStep(catchUp: CatchUp): Promise<number> {
    try {
      return await catchUp.step();
    } catch (error) {
      if (isOutage(error)) catchUp.nextStepAt = performance.now() + maxStepIntervalMs;
      else catchUp.end();
      this.warnUnlessTemporary(error);
      return 0;
    }
  }

  /** Logs the error of a statement, unless PostgreSQL is unreachable or the process is shutting down. */
  private warnUnlessTemporary(error: unknown): void {
    if (isOutage(error) || this.steps.isStopped || performance.now() - this.warnedAt < minWarningIntervalMs) return;
    this.warnedAt = performance.now();
    this.logger.warn(`Waiting retries could not be brought forward (${codeOf(error)}). They keep their times.`);
  }
}
