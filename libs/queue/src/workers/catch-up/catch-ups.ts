import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { BoundedSet, dayMs, minuteMs, secondMs, withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { toArrayLiteral } from '../../core/delivery/row';
import { Loop } from '../../core/process/loop';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { SqlRunner } from '../../database/connections/named-sql';
import { OwnDatabase } from '../../database/connections/own-database';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { AttemptObserver, type EndedSend, type SendSubscriber } from '../attempt/attempt-observer';
import { movableBackoffOf } from '../settle/decide-settlement';
import { DeliveryWorkers } from '../worker/delivery-workers';
import type { CatchUp, CatchUpParts, CatchUpReceiver } from './catch-up';
import { lateSuccessesSql } from './catch-up.sql';
import { Marks, receiverKey } from './marks';
import { type EndedOutage, OutageCatchUp } from './outage-catch-up';
import { maxStepIntervalMs } from './pass';
import { ReadBudget } from './read-budget';
import { type LateSuccess, SuccessCatchUp, tenantsOf } from './success-catch-up';

/** The timeout of each statement of a catch-up. */
const statementTimeoutMs = 10_000;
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
    const run: SqlRunner = (sql, values) =>
      database.indexedTransaction((runInTransaction) => runInTransaction(sql, values), statementTimeoutMs);
    this.parts = { run, marks: new Marks(run), budget: new ReadBudget() };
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
    this.lateReads.wake(Math.max(0, this.lateReadAt + lateReadIntervalMs - performance.now()));
  }

  /** Stops all catch-ups. The retries that they have not released keep their times. */
  async close(): Promise<void> {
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
    const ids = toArrayLiteral([...this.lateIds]);
    this.lateIds.clear();
    this.lateReadAt = performance.now();
    try {
      const successes: LateSuccess[] = await this.parts.run(lateSuccessesSql, { ids });
      for (const success of successes) this.beginAfter(success);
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
    const isInOtherProcess = success.isMarked && !this.parts.marks.isOwn(success);
    if (!receiver || isInOtherProcess || this.ofOutages.get(receiverKey(success))?.isSucceeding) return;
    const key = JSON.stringify([channel, lane, tenantsOf(success)[0], error]);
    const running = this.ofSuccesses.get(key);
    if (running) running.add(success);
    else this.ofSuccesses.set(key, new SuccessCatchUp(this.parts, receiver, success));
    this.steps.wake();
  }

  /** Runs one step of each catch-up whose time has come, and schedules the next run. */
  private async runDueSteps(): Promise<void> {
    for (const catchUps of [this.ofOutages, this.ofSuccesses]) {
      for (const [key, catchUp] of catchUps) {
        if (this.steps.isStopped) return;
        const isDue = !catchUp.isOver && catchUp.nextStepAt <= performance.now();
        const canGoOn = !isDue || (await this.tryStep(catchUp));
        // A stopped catch-up can wait for `retry.max`, and a timer of over 24 days would fire at once.
        const waitMs = Math.min(dayMs, Math.max(0, catchUp.nextStepAt - performance.now()));
        if (canGoOn && !catchUp.isOver) this.steps.wake(waitMs);
        else if (catchUps.get(key) === catchUp) catchUps.delete(key);
      }
    }
  }

  /** Runs one step, and returns whether the catch-up can go on. It outlasts an outage of the database. */
  private async tryStep(catchUp: CatchUp): Promise<boolean> {
    try {
      if ((await catchUp.step()) > 0) this.wakeUps.changed(catchUp.receiver.channel);
      return true;
    } catch (error) {
      catchUp.nextStepAt = performance.now() + maxStepIntervalMs;
      this.warnUnlessTemporary(error);
      return isOutage(error);
    }
  }

  /** Logs the error of a statement, unless PostgreSQL is unreachable or the process is shutting down. */
  private warnUnlessTemporary(error: unknown): void {
    if (isOutage(error) || this.steps.isStopped || performance.now() - this.warnedAt < minWarningIntervalMs) return;
    this.warnedAt = performance.now();
    this.logger.warn(`Waiting retries could not be brought forward (${codeOf(error)}). They keep their times.`);
  }
}
