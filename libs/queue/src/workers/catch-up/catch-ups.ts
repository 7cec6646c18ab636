import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { dayMs, withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { Loop } from '../../core/process/loop';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { SqlRunner } from '../../database/connections/named-sql';
import { OwnDatabase } from '../../database/connections/own-database';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { AttemptObserver, type EndedSend, type SendSubscriber } from '../attempt/attempt-observer';
import { movableBackoffOf } from '../settle/decide-settlement';
import { DeliveryWorkers } from '../worker/delivery-workers';
import { CatchUp, maxStepIntervalMs } from './catch-up';
import type { EndedOutage } from './outage-retries';

/** The timeout of each statement of a catch-up. */
const statementTimeoutMs = 10_000;
/** How long a shutdown waits for the step in progress. */
const closeTimeoutMs = 1_000;

/** Runs the catch-ups of the outages whose end this process has stored. Without one, it has no timer. */
@Injectable()
export class CatchUps implements SendSubscriber {
  private readonly logger = new DeliveriesLogger();
  private readonly byReceiver = new Map<string, CatchUp>();
  private readonly loop = new Loop(() => this.runDueSteps());
  private readonly run: SqlRunner;

  constructor(
    database: OwnDatabase,
    observer: AttemptObserver,
    private readonly channels: ChannelRegistry,
    private readonly workers: DeliveryWorkers,
    private readonly wakeUps: WakeUps,
  ) {
    observer.subscribe(this);
    this.run = (sql, values) => database.indexedTransaction((run) => run(sql, values), statementTimeoutMs);
  }

  /**
   * Begins to catch up after an outage, in place of any earlier catch-up of its receiver. A process that only drains or
   * sends by hand doesn't, because no worker would take the portions.
   */
  begin(outage: EndedOutage): void {
    const channel = this.channels.get(outage.channel);
    if (!channel || !this.workers.pulses().some((pulse) => pulse.channel === channel.name)) return;
    const settings = channel.lanes?.get(outage.lane) ?? channel;
    const backoff = movableBackoffOf(settings);
    if (!backoff) return;
    const limits = { maxDelayMs: backoff.max, sendTimeoutMs: settings.sendTimeout };
    const catchUp = new CatchUp(this.run, outage, limits, () => this.wakeUps.changed(channel.name));
    this.byReceiver.set(receiverKey(outage.channel, outage.lane), catchUp);
    this.loop.wake();
  }

  /** Resumes a catch-up that failures have stopped, when its receiver accepts a delivery again. */
  add({ channel, lane, outcome }: EndedSend): void {
    if (this.byReceiver.size === 0 || outcome !== 'succeeded') return;
    if (this.byReceiver.get(receiverKey(channel, lane ?? ''))?.resume()) this.loop.wake();
  }

  /** Stops all catch-ups. The retries that they have not released keep their times. */
  async close(): Promise<void> {
    await withTimeout(closeTimeoutMs, this.loop.stop());
  }

  /** Runs one step of each catch-up whose time has come, and schedules the next pass. */
  private async runDueSteps(): Promise<void> {
    for (const [key, catchUp] of this.byReceiver) {
      if (this.loop.isStopped) return;
      const isDue = !catchUp.isOver && catchUp.nextStepAt <= performance.now();
      const canGoOn = !isDue || (await this.tryStep(catchUp));
      // A stopped catch-up can wait for `retry.max`, and a timer of over 24 days would fire at once.
      const waitMs = Math.min(dayMs, Math.max(0, catchUp.nextStepAt - performance.now()));
      if (canGoOn && !catchUp.isOver) this.loop.wake(waitMs);
      else if (this.byReceiver.get(key) === catchUp) this.byReceiver.delete(key);
    }
  }

  /** Runs one step, and returns whether the catch-up can go on. It outlasts an outage of the database. */
  private async tryStep(catchUp: CatchUp): Promise<boolean> {
    try {
      await catchUp.step();
      return true;
    } catch (error) {
      catchUp.nextStepAt = performance.now() + maxStepIntervalMs;
      if (isOutage(error) || this.loop.isStopped) return true;
      this.logger.warn(
        `The retries of an outage could not be brought forward (${codeOf(error)}). They keep their times.`,
      );
      return false;
    }
  }
}

const receiverKey = (channel: string, lane: string): string => `${channel} ${lane}`;
