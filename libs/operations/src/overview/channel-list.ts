import { Injectable } from '@nestjs/common';
import { choiceIn, pasted } from '../../../options/src';
import { ChannelRegistry, hasHandlers, OwnDatabase, preparedOf, Queue } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { Cached } from '../cached';
import { allChannelsSql } from '../find/pairs.sql';
import { read } from '../find/read';
import type { PauseView } from '../change/pauses';
import { minuteMs, sumBy } from '../situation/rules/finding';
import { channelBacklog } from '../situation/rules/handler-backlog';
import { QueueState } from '../situation/queue-state';
import type { Backlog } from '../situation/situation';
import type { Chart } from './chart';

/** The state of a channel, from a moment at most ten seconds ago. */
export interface ChannelState {
  readonly channel: string;
  /** Whether this process has the channel. Deliveries of other channels wait for a process that has them. */
  readonly known: boolean;
  /** Pauses of the whole channel; empty if it is running. */
  readonly pauses: readonly PauseView[];
  /** Number of lanes that are paused or on hold. */
  readonly pausedLanes: number;
  /** Messages delivered in the last hour. */
  readonly delivered: number;
  /** Messages that wait, not counting those scheduled for later. */
  readonly waiting: number;
  readonly scheduled: number;
  readonly oldestWaitingSince: Date | null;
  readonly failed: number;
  /** The failed deliveries whose receiver is disabled or removed, which need no operator. Missing if there are none. */
  readonly failedAtDisabled?: number;
  /** Set if messages are due: how their number develops. */
  readonly backlog: Backlog | null;
}

/** In ms. A new channel is rare. */
const [namesFreshMs, namesMaxAgeMs] = [60_000, 600_000];
/** How long a page waits for the names only to choose its words, in ms. */
const namesTimeoutMs = 1_000;

/** Lists the channels of this application and all others that have deliveries. */
@Injectable()
export class ChannelList {
  private readonly namesSql: string;
  private readonly storedNames = new Cached<readonly string[]>(namesFreshMs, namesMaxAgeMs);

  constructor(
    private readonly state: QueueState,
    private readonly registry: ChannelRegistry,
    private readonly database: OwnDatabase,
    { schema }: Queue,
  ) {
    this.namesSql = `WITH RECURSIVE ${allChannelsSql(schema)} SELECT name AS channel FROM channel`;
  }

  async names(): Promise<string[]> {
    const found = await this.storedNames.get('', async () =>
      (await this.database.rows<{ channel: string }>(this.namesSql, [[]])).map(({ channel }) => preparedOf(channel)),
    );
    return [...new Set([...this.registry.names(), ...found])].toSorted();
  }

  /**
   * Whether no application has a channel besides those of handlers. If the database doesn't tell, this application
   * decides.
   */
  async hasOnlyHandlers(): Promise<boolean> {
    if (!this.registry.names().every(hasHandlers)) return false;
    const names = await withTimeout(namesTimeoutMs, this.names()).catch(() => undefined);
    return names?.every(hasHandlers) ?? true;
  }

  /**
   * Corrects the case of `channel`, and removes what was pasted with it, `handler` or `error`. An unknown channel
   * stays: another application may have it.
   */
  async spelled<T>(typed: T): Promise<T> {
    const filter = withoutPasted(typed);
    const { channel } = Object(filter) as { channel?: unknown };
    const localChannels = this.registry.names();
    if (typeof channel !== 'string' || localChannels.includes(channel)) return filter;
    read.text(channel, 'channel');
    // Saves a statement for what can hardly be a misspelling.
    if (channel === pasted(channel).toLowerCase() && !choiceIn(channel, localChannels)) return filter;
    return { ...filter, channel: choiceIn(channel, await this.names()) ?? channel };
  }

  /** The attempts of all channels, from the same reading as their states. It lists no outages. */
  async lastHour(): Promise<Chart> {
    const { channels, now } = await this.state.read();
    const start = (Math.floor(now.getTime() / minuteMs) - 59) * minuteMs;
    const minutes = channels.flatMap((entry) => entry.minutes);
    const buckets = Array.from({ length: 60 }, (_, nth) => {
      const [from, until] = [new Date(start + nth * minuteMs), new Date(start + (nth + 1) * minuteMs)];
      const counts = minutes.filter(({ at }) => at >= from && at < until);
      const sum = (of: 'succeeded' | 'retried' | 'failed'): number => sumBy(counts, (entry) => entry[of]);
      return { from, until, succeeded: sum('succeeded'), retried: sum('retried'), failed: sum('failed') };
    });
    return { from: new Date(start), until: now, bucketMs: minuteMs, buckets, outages: [] };
  }

  async read(): Promise<ChannelState[]> {
    const facts = await this.state.read();
    const { channels, pauses, replays } = facts;
    const known = this.registry.names();
    return [...new Set(channels.map(({ channel }) => preparedOf(channel)))].map((channel) => {
      // A channel of handlers includes its incoming deliveries.
      const parts = channels.filter((entry) => preparedOf(entry.channel) === channel);
      const sum = (of: 'pending' | 'waiting' | 'failed' | 'due'): number => sumBy(parts, (entry) => entry[of]);
      const [pending, waiting, failed, due] = [sum('pending'), sum('waiting'), sum('failed'), sum('due')];
      const [oldest = null] = parts.flatMap((entry) => entry.oldest ?? []).toSorted((a, b) => a.getTime() - b.getTime());
      const minutes = parts.flatMap((entry) => entry.minutes);
      const own = pauses.filter((pause) => pause.channel === channel);
      const disabled = facts.failing.filter((entry) => entry.channel === channel && entry.cause === 'disabled');
      const failedAtDisabled = Math.min(
        failed,
        sumBy(disabled, (entry) => entry.failed),
      );
      // A replay refills the backlog, whose size then has no trend.
      const isRefilled = replays.some((entry) => entry.channel === channel && !entry.endedAt);
      return {
        channel,
        known: known.includes(channel),
        pauses: own.filter(({ lane }) => lane === null),
        pausedLanes: own.filter(({ lane }) => lane !== null).length,
        delivered: sumBy(minutes, ({ succeeded }) => succeeded),
        waiting,
        scheduled: pending - waiting,
        oldestWaitingSince: oldest,
        failed,
        ...(failedAtDisabled > 0 && { failedAtDisabled }),
        backlog:
          due === 0
            ? null
            : isRefilled
              ? { due, perMinute: null, goneAt: null }
              : channelBacklog({ channel, minutes, due }, facts),
      };
    });
  }
}

/** The names of handlers and errors contain neither spaces nor quotes. */
function withoutPasted<T>(filter: T): T {
  const cleaned = ['handler', 'error'].flatMap((name) => {
    const value = (Object(filter) as Record<string, unknown>)[name];
    return typeof value === 'string' ? [[name, pasted(read.text(value, name)) || value] as const] : [];
  });
  return cleaned.length === 0 ? filter : { ...filter, ...Object.fromEntries(cleaned) };
}
