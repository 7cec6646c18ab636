import type { EndedSend } from '../../../queue/src';
import { RefusedAddresses } from '../built-in-channels/refused-addresses';
import { addToHistogram, delayBounds, deliveryTimeBounds } from './histograms';

/** A summary of one receiver's attempts since it was last written. Times are values of `performance.now()`. */
export interface ReceiverReport {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  /** The delivery of the last attempt. */
  deliveryId: string;
  /** The first failure since the last success. */
  failingSince: number | undefined;
  /** The number of failures since `failingSince`. */
  failures: number;
  /** Failures before the first success. */
  failuresBefore: number;
  firstSuccess: number | undefined;
  lastSuccess: number | undefined;
  lastFailure: number | undefined;
  /** The last failure after which the delivery is retried. */
  lastRetry: number | undefined;
  /** The error of the last failure. */
  error: string | undefined;
  /** Whether failures since `failingSince` had different errors. */
  errorsDiffer: boolean;
}

/** The numbers of attempts of a channel or a lane, by outcome. */
export interface AttemptCount {
  succeeded: number;
  retried: number;
  failed: number;
  /** Total duration of the sends, in ms. */
  took: number;
}

/** The attempts of a whole channel, with their delays and each handler's share. */
export interface ChannelCount extends AttemptCount {
  /** A histogram of the time from when a delivery was due until it had succeeded, by {@link delayBounds}. */
  readonly delays: number[];
  /** A histogram of the whole time until a success, by {@link deliveryTimeBounds}. It ends with its last count. */
  readonly deliveryTimes: number[];
  /** Each handler's attempts, by name. Handlers are few, so their counts are written as often as their channel's. */
  readonly handlers: Map<string, AttemptCount>;
}

/** A receiver's health and counts of attempts since it was last written. */
export interface ReceiverEntry {
  readonly report: ReceiverReport;
  readonly count: AttemptCount;
}

/** Collects the outcomes of this process's attempts until they are written. */
export class ReceiverTally {
  /** The unwritten entry of each receiver, by channel and then by lane. */
  private readonly receivers = new Map<string, Map<string, ReceiverEntry>>();
  /** The unwritten counts of attempts, by channel. */
  private channels = new Map<string, ChannelCount>();
  private readonly refusedAddresses = new RefusedAddresses();

  /** Adds a finished attempt to the counts of its channel, and to the report of its receiver. */
  add(ended: EndedSend): void {
    const { channel, lane, handler, deliveryId, outcome, error, times } = ended;
    const receiver = (): ReceiverEntry => this.receiverEntry(channel, lane ?? '', deliveryId);
    const total = this.channelCount(channel);
    const count = handler === undefined ? receiver().count : handlerCount(total, handler);
    count[outcome] += 1;
    count.took += times.took;
    total[outcome] += 1;
    total.took += times.took;
    // A refused address is left out of the report. Otherwise, a few mistyped addresses in a row would look like an
    // outage of a handler that rarely runs.
    if (this.refusedAddresses.observe(ended)) return;
    const { report } = receiver();
    report.deliveryId = deliveryId;
    if (outcome === 'succeeded') {
      addToHistogram(total.delays, delayBounds, times.waited + times.took);
      addToHistogram(total.deliveryTimes, deliveryTimeBounds, ended.deliveryMs);
      succeeded(report, times.endedAt);
    } else failed(report, error, outcome === 'retried', times.endedAt);
  }

  get isEmpty(): boolean {
    return this.channels.size === 0 && this.receivers.size === 0;
  }

  /** Returns the channels that have unwritten reports of receivers. */
  channelNames(): string[] {
    return [...this.receivers.keys()];
  }

  /** Removes and returns the counts of the channels. */
  takeChannels(): ReadonlyMap<string, ChannelCount> {
    const taken = this.channels;
    this.channels = new Map();
    return taken;
  }

  /** Removes and returns the receivers that match. */
  takeReceivers(matches: (report: ReceiverReport) => boolean): ReceiverEntry[] {
    const taken: ReceiverEntry[] = [];
    for (const [channel, lanes] of this.receivers) {
      for (const [lane, entry] of lanes) {
        if (!matches(entry.report)) continue;
        taken.push(entry);
        lanes.delete(lane);
      }
      if (lanes.size === 0) this.receivers.delete(channel);
    }
    return taken;
  }

  /** Returns a receiver's entry, and creates it if needed. */
  private receiverEntry(channel: string, lane: string, deliveryId: string): ReceiverEntry {
    let lanes = this.receivers.get(channel);
    if (!lanes) {
      lanes = new Map();
      this.receivers.set(channel, lanes);
    }
    let entry = lanes.get(lane);
    if (!entry) {
      entry = { report: emptyReport(channel, lane, deliveryId), count: { ...noAttempts } };
      lanes.set(lane, entry);
    }
    return entry;
  }

  /** Returns a channel's counts of attempts, and creates them if needed. */
  private channelCount(channel: string): ChannelCount {
    let count = this.channels.get(channel);
    if (!count) {
      const delays = new Array<number>(delayBounds.length + 1).fill(0);
      count = { ...noAttempts, delays, deliveryTimes: [], handlers: new Map() };
      this.channels.set(channel, count);
    }
    return count;
  }
}

const noAttempts: AttemptCount = { succeeded: 0, retried: 0, failed: 0, took: 0 };

/** Returns a handler's counts of attempts within those of its channel, and creates them if needed. */
function handlerCount({ handlers }: ChannelCount, name: string): AttemptCount {
  let count = handlers.get(name);
  if (!count) {
    count = { ...noAttempts };
    handlers.set(name, count);
  }
  return count;
}

/** Creates the report of a receiver for which no attempt has been counted yet. */
const emptyReport = (channel: string, lane: string, deliveryId: string): ReceiverReport => ({
  channel,
  lane,
  deliveryId,
  failingSince: undefined,
  failures: 0,
  failuresBefore: 0,
  firstSuccess: undefined,
  lastSuccess: undefined,
  lastFailure: undefined,
  lastRetry: undefined,
  error: undefined,
  errorsDiffer: false,
});

/** Records a successful attempt in a receiver's report, which ends its run of failures. */
function succeeded(report: ReceiverReport, now: number): void {
  if (report.firstSuccess === undefined) {
    report.firstSuccess = now;
    report.failuresBefore = report.failures;
  }
  report.lastSuccess = now;
  report.failingSince = undefined;
  report.failures = 0;
  report.errorsDiffer = false;
}

/** Records a failed attempt in a receiver's report. */
function failed(report: ReceiverReport, error: string | undefined, isRetried: boolean, now: number): void {
  if (report.failures > 0 && report.error !== error) report.errorsDiffer = true;
  report.failingSince ??= now;
  report.failures += 1;
  report.lastFailure = now;
  if (isRetried) report.lastRetry = now;
  report.error = error;
}
