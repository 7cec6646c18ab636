import { Injectable } from '@nestjs/common';
import { matchChoice, cleanPasted } from '../../../../options/src';
import { ChannelRegistry, hasHandlers, preparedOf } from '../../../../queue/src';
import { minuteMs, withTimeout } from '../../../../utils/src';
import type { PauseView } from '../../reading/channels/pause-list';
import { read } from '../../core/read';
import type { Facts, MinuteFacts } from '../situation/facts/facts';
import { earliest, sumBy } from '../situation/lists';
import { QueueState } from '../situation/queue-state';
import { channelBacklog } from '../situation/rules/handler-backlog';
import type { Backlog } from '../situation/situation';
import type { Chart } from './chart';
import { ChannelNames } from '../../reading/channels/channel-names';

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
  /** How the number of due messages develops. Null if none is due. */
  readonly backlog: Backlog | null;
}

/** How long a page waits for the names of the channels, if it needs them only to choose its words. */
const namesTimeoutMs = 1_000;

/** Lists the channels of this application and all others that have deliveries. */
@Injectable()
export class ChannelList {
  constructor(
    private readonly state: QueueState,
    private readonly registry: ChannelRegistry,
    private readonly channelNames: ChannelNames,
  ) {}

  names(): Promise<string[]> {
    return this.channelNames.all();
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
   * Cleans a filter that an operator has typed. It corrects the case of `channel`, and removes spaces and quotes that
   * were pasted with `channel`, `handler` or `error`. An unknown channel stays, since another application may have it.
   */
  async correctSpelling<T>(typed: T): Promise<T> {
    const filter = withoutPasted(typed);
    const { channel } = Object(filter) as { channel?: unknown };
    const localChannels = this.registry.names();
    if (typeof channel !== 'string' || localChannels.includes(channel)) return filter;
    read.text(channel, 'channel');
    // A clean lower-case name that matches no local channel is hardly a misspelling, so it is not worth a statement.
    if (channel === cleanPasted(channel).toLowerCase() && !matchChoice(channel, localChannels)) return filter;
    return { ...filter, channel: matchChoice(channel, await this.names()) ?? channel };
  }

  /** Returns the last hour's chart for all channels, without outages, from the same reading as their states. */
  async lastHour(): Promise<Chart> {
    const { channels, now } = await this.state.read();
    const start = (Math.floor(now.getTime() / minuteMs) - 59) * minuteMs;
    const minutes = channels.flatMap((entry) => entry.minutes);
    const buckets = Array.from({ length: 60 }, (_, index) => {
      const from = new Date(start + index * minuteMs);
      const until = new Date(start + (index + 1) * minuteMs);
      const counts = minutes.filter(({ at }) => at >= from && at < until);
      const sum = (outcome: 'succeeded' | 'retried' | 'failed'): number => sumBy(counts, (minute) => minute[outcome]);
      return { from, until, succeeded: sum('succeeded'), retried: sum('retried'), failed: sum('failed') };
    });
    return { from: new Date(start), until: now, bucketMs: minuteMs, buckets, outages: [] };
  }

  /** Returns the counts, pauses and backlog of each channel. */
  async read(): Promise<ChannelState[]> {
    const facts = await this.state.read();
    const localChannels = this.registry.names();
    const names = new Set(facts.channels.map(({ channel }) => preparedOf(channel)));
    return [...names].map((channel) => channelState(channel, localChannels.includes(channel), facts));
  }
}

/** Sums up the facts about one channel. A channel of handlers includes its incoming deliveries. */
function channelState(channel: string, known: boolean, facts: Facts): ChannelState {
  const parts = facts.channels.filter((part) => preparedOf(part.channel) === channel);
  const sum = (count: 'pending' | 'waiting' | 'failed' | 'due'): number => sumBy(parts, (part) => part[count]);
  const waiting = sum('waiting');
  const failed = sum('failed');
  const minutes = parts.flatMap((part) => part.minutes);
  const pauses = facts.pauses.filter((pause) => pause.channel === channel);
  const disabled = facts.failing.filter((receiver) => receiver.channel === channel && receiver.cause === 'disabled');
  const failedAtDisabled = Math.min(
    failed,
    sumBy(disabled, (receiver) => receiver.failed),
  );
  return {
    channel,
    known,
    pauses: pauses.filter(({ lane }) => lane === null),
    pausedLanes: pauses.filter(({ lane }) => lane !== null).length,
    delivered: sumBy(minutes, ({ succeeded }) => succeeded),
    waiting,
    scheduled: sum('pending') - waiting,
    oldestWaitingSince: earliest(parts.map(({ oldest }) => oldest)),
    failed,
    ...(failedAtDisabled > 0 && { failedAtDisabled }),
    backlog: currentBacklog(channel, minutes, sum('due'), facts),
  };
}

/** Returns how the backlog of a channel develops, or null if nothing is due. */
function currentBacklog(channel: string, minutes: readonly MinuteFacts[], due: number, facts: Facts): Backlog | null {
  if (due === 0) return null;
  // A replay refills the backlog, whose size then has no trend.
  const isRefilled = facts.replays.some((replay) => replay.channel === channel && !replay.endedAt);
  return isRefilled ? { due, perMinute: null, goneAt: null } : channelBacklog({ channel, minutes, due }, facts);
}

/** Removes the spaces and quotes that were pasted with a filter's `handler` or `error`, since those names have none. */
function withoutPasted<T>(filter: T): T {
  const cleaned = ['handler', 'error'].flatMap((name) => {
    const value = (Object(filter) as Record<string, unknown>)[name];
    return typeof value === 'string' ? [[name, cleanPasted(read.text(value, name)) || value] as const] : [];
  });
  return cleaned.length === 0 ? filter : { ...filter, ...Object.fromEntries(cleaned) };
}
