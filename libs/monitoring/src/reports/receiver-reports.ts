// Operators judge receivers, not queues. While a receiver is down, backoff keeps its messages from being due, so a
// queue that looks at due deliveries seems fine. Workers add each outcome to a tally in memory and write it in groups,
// which costs a delivery 36 bytes of WAL instead of 119. Processes can write in any order.
import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../options/src';
import {
  AttemptObserver,
  CatchUps,
  emailHandlersChannel,
  type EndedOutage,
  type EndedSend,
  type SendSubscriber,
  codeOf,
  hasHandlers,
  isOutage,
  Loop,
  OwnDatabase,
  Queue,
  type SqlRunner,
  type ValuesOf,
} from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { BacklogSamples } from './backlog-samples';
import { addCountsSql, endedRelayOutagesSql, failingReceiversSql, mergeReceiversSql } from './receiver-reports.sql';
import {
  type AttemptCount,
  type ChannelCount,
  type ReceiverEntry,
  type ReceiverReport,
  ReceiverTally,
} from './receiver-tally';

/** How soon a receiver that starts or stops failing is written to the database. */
const writeDelayMs = 1_000;
/** How often the channels' counts are written, and the list of failing receivers is updated. */
const countsIntervalMs = 5_000;
/**
 * How often the list of failing receivers is read in full. That is rare, because thousands may have been down for
 * weeks.
 */
const fullReadIntervalMs = 600_000;
/**
 * How far before the previous read an update of the failing receivers looks, since a failure is stored some time after
 * it began.
 */
const failingOverlapMs = 60_000;
/** How often the reports of receivers are written when they have neither started nor stopped failing. */
const receiversIntervalMs = 60_000;
/** Maximum number of receivers per transaction, which takes about 100 ms. */
const batchSize = 2_000;
/** The most batches of reports that are kept in memory while PostgreSQL doesn't accept them. */
const maxUnwrittenBatches = 100;
/** The timeout of each statement that writes reports or counts. */
const statementTimeoutMs = 5_000;
/** How long a shutdown waits for the last reports to be written. */
const closeTimeoutMs = 1_000;

/** The receivers' reports and channels' counts that one transaction writes. */
interface ReportBatch {
  readonly receivers: readonly ReceiverEntry[];
  readonly channels: ReadonlyMap<string, ChannelCount>;
  /** `performance.now()` in the middle of the time that the counts cover. */
  readonly at: number;
  /** Whether a success among the reports may end an outage of the email handlers' relay. */
  readonly mayEndRelayOutage?: boolean;
}

/**
 * Writes the health of receivers and the counts of attempts, in batches. Doing so in the statement that stores an
 * outcome would cost each delivery a fifth more WAL. A process that is killed loses the counts of its last seconds,
 * never a delivery.
 */
@Injectable()
export class ReceiverReports implements SendSubscriber {
  private readonly logger = new DeliveriesLogger();
  /** The outcomes of this process's attempts that have not been written yet. */
  private readonly tally = new ReceiverTally();
  private readonly statements: Record<'failing' | 'relay', string>;
  private readonly loop = new Loop(() => this.writeDue());
  /** The batches that wait to be written, oldest first. */
  private unwritten: ReportBatch[] = [];
  private countsWrittenAt = -Infinity;
  private receiversWrittenAt = performance.now();
  /** The number of failures of each failing receiver according to all processes, by channel and lane. */
  private failing = new Map<string, number>();
  /** The `performance.now()` at which the list of failing receivers was last updated. */
  private failingReadAt = -Infinity;
  /** The `performance.now()` at which the list of failing receivers was last read in full. */
  private allFailingReadAt = -Infinity;
  /** The channels that the last full read of failing receivers covered. */
  private fullyReadChannels: readonly string[] = [];
  /** Whether this process has learned of a failing email handler since it last reported an accepted email. */
  private mayRelayBeDown = false;
  /** Whether a failed write has been logged since the last successful one. */
  private hasLoggedWriteError = false;

  constructor(
    private readonly database: OwnDatabase,
    { schema }: Queue,
    observer: AttemptObserver,
    private readonly catchUps: CatchUps,
    private readonly samples: BacklogSamples,
  ) {
    observer.subscribe(this);
    observer.onFlush(() => this.flush());
    this.statements = {
      failing: failingReceiversSql(schema),
      relay: endedRelayOutagesSql(schema),
    };
  }

  /** Counts a finished attempt, and schedules a write. */
  add(ended: EndedSend): void {
    this.tally.add(ended);
    this.loop.wake(writeDelayMs);
  }

  /** Writes all collected reports and counts now. */
  async flush(): Promise<void> {
    await this.loop.runOnce.running;
    this.receiversWrittenAt = -Infinity;
    this.countsWrittenAt = -Infinity;
    this.samples.forgetTimes();
    await this.loop.runOnce();
  }

  /** Writes the remaining reports and counts at shutdown, before the connections are closed. */
  async close(): Promise<void> {
    await withTimeout(closeTimeoutMs, Promise.all([this.loop.stop(), this.samples.stop(), this.flush()]));
  }

  /** Writes the reports and counts whose time has come, and schedules another run while any remain. */
  private async writeDue(): Promise<void> {
    try {
      const now = performance.now();
      const channels = this.tally.channelNames();
      if (channels.length > 0 && now - this.failingReadAt > countsIntervalMs) {
        await this.refreshFailingReceivers(channels);
      }
      this.batchDueReports(now);
      for (let batch = this.unwritten[0]; batch; batch = this.unwritten[0]) await this.writeBatch(batch);
      this.hasLoggedWriteError = false;
    } catch (error) {
      // Claims report an outage. Other errors, such as a missing GRANT, concern only these tables.
      if (!isOutage(error) && !this.hasLoggedWriteError) {
        this.hasLoggedWriteError = true;
        this.logger.warn(
          `The health of receivers could not be written (${codeOf(error)}), so the dashboard is not up to date.`,
        );
      }
      // Such an error can last for weeks, in which the tally would collect every lane. The oldest batches are dropped.
      if (!isOutage(error)) this.batchDueReports(performance.now());
      this.unwritten = this.unwritten.slice(-maxUnwrittenBatches);
    }
    if (!this.tally.isEmpty || this.unwritten.length > 0) this.loop.wake(writeDelayMs);
  }

  /**
   * Updates the list of failing receivers from the database: in full every ten minutes, and otherwise only with new
   * ones.
   */
  private async refreshFailingReceivers(channels: readonly string[]): Promise<void> {
    const now = performance.now();
    const isFullRead =
      now - this.allFailingReadAt >= fullReadIntervalMs ||
      channels.some((channel) => !this.fullyReadChannels.includes(channel));
    const rows = await this.database.rows<{ channel: string; lane: string; failures: number }>(
      this.statements.failing,
      [channels, isFullRead ? null : now - this.failingReadAt + failingOverlapMs],
    );
    if (isFullRead) {
      this.failing = new Map();
      this.fullyReadChannels = channels;
      this.allFailingReadAt = now;
    }
    for (const row of rows) this.failing.set(receiverKey(row), row.failures);
    this.mayRelayBeDown ||= rows.some(({ channel }) => channel === emailHandlersChannel);
    this.failingReadAt = now;
  }

  /** Moves the reports and counts that must be written now from the tally into batches. */
  private batchDueReports(now: number): void {
    const all = now - this.receiversWrittenAt >= receiversIntervalMs;
    const receivers = this.tally.takeReceivers((report) => all || this.changesFailingState(report));
    const counts = now - this.countsWrittenAt >= countsIntervalMs;
    const channels = counts ? this.tally.takeChannels() : new Map<string, ChannelCount>();
    if (all) this.receiversWrittenAt = now;
    if (counts) this.countsWrittenAt = now;
    for (let from = 0; from < receivers.length; from += batchSize) {
      const part = receivers.slice(from, from + batchSize);
      this.unwritten.push({ receivers: part, channels: new Map(), at: now, mayEndRelayOutage: this.mayRelayBeDown });
    }
    if (channels.size > 0) this.unwritten.push({ receivers: [], channels, at: now - countsIntervalMs / 2 });
    if (receivers.some(({ report }) => hasAcceptedEmail(report))) this.mayRelayBeDown = false;
    for (const { report } of receivers) {
      this.mayRelayBeDown ||= report.channel === emailHandlersChannel && report.failingSince !== undefined;
      if (report.failingSince === undefined) this.failing.delete(receiverKey(report));
      else this.failing.set(receiverKey(report), (this.failing.get(receiverKey(report)) ?? 0) + report.failures);
    }
  }

  /**
   * Whether a report shows that its receiver starts or stops failing, and so must be written at once. Three failures in
   * a row count as an outage, so that applies to each of the first three. A success ends an outage even if failures
   * follow it, and that of one email handler ends those of the others.
   */
  private changesFailingState(report: ReceiverReport): boolean {
    const known = this.failing.get(receiverKey(report));
    if (this.mayRelayBeDown && hasAcceptedEmail(report)) return true;
    if (known === undefined) return report.failingSince !== undefined;
    return report.firstSuccess !== undefined || known < 3;
  }

  /** Writes the oldest batch in one transaction, removes it from the backlog, and samples its channels' workload. */
  private async writeBatch(batch: ReportBatch): Promise<void> {
    let isDone = false;
    let outages: readonly EndedOutage[] = [];
    try {
      await this.database.transaction(async (run) => {
        if (batch.receivers.length > 0) outages = await this.mergeReceivers(run, batch);
        await run(addCountsSql, countParameters(batch));
        isDone = true;
      }, statementTimeoutMs);
    } catch (error) {
      // If only the answer to the commit is missing, the batch may be stored. It must not be counted twice.
      if (!isDone) throw error;
    }
    this.unwritten.shift();
    for (const outage of outages) this.catchUps.begin(outage);
    await this.samples.sampleActive([...batch.channels.keys()]);
  }

  /** Stores the reports of a batch, and returns the outages that their successes have ended. */
  private async mergeReceivers(run: SqlRunner, { receivers, mayEndRelayOutage }: ReportBatch): Promise<EndedOutage[]> {
    const accepted = mayEndRelayOutage ? receivers.map(({ report }) => report).filter(hasAcceptedEmail) : [];
    const lanes = accepted.map(({ lane }) => lane);
    const ageMs = performance.now() - Math.min(...accepted.map(({ firstSuccess }) => firstSuccess!));
    const ofRelay = accepted.length > 0 ? await run<EndedOutage>(this.statements.relay, [lanes, ageMs]) : [];
    const ofReceivers: EndedOutage[] = await run(mergeReceiversSql, reportParameters(receivers));
    return [...ofRelay, ...ofReceivers];
  }
}

/** Whether a report is that of an email handler, and has a success. */
const hasAcceptedEmail = ({ channel, firstSuccess }: ReceiverReport): boolean =>
  channel === emailHandlersChannel && firstSuccess !== undefined;

/** Returns the key of a receiver in the map of failing receivers. */
const receiverKey = ({ channel, lane }: { readonly channel: string; readonly lane: string }): string =>
  `${channel} ${lane}`;

/** Returns the parameters of {@link mergeReceiversSql} for these receivers: one array per column. */
export function reportParameters(receivers: readonly ReceiverEntry[]): ValuesOf<typeof mergeReceiversSql> {
  const now = performance.now();
  const reports = receivers.map(({ report }) => report);
  const column = <T>(pick: (report: ReceiverReport) => T): T[] => reports.map(pick);
  const age = (pick: (report: ReceiverReport) => number | undefined): (number | null)[] =>
    reports.map((report) => {
      const at = pick(report);
      return at === undefined ? null : now - at;
    });
  return {
    channels: column(({ channel }) => channel),
    lanes: column(({ lane }) => lane),
    deliveryIds: column(({ deliveryId }) => deliveryId),
    failingSince: age(({ failingSince }) => failingSince),
    failures: column(({ failures }) => failures),
    failuresBefore: column(({ failuresBefore }) => failuresBefore),
    firstSuccess: age(({ firstSuccess }) => firstSuccess),
    lastSuccess: age(({ lastSuccess }) => lastSuccess),
    lastFailure: age(({ lastFailure }) => lastFailure),
    lastRetry: age(({ lastRetry }) => lastRetry),
    errors: column(({ error }) => error ?? null),
    errorsDiffer: column(({ errorsDiffer }) => errorsDiffer),
  };
}

/** Returns the parameters of {@link addCountsSql} for the attempts of a batch, by channel, handler and lane. */
function countParameters({ receivers, channels, at }: ReportBatch): ValuesOf<typeof addCountsSql> {
  const lanes = receivers.filter(({ report }) => report.lane !== '' && !hasHandlers(report.channel));
  const rows: { channel: string; lane: string; count: AttemptCount & Partial<ChannelCount> }[] = [
    ...[...channels].map(([channel, count]) => ({ channel, lane: '', count })),
    ...[...channels].flatMap(([channel, { handlers }]) =>
      [...handlers].map(([name, count]) => ({ channel, lane: name, count })),
    ),
    ...lanes.map(({ report: { channel, lane }, count }) => ({ channel, lane, count })),
  ];
  return {
    channels: rows.map(({ channel }) => channel),
    lanes: rows.map(({ lane }) => lane),
    ageMs: performance.now() - at,
    succeeded: rows.map(({ count }) => count.succeeded),
    retried: rows.map(({ count }) => count.retried),
    failed: rows.map(({ count }) => count.failed),
    tookMs: rows.map(({ count }) => Math.round(count.took)),
    delays: rows.map(({ count }) => arrayLiteral(count.delays)),
    deliveryTimes: rows.map(({ count }) => arrayLiteral(count.deliveryTimes)),
  };
}

const arrayLiteral = (histogram: readonly number[] | undefined): string | null =>
  histogram ? `{${histogram.join()}}` : null;
