// A minute's backlog is one row of `delivery_counts`, under the channel `*`, so idle channels add no rows, and a chart
// reads one row per step. With metrics, their count is stored. Without them, the workers' sample runs `backlogSql`
// instead of `workloadSql`, and so also reads what is scheduled or waits for a retry.
import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../options/src';
import {
  ChannelRegistry,
  hasHandlers,
  Loop,
  OwnDatabase,
  preparedOf,
  Queue,
  RequestTimeoutError,
  type SqlRunner,
} from '../../../queue/src';
import { minuteMs, secondMs } from '../../../utils/src';
import type { Backlog } from '../backlog/backlog';
import { beginSampleSql, countBacklogsSql, sampleWorkloadSql, storeSampleSql } from './backlog-samples.sql';
import { channelsWithHandlers, minBacklog } from '../backlog/backlog.sql';
import { maxExaminedHeads } from '../backlog/due.sql';
import { QueueCounter } from '../counter/queue-counter';

/** The timeout of each statement that takes or stores a sample. */
const statementTimeoutMs = 5_000;
/** How long the backlog isn't counted after a count has timed out. */
const restAfterTimeoutMs = 5 * minuteMs;

/**
 * The waiting deliveries of each channel that was counted in one minute. The empty name has the channel's total. The
 * other names are those of handlers, and are left out if nothing waits for them.
 */
export type WaitingSample = Readonly<Record<string, Readonly<Record<string, number>>>>;

/** The row of {@link beginSampleSql}: the channels that no process has sampled in this minute. */
interface SampleNeeds {
  readonly restOfMinuteMs: number;
  readonly withoutWorkload: readonly string[];
  readonly withoutBacklog: readonly string[];
}

/** A row of {@link countBacklogsSql}. */
interface CountedChannel {
  readonly backlog: Backlog;
  readonly due: number;
}

/**
 * Stores two numbers once a minute: the workload of the channels that have attempts, for the estimates of a backlog,
 * and the waiting deliveries of all channels, for the charts. With metrics, the second comes from their count.
 * Otherwise, workers take both from one pass.
 */
@Injectable()
export class BacklogSamples {
  /** Stores the count of the metrics. An error only leaves a gap in the chart, since the role may be read-only. */
  private readonly storing = new Loop(() => this.storeSharedCount().catch(() => undefined));
  /** Takes a sample in a minute that may have no attempts. */
  private readonly followUp = new Loop(() => this.takeSample([]).catch(() => undefined));
  /** The last count of the metrics. Undefined if they are off. */
  private sharedCount: readonly Backlog[] | undefined;
  /** The `performance.now()` from which the count of the metrics is stored again. */
  private nextStoreAt = 0;
  /** The `performance.now()` from which each channel is sampled again: the start of the database's next minute. */
  private readonly nextSampleAt = new Map<string, number>();
  /** The `performance.now()` at which the last count of the backlog timed out. Undefined if it succeeded. */
  private timedOutAt: number | undefined;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
    counter: QueueCounter,
  ) {
    counter.storeBacklogs = (backlogs) => this.addSharedCount(backlogs);
  }

  /** Stores what the metrics have counted, if it is their first count in this minute. It never rejects. */
  private async addSharedCount(backlogs: readonly Backlog[]): Promise<void> {
    this.sharedCount = backlogs;
    if (backlogs.length > 0 && performance.now() >= this.nextStoreAt) await this.storing.runOnce();
  }

  /** Samples the channels that have just had attempts, unless that was done in this minute. */
  async sampleActive(active: readonly string[]): Promise<void> {
    const now = performance.now();
    const channels = active.filter((channel) => now >= (this.nextSampleAt.get(channel) ?? 0));
    if (channels.length === 0) return;
    const restOfMinuteMs = await this.takeSample(channels);
    for (const channel of channels) this.nextSampleAt.set(channel, now + restOfMinuteMs);
  }

  /** Makes the next calls ask the database again whether this minute has a sample. */
  forgetTimes(): void {
    this.nextSampleAt.clear();
    this.nextStoreAt = 0;
  }

  /** Ends the timers, and waits for the samples that are being written. */
  async stop(): Promise<void> {
    await Promise.all([this.followUp.stop(), this.storing.stop()]);
  }

  private async storeSharedCount(): Promise<void> {
    const now = performance.now();
    const values = { waiting: toSampleJson(this.sharedCount!), channels: [], dues: [] };
    const rows: Pick<SampleNeeds, 'restOfMinuteMs'>[] = await this.database.transaction(
      (run) => run(storeSampleSql, values),
      statementTimeoutMs,
    );
    this.nextStoreAt = now + rows[0]!.restOfMinuteMs;
  }

  /** Counts and stores what this minute still lacks, and returns the time until the next minute in ms. */
  private takeSample(active: readonly string[]): Promise<number> {
    const { schema, options } = this.queue;
    // The shorter count of the workload is only exact while it can examine every retry.
    const isWorkloadExact = this.sharedCount?.every(({ waiting }) => waiting < maxExaminedHeads) ?? false;
    const isResting = this.timedOutAt !== undefined && performance.now() - this.timedOutAt < restAfterTimeoutMs;
    const charted = this.sharedCount ? [] : [...new Set([...this.channels.names(), ...channelsWithHandlers])];
    return this.database.transaction(async (run) => {
      const [needs] = await run<SampleNeeds>(beginSampleSql(schema), [active, charted]);
      const { restOfMinuteMs, withoutWorkload } = needs!;
      if (isWorkloadExact || isResting) {
        if (withoutWorkload.length > 0) await run(sampleWorkloadSql(schema), [withoutWorkload]);
        return restOfMinuteMs;
      }
      const hasBacklog = (await this.sampleBacklogs(run, needs!)).some(({ waiting }) => waiting >= minBacklog);
      // Backoff leaves minutes without attempts. A long `pollInterval` means that the database should be able to sleep.
      if (hasBacklog && options.pollInterval <= minuteMs) this.followUp.wake(restOfMinuteMs + secondMs);
      return restOfMinuteMs;
    }, statementTimeoutMs);
  }

  /** Counts the channels that lack a sample, stores their numbers, and returns their backlogs. */
  private async sampleBacklogs(run: SqlRunner, { withoutWorkload, withoutBacklog }: SampleNeeds): Promise<Backlog[]> {
    const names = [...new Set([...withoutWorkload, ...withoutBacklog])];
    if (names.length === 0) return [];
    const counted = await this.countBacklogs(run, names);
    const backlogs = counted.map(({ backlog }) => backlog);
    const active = counted.filter(({ backlog }) => withoutWorkload.includes(backlog.channel));
    await run(storeSampleSql, {
      waiting: toSampleJson(backlogs),
      channels: active.map(({ backlog }) => backlog.channel),
      dues: active.map(({ due }) => due),
    });
    return backlogs;
  }

  /** Counts the backlogs of these channels. A timeout begins a rest, and the first one in a row is logged. */
  private async countBacklogs(run: SqlRunner, names: readonly string[]): Promise<CountedChannel[]> {
    try {
      const counted = await run<CountedChannel>(countBacklogsSql(this.queue.schema), [names]);
      this.timedOutAt = undefined;
      return counted;
    } catch (error) {
      if (!(error instanceof RequestTimeoutError)) throw error;
      if (this.timedOutAt === undefined) {
        new DeliveriesLogger().warn(
          `Counting the waiting deliveries took over ${statementTimeoutMs / secondMs} s, so their chart has a gap. The ` +
            `count is tried again every ${restAfterTimeoutMs / minuteMs} minutes. If many deliveries were just recorded, ` +
            `run VACUUM ANALYZE ${this.queue.schema}.deliveries.`,
        );
      }
      this.timedOutAt = performance.now();
      throw error;
    }
  }
}

/** Returns the {@link WaitingSample} of these backlogs as JSON. Other lanes than handlers may be customers. */
function toSampleJson(backlogs: readonly Backlog[]): string {
  const channels = backlogs.map(({ channel, waiting, lanes }) => {
    const handlers = hasHandlers(preparedOf(channel)) ? lanes.filter((lane) => lane.waiting > 0) : [];
    return [channel, { ...Object.fromEntries(handlers.map((each) => [each.lane, each.waiting])), '': waiting }];
  });
  return JSON.stringify(Object.fromEntries(channels));
}
