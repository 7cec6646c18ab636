// After a check of the first line has taken too long, the remaining ones get one second each. The line says that the
// database answers too slowly only if the counts themselves take too long.
import {
  type Backlog,
  Backlogs,
  backlogsSql,
  causeOf,
  maxCountedDeliveries,
  overdueSql,
  type Part,
  type QueueCounter,
  readInBulk,
  readInSteps,
  senderTroubleSql,
  type StuckRow,
  stuckSql,
} from '../../../../../monitoring/src';
import {
  type ChannelRegistry,
  emailHandlersChannel,
  findMismatches,
  handlerChannels,
  handlersChannel,
  isHold,
  type OwnDatabase,
  preparedOf,
  queuedEmailHandler,
  RequestTimeoutError,
  type SqlRunner,
  webhooksChannel,
} from '../../../../../queue/src';
import { minuteMs, secondMs } from '../../../../../utils/src';
import { readPauses } from '../../../reading/channels/pause-list';
import { overdueTicksSql, type ScheduleTrouble } from '../../../reading/schedule/schedules.sql';
import { earliest } from '../lists';
import type { ReceiverKey } from '../../../core/receiver';
import { manyReceivers, minBacklog } from '../thresholds';
import { leftoverRetriesSql } from './leftover-retries.sql';
import type { ChannelFacts, Facts, FailingFacts, LaggingFacts, MinuteFacts } from './facts';
import {
  dyingProcessesSql,
  failingSql,
  isSendingSql,
  lastHourSql,
  newlyFailingSql,
  overviewSql,
  selfPausesSql,
  receiverActivitySql,
  recoveredSql,
  runnersSql,
  withoutHooksSql,
} from './facts.sql';
import { loopsSql } from './loops.sql';
import { lostWebhooksSql } from '../../../built-in-channels/judging/lost-webhooks.sql';
import { readLostWork, readWaitingWork } from './application-work';
import { firstEmailExpirySql, lostCopiesSql, unsentEmailsSql } from '../../../built-in-channels/judging/emails.sql';
import { replaysSql } from './application-work.sql';
import { errorPlacesSql } from './error-places.sql';
import { addLaneCounts, channelCountsOf, type LaneCounts } from './backlog-counts';
import { laggingSql } from './lagging.sql';
import { pacedSql } from './paced.sql';
import { retriesSql } from './retries.sql';

/** How long a delivery may be due before workers count as late. */
const overdueAfterMs = 30_000;
/** The maximum number of paused lanes whose deliveries are counted. */
const maxCountedPausedLanes = 50;
/** The number of pending deliveries from which the statements that count them read in bulk. */
const bulkReadThreshold = 1_000;
/** The timeout of each statement that reads facts. */
const statementTimeoutMs = 3_000;
/** The timeout of the remaining statements after one has timed out, since one locked table can hold up many. */
const reducedTimeoutMs = 1_000;
/** The lease that is assumed for a channel that this process doesn't have. */
const assumedLeaseMs = 60_000;

/** What the metrics' counter has just read, so that it isn't read twice. */
export type CounterResults = Pick<QueueCounter, 'backlogs' | 'stuck' | 'troubles'>;

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

/** The facts that come from the tables alone. */
export interface StoredFacts extends Writable<Omit<Facts, 'channels' | 'stuck' | 'obstacles' | 'omitted'>> {
  channels: (Writable<ChannelFacts> & ChannelRow & { dueSince: Date | null })[];
  stuck: StuckRow[];
  omitted: string[];
}

/**
 * One reading of the tables. The counts and pauses come first, and decide which checks are needed, so an idle queue
 * takes few statements. A check that takes too long is listed in `omitted`.
 */
export class FactsReading {
  /** The first row of the first statement, whose flags say which checks are needed. */
  private overview!: OverviewRow;
  /** Whether so many deliveries are pending that they are counted in bulk. */
  private hasLargeBacklog = false;
  /** The counts of the channels that have pending deliveries. */
  private readonly backlogs = new Backlogs();
  /** The facts that have been read so far. Each check fills in its part. */
  private readonly facts: StoredFacts = {
    now: new Date(),
    channels: [],
    failing: [],
    refusing: [],
    lost: [],
    lostWebhooks: [],
    waiting: [],
    replays: [],
    errorPlaces: [],
    overdueTicks: [],
    loops: [],
    areProcessesDying: false,
    withoutHooks: [],
    unsentEmails: [],
    lostCopies: [],
    newlyFailing: [],
    retries: [],
    recovered: [],
    stuck: [],
    mismatches: [],
    runners: [],
    senders: [],
    ownPauses: [],
    lagging: [],
    paced: [],
    leftoverRetries: [],
    pauses: [],
    omitted: [],
  };

  /** @param counterResults is only passed by the gauge, which needs neither the last hour nor errors' source lines */
  constructor(
    private readonly schema: string,
    private readonly registry: ChannelRegistry,
    private readonly counterResults?: CounterResults,
  ) {}

  /** Reads the counts, runs all checks, and returns the facts. */
  async read(database: OwnDatabase): Promise<StoredFacts> {
    const parts: Part[] = [
      { read: (run) => this.readOverview(run) },
      this.check('blocked keys', (run) => this.countBacklogs(run, { isRough: false })),
      // No check can do without the counts. If they took too long, a rough count may still end in time.
      { read: (run) => this.countBacklogs(run, { isRough: true }) },
      ...this.checks(),
      // The retries change only words, and no severity, so a timeout is no omitted check.
      { read: (run) => this.readRetries(run), onError: rethrowUnlessTimeout },
    ];
    await readInSteps(database, parts, statementTimeoutMs, reducedTimeoutMs);
    return this.facts;
  }

  /**
   * Returns all checks in the order in which they run. Lost and late work come before their explanations, because later
   * checks have less time after a timeout.
   */
  private checks(): Part[] {
    const { facts, schema } = this;
    const hasAny = (count: 'failed' | 'waiting'): boolean => facts.channels.some((channel) => channel[count] > 0);
    return [
      this.check('lost work', async (run) => {
        facts.lost = await readLostWork(run, schema, facts.channels);
        const hasFailedWebhooks = facts.channels.some(
          ({ channel, failed }) => channel === webhooksChannel && failed > 0,
        );
        if (hasFailedWebhooks) facts.lostWebhooks = await run(lostWebhooksSql(schema));
      }),
      this.check('late work', async (run) => {
        facts.waiting = await readWaitingWork(run, schema, facts, this.backlogs);
      }),
      this.check('overdue ticks', async (run) => {
        const { hasDueTicks, mayReadProcesses, scheduleTroubles } = this.overview;
        facts.scheduleTroubles = scheduleTroubles;
        if (hasDueTicks && mayReadProcesses) facts.overdueTicks = await run(overdueTicksSql(schema));
      }),
      this.check('stopped workers', (run) => this.readOverdue(run)),
      this.check('failing receivers', async (run) => {
        if (!this.overview.hasFailing) return;
        await this.readFailing(run);
        if (hasAny('failed') || hasAny('waiting')) facts.newlyFailing = await run(newlyFailingSql(schema));
      }),
      this.check('missing handlers', async (run) => {
        if (this.overview.mayReadProcesses) facts.mismatches = await findMismatches(run, schema);
      }),
      this.check('refused senders', async (run) => {
        if (this.overview.mayReadSenders && !this.counterResults?.troubles?.areSendersFine) {
          facts.senders = await run(senderTroubleSql(schema));
        }
      }),
      this.check('paused deliveries', (run) => this.readPaused(run)),
      this.check('slow receivers', (run) => this.readLagging(run)),
      this.check('rate limits', (run) => this.readPaced(run)),
      this.check('past outages', async (run) => {
        if (hasAny('failed')) facts.recovered = await run(recoveredSql(schema));
        if (hasAny('waiting')) facts.leftoverRetries = await this.backlogRunner(run)(leftoverRetriesSql(schema));
      }),
      this.check('endless loops', async (run) => {
        const mayLoop = facts.channels.some(
          ({ channel, waiting }) => preparedOf(channel) === handlersChannel && waiting > 0,
        );
        if (mayLoop) facts.loops = await run(loopsSql(schema));
      }),
      this.check('stopped processes', async (run) => {
        if (facts.waiting.some(({ handler }) => handler)) facts.runners = await run(runnersSql(schema));
        if (facts.waiting.some(({ crashes }) => crashes > 0)) {
          facts.areProcessesDying = (await run(dyingProcessesSql(schema))).length > 0;
          facts.withoutHooks = await run(withoutHooksSql(schema));
        }
      }),
      this.check('replays', async (run) => {
        const queues = facts.waiting.filter(({ handler, queuedSince }) => handler && this.ageMs(queuedSince) > 0);
        if (queues.length > 0) {
          facts.replays = await run(replaysSql(schema), [earliest(queues.map(({ since }) => since))]);
        }
      }),
      this.check(stuckCheckName, (run) => this.readStuck(run)),
      this.check('places of errors', (run) => this.readErrorPlaces(run)),
      this.check('unsent emails', async (run) => {
        const hasEmails = facts.channels.some(({ channel, isEmpty }) => channel === emailHandlersChannel && !isEmpty);
        if (hasEmails) facts.unsentEmails = await run(unsentEmailsSql(schema));
        // An email channel can have any name.
        const mayHaveEmails = facts.channels
          .filter(({ channel, isEmpty }) => !isEmpty && channel !== handlersChannel && channel !== webhooksChannel)
          .map(({ channel }) => channel);
        if (mayHaveEmails.length > 0) facts.lostCopies = await run(lostCopiesSql(schema), [mayHaveEmails]);
      }),
    ];
  }

  /** Defines a check whose name is listed in `omitted` if it times out. Any other error fails the whole reading. */
  private check(name: string, read: Part['read']): Required<Part> {
    const onError = (error: unknown): void => {
      rethrowUnlessTimeout(error);
      this.facts.omitted.push(name);
    };
    return { read, onError };
  }

  /**
   * Returns the function that runs the statements that count a backlog. A large backlog is read in bulk, because until
   * a vacuum its index alone can't tell which rows are visible.
   */
  private backlogRunner(run: SqlRunner): SqlRunner {
    return this.hasLargeBacklog ? (sql, values) => readInBulk(run, sql, values) : run;
  }

  /** Reads the channels, the last hour and the pauses, on which all checks depend. */
  private async readOverview(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const localChannels = this.registry.all();
    const values = [localChannels.map(({ name }) => name), `${schema}.webhook_senders`];
    const allRows = await run<OverviewRow & ChannelRow>(overviewSql(schema, bulkReadThreshold), values);
    this.hasLargeBacklog = allRows[0]!.isLarge;
    const rows = allRows.filter(({ channel }) => channel);
    this.overview = allRows[0]!;
    const minutes = this.counterResults ? [] : await run<MinuteRow>(lastHourSql(schema), [channelNames(rows)]);
    facts.now = this.overview.at;
    facts.channels = rows.map((row) => ({
      ...row,
      ...channelCountsOf(undefined, row.nextLaneCheck),
      limits: localChannels.find(({ name }) => name === row.channel),
      overdue: 0,
      isSending: true,
      minutes: minutes.filter(({ channel }) => channel === row.channel),
      knownReceivers: 0,
      successes: [],
    }));
    if (!this.overview.hasPauses) return;
    facts.pauses = (await readPauses(run, schema)).map((pause) => ({ ...pause, waiting: 0 }));
    facts.ownPauses = await run(selfPausesSql(schema));
  }

  /** Counts the pending deliveries of the channels that neither this reading nor the metrics' counter has counted. */
  private async countBacklogs(run: SqlRunner, { isRough }: { isRough: boolean }): Promise<void> {
    const { backlogs } = this;
    const channels = this.facts.channels.filter(
      ({ channel, hasPending }) => hasPending && !backlogs.ofChannel(channel),
    );
    backlogs.add(channels.flatMap(({ channel }) => this.counterResults?.backlogs.ofChannel(channel) ?? []));
    const uncounted = channelNames(channels).filter((channel) => !backlogs.ofChannel(channel));
    if (uncounted.length > 0) {
      const text = backlogsSql(this.schema, { limit: maxCountedDeliveries, isRough });
      const [row] = await this.backlogRunner(run)<{ backlogs: Backlog[] }>(text, [uncounted]);
      backlogs.add(row!.backlogs);
    }
    for (const row of this.facts.channels) {
      Object.assign(row, channelCountsOf(backlogs.ofChannel(row.channel), row.nextLaneCheck));
    }
  }

  /** Adds to each of these receivers what waits for it. */
  private withCounts<Row extends ReceiverKey>(run: SqlRunner, rows: readonly Row[]): Promise<(Row & LaneCounts)[]> {
    return addLaneCounts(this.backlogRunner(run), this.schema, this.backlogs, rows);
  }

  /**
   * Reads how long each channel has kept a due delivery waiting, and whether it is sending. That reads the first
   * delivery of each lane, which is only worth it if something may be late.
   */
  private async readOverdue(run: SqlRunner): Promise<void> {
    const readSeconds = async (channel: string): Promise<number> => {
      const [late] = await run<{ overdue: number | null }>(overdueSql(this.schema), [channel]);
      return Math.max(0, late!.overdue ?? 0);
    };
    const mayBeLate = this.facts.channels.filter(({ dueSince }) => this.ageMs(dueSince) > overdueAfterMs);
    for (const counts of mayBeLate) {
      const seconds = this.backlogs.ofChannel(counts.channel)?.overdueSeconds ?? (await readSeconds(counts.channel));
      const windowMs = Math.max(overdueAfterMs, counts.limits?.lease ?? assumedLeaseMs);
      const [activity] = await run<{ sending: boolean }>(isSendingSql(this.schema), [counts.channel, windowMs]);
      counts.overdue = seconds * secondMs;
      counts.isSending = activity!.sending;
    }
  }

  /** Reads the receivers that are down or refuse messages. Where many are down, it also reads how the others do. */
  private async readFailing(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const counted = await this.withCounts(run, await run<FailingRow>(failingSql(schema)));
    const rows = await this.withEmailExpiry(run, counted);
    const largestFirst = rows.toSorted((a, b) => b.waiting - a.waiting);
    const receivers = largestFirst.map((row) => ({
      ...row,
      cause: causeOf(row.error ?? '', this.registry.getDescriber(row.channel)?.disabledErrors),
    }));
    // A receiver that is disabled needs no further attempts as proof.
    const isDownOrDisabled = ({ isDown, cause }: FailingRow & FailingFacts): boolean => isDown || cause === 'disabled';
    const failing = receivers.filter(isDownOrDisabled);
    const withManyFailing = facts.channels.filter(
      ({ channel }) => failing.filter((receiver) => receiver.channel === channel).length >= manyReceivers,
    );
    if (withManyFailing.length > 0) {
      const values = [channelNames(withManyFailing), failing.length];
      const activities = await run<ReceiverActivityRow>(receiverActivitySql(schema), values);
      for (const counts of withManyFailing) {
        const activity = activities.find(({ channel }) => channel === counts.channel);
        counts.knownReceivers = activity?.known ?? 0;
        counts.successes = activity?.successes ?? [];
      }
    }
    facts.failing = failing;
    facts.refusing = receivers.filter((receiver) => !isDownOrDisabled(receiver) && receiver.waiting > 0);
  }

  /** Counts the first `expiresAt` of the queued emails as the deadline of their lane, if that lane is failing. */
  private async withEmailExpiry<Row extends FailingRow>(run: SqlRunner, rows: readonly Row[]): Promise<readonly Row[]> {
    const queued = rows.find(({ channel, lane }) => channel === emailHandlersChannel && lane === queuedEmailHandler);
    // The metrics need only the severity, which an expiry doesn't change.
    if (!queued || this.counterResults) return rows;
    const [first] = await this.backlogRunner(run)<{ expiresAtMs: number | null }>(firstEmailExpirySql(this.schema));
    if (first!.expiresAtMs === null) return rows;
    const deadline = earliest([queued.deadline, new Date(first!.expiresAtMs)]);
    return rows.map((row) => (row === queued ? { ...row, deadline } : row));
  }

  /** Counts the deliveries that wait in paused lanes. */
  private async readPaused(run: SqlRunner): Promise<void> {
    const { facts } = this;
    const lanes = facts.pauses
      .filter(({ lane, reason }) => lane !== null && !isHold(reason))
      .slice(0, maxCountedPausedLanes);
    if (lanes.length === 0) return;
    const rows = await this.withCounts(run, lanes);
    facts.pauses = facts.pauses.map((pause) => {
      const row = rows.find(({ channel, lane }) => channel === pause.channel && lane === pause.lane);
      return { ...pause, waiting: row?.waiting ?? 0 };
    });
  }

  /** Reads the receivers that are behind, in channels whose lanes may have waited for over a minute. */
  private async readLagging(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const mayLag = ({ channel, oldest, waiting }: ChannelFacts): boolean => {
      const withoutLane = facts.waiting.find((work) => work.channel === channel && work.key === '');
      return this.ageMs(oldest) > minuteMs && withoutLane?.waiting !== waiting;
    };
    for (const { channel } of facts.channels.filter(mayLag)) {
      const lanes = this.backlogs.ofChannel(channel)!.lanes.filter(({ pending }) => pending >= minBacklog);
      if (lanes.length === 0) continue;
      const values = [channel, JSON.stringify(lanes)];
      const rows = await this.backlogRunner(run)<Omit<LaggingFacts, 'waiting'>>(laggingSql(schema), values);
      const counted = await this.withCounts(run, rows);
      facts.lagging = [...facts.lagging, ...rows.map((row, index) => ({ ...row, waiting: counted[index]!.waiting }))];
    }
  }

  /** Reads which of the receivers that are behind wait for a rate limit. */
  private async readPaced(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const withoutLane = facts.waiting.filter(({ key }) => key === '').map(({ channel }) => ({ channel, lane: null }));
    const receivers = [...facts.lagging, ...withoutLane];
    if (receivers.length === 0) return;
    facts.paced = await run(pacedSql(schema), [channelNames(receivers), receivers.map(({ lane }) => lane)]);
  }

  /** Reads the stuck deliveries of the channels that may have some, unless the counter has just read them. */
  private async readStuck(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const counted = this.counterResults?.stuck;
    if (counted && !counted.rows) {
      facts.omitted.push(stuckCheckName);
      return;
    }
    facts.stuck = [...(counted?.rows ?? [])];
    const mayHaveStuck = ({ pending, failed, waiting, failedLately, hasStreaks }: ChannelFacts): boolean =>
      hasStreaks || waiting + failedLately > 0 || (pending > 0 && failed > 0);
    const uncounted = facts.channels.filter(mayHaveStuck).filter(({ channel }) => !counted?.channels.includes(channel));
    if (uncounted.length > 0) {
      facts.stuck = facts.stuck.concat(await readInBulk<StuckRow>(run, stuckSql(schema), [channelNames(uncounted)]));
    }
  }

  /** Reads where in their code the handlers throw the errors that the earlier checks have found. */
  private async readErrorPlaces(run: SqlRunner): Promise<void> {
    const { facts, schema } = this;
    const failures = [...facts.lost, ...facts.failing, ...facts.stuck].filter(({ channel }) =>
      handlerChannels.includes(channel),
    );
    if (failures.length > 0 && !this.counterResults) {
      facts.errorPlaces = await run(errorPlacesSql(schema), [
        channelNames(failures),
        failures.map(({ error }) => error),
      ]);
    }
  }

  /** Reads what is being retried in the channels in which deliveries wait. */
  private async readRetries(run: SqlRunner): Promise<void> {
    const channels = channelNames(this.facts.channels.filter(({ waiting }) => waiting > 0));
    if (channels.length === 0) return;
    this.facts.lacksRetries = true;
    if (this.counterResults) return;
    this.facts.retries = await run(retriesSql(this.schema), [channels]);
    this.facts.lacksRetries = false;
  }

  /** Returns how long before this reading a time was, or 0 if there is no time. */
  private ageMs(time: Date | null): number {
    return time === null ? 0 : this.facts.now.getTime() - time.getTime();
  }
}

/** The name under which the check for stuck deliveries is listed in `omitted`. */
const stuckCheckName = 'stuck deliveries';

function rethrowUnlessTimeout(error: unknown): void {
  if (!(error instanceof RequestTimeoutError)) throw error;
}

const channelNames = (list: readonly { readonly channel: string }[]): string[] => list.map(({ channel }) => channel);

/** The columns of `overviewSql` that are the same in each row: the time, and flags that say which checks are needed. */
interface OverviewRow {
  readonly at: Date;
  readonly isLarge: boolean;
  readonly hasPauses: boolean;
  readonly hasFailing: boolean;
  readonly hasDueTicks: boolean;
  readonly scheduleTroubles: readonly ScheduleTrouble[];
  readonly mayReadProcesses: boolean;
  readonly mayReadSenders: boolean;
}

/** The columns of `overviewSql` that describe one channel. */
interface ChannelRow extends Pick<
  ChannelFacts,
  'channel' | 'failed' | 'failedLately' | 'isEmpty' | 'hasStreaks' | 'plans'
> {
  readonly hasPending: boolean;
  /** The earliest time at which workers should check a held lane again. */
  readonly nextLaneCheck: Date | null;
}

/** A row of `lastHourSql`: the counts of one channel in one minute. */
interface MinuteRow extends MinuteFacts {
  readonly channel: string;
}

/** A row of `failingSql`: a receiver that is down, or has begun to fail. */
interface FailingRow extends Omit<FailingFacts, 'cause' | keyof LaneCounts> {
  readonly isDown: boolean;
}

/** A row of `receiverActivitySql`: how many receivers a channel has, and when the working ones last succeeded. */
interface ReceiverActivityRow {
  readonly channel: string;
  readonly known: number;
  readonly successes: readonly number[] | null;
}
