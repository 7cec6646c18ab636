import {
  causeOf,
  overdueSql,
  type Part,
  type QueueCounter,
  readInBulk,
  readInParts,
  senderTroubleSql,
  type StuckRow,
  stuckSql,
} from '../../../../monitoring/src';
import {
  type ChannelRegistry,
  codeOf,
  findMismatches,
  handlerChannels,
  handlersChannel,
  isHold,
  type OwnDatabase,
  preparedOf,
  RequestTimeoutError,
  type WorkerStatement,
} from '../../../../queue/src';
import { readPauses } from '../../change/pauses';
import { overdueTicksSql } from '../../schedule/schedules.sql';
import type { ChannelFacts, Facts, FailingFacts, LaggingFacts, MinuteFacts } from './facts';
import {
  receiverActivitySql,
  blockedInChannelsSql,
  dyingProcessesSql,
  failingSql,
  isSendingSql,
  lastHourSql,
  overviewSql,
  ownPausesSql,
  recoveredSql,
  runnersSql,
  newlyFailingSql,
  waitingInLanesSql,
  withoutHooksSql,
} from './facts.sql';
import { earliest, many, minuteMs } from '../rules/finding';
import { loopsSql } from './loops.sql';
import { readLostWork, readWaitingWork } from './own-work';
import { replaysSql } from './own-work.sql';
import { errorPlacesSql } from './places.sql';
import { leftoverRetriesSql } from './back.sql';
import { laggingSql } from './working-receivers.sql';

/** How long a delivery may be due before workers count as late, in ms. */
const overdueAfterMs = 30_000;
/** Maximum number of paused lanes whose deliveries are counted. */
const maxCountedPausedLanes = 50;
/** From this many pending deliveries, counts may read them in bulk. */
const bulkReadThreshold = 1_000;
/** Timeout of a statement in ms, and the same after one has run into it. */
const [statementTimeoutMs, reducedTimeoutMs] = [3_000, 1_000];

/** What the counter of the metrics has just read. */
export type CounterResults = Pick<QueueCounter, 'stuck' | 'troubles'>;

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

/** The facts that come from the tables alone. */
export interface StoredFacts extends Writable<Omit<Facts, 'channels' | 'stuck' | 'obstacles' | 'omitted'>> {
  channels: (Writable<ChannelFacts> & ChannelRow)[];
  stuck: StuckRow[];
  omitted: string[];
}

/**
 * One reading of the tables. The counts and pauses come first, and decide which checks are needed, so an idle queue
 * takes few statements. A check that takes too long is listed in `omitted`.
 */
export class FactsReading {
  private overview!: OverviewRow;
  private hasLargeBacklog = false;
  private readonly facts: StoredFacts = {
    now: new Date(),
    channels: [],
    failing: [],
    refusing: [],
    lost: [],
    waiting: [],
    replays: [],
    places: [],
    overdueTicks: [],
    loops: [],
    areProcessesDying: false,
    withoutHooks: [],
    stumbling: [],
    recovered: [],
    stuck: [],
    mismatches: [],
    runners: [],
    senders: [],
    ownPauses: [],
    lagging: [],
    back: [],
    pauses: [],
    omitted: [],
  };

  /** @param counterResults only for the gauge, which also does without the last hour */
  constructor(
    private readonly schema: string,
    private readonly registry: ChannelRegistry,
    private readonly counterResults?: CounterResults,
  ) {}

  async read(database: OwnDatabase): Promise<StoredFacts> {
    await readInParts(database, [{ read: (run) => this.readCounts(run) }, ...this.checks()], statementTimeoutMs, reducedTimeoutMs);
    return this.facts;
  }

  /** Harm comes before its explanations, which have less time after a timeout. */
  private checks(): Part[] {
    const { facts, schema } = this;
    const has = (count: 'failed' | 'waiting'): boolean => facts.channels.some((each) => each[count] > 0);
    return [
      this.check('lost work', async (run) => {
        facts.lost = await readLostWork(run, schema, facts.channels);
      }),
      this.check('late work', async (run) => {
        facts.waiting = await readWaitingWork(run, this.backlogRunner(run), schema, facts.channels, facts.now);
      }),
      this.check('overdue ticks', async (run) => {
        const { hasDueTicks, mayReadProcesses } = this.overview;
        if (hasDueTicks && mayReadProcesses) facts.overdueTicks = await run(overdueTicksSql(schema));
      }),
      this.check('stopped workers', (run) => this.readOverdue(run)),
      this.check('failing receivers', async (run) => {
        if (!this.overview.hasFailing) return;
        await this.readFailing(run);
        if (has('failed') || has('waiting')) facts.stumbling = await run(newlyFailingSql(schema));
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
      this.check('past outages', async (run) => {
        if (has('failed')) facts.recovered = await run(recoveredSql(schema));
        if (has('waiting')) facts.back = await this.backlogRunner(run)(leftoverRetriesSql(schema));
      }),
      this.optionalCheck('endless loops', async (run) => {
        const mayLoop = facts.channels.some((each) => preparedOf(each.channel) === handlersChannel && each.waiting > 0);
        if (mayLoop) facts.loops = await run(loopsSql(schema));
      }),
      this.optionalCheck('stopped processes', async (run) => {
        if (facts.waiting.some(({ handler }) => handler)) facts.runners = await run(runnersSql(schema));
        if (facts.waiting.some(({ crashes }) => crashes > 0)) {
          facts.areProcessesDying = (await run(dyingProcessesSql(schema))).length > 0;
          facts.withoutHooks = await run(withoutHooksSql(schema));
        }
      }),
      this.optionalCheck('replays', async (run) => {
        const queues = facts.waiting.filter(({ handler, queuedSince }) => handler && this.ageMs(queuedSince) > 0);
        if (queues.length > 0) {
          facts.replays = await run(replaysSql(schema), [earliest(queues.map(({ since }) => since))]);
        }
      }),
      this.check('blocked keys', (run) => this.subtractBlocked(run)),
      this.optionalCheck(stuckCheckName, (run) => this.readStuck(run)),
      this.optionalCheck('places of errors', (run) => this.readPlaces(run)),
    ];
  }

  private check(name: string, read: Part['read']): Required<Part> {
    const onError = (error: unknown): void => {
      if (!(error instanceof RequestTimeoutError)) throw error;
      this.facts.omitted.push(name);
    };
    return { read, onError };
  }

  /** A check that roles with the grants of an earlier release do without (42501, insufficient_privilege). */
  private optionalCheck(name: string, read: Part['read']): Part {
    const { onError } = this.check(name, read);
    return { read, onError: (error) => (codeOf(error) === '42501' ? undefined : onError(error)) };
  }

  /** For statements that count a backlog. Until a vacuum, its index alone can't tell which of its rows are visible. */
  private backlogRunner(run: WorkerStatement): WorkerStatement {
    return this.hasLargeBacklog ? (text, values = []) => readInBulk(run, text, values) : run;
  }

  private async readCounts(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const known = this.registry.all();
    const values = [known.map(({ name }) => name), `${schema}.webhook_senders`];
    let all = await run<OverviewRow & ChannelRow>(overviewSql(schema, bulkReadThreshold), values);
    this.hasLargeBacklog = all[0]!.isLarge;
    if (this.hasLargeBacklog) all = await readInBulk(run, overviewSql(schema), values);
    const rows = all.filter(({ channel }) => channel);
    this.overview = all[0]!;
    const minutes = this.counterResults ? [] : await run<MinuteRow>(lastHourSql(schema), [channelNames(rows)]);
    facts.now = this.overview.at;
    facts.channels = rows.map((row) => ({
      ...row,
      limits: known.find(({ name }) => name === row.channel),
      overdue: 0,
      isSending: true,
      minutes: minutes.filter(({ channel }) => channel === row.channel),
      knownReceivers: 0,
      successes: [],
    }));
    if (!this.overview.hasPauses) return;
    facts.pauses = (await readPauses(run, schema)).map((pause) => ({ ...pause, waiting: 0 }));
    facts.ownPauses = await run(ownPausesSql(schema));
  }

  /** This reads the first delivery of each lane, which is only worth it if something may be late. */
  private async readOverdue(run: WorkerStatement): Promise<void> {
    for (const each of this.facts.channels.filter(({ dueSince }) => this.ageMs(dueSince) > overdueAfterMs)) {
      const [late] = await run<{ overdue: number | null }>(overdueSql(this.schema), [each.channel]);
      const lately = Math.max(overdueAfterMs, each.limits?.lease ?? 60_000);
      const [sends] = await run<{ sending: boolean }>(isSendingSql(this.schema), [each.channel, lately]);
      each.overdue = Math.max(0, late!.overdue ?? 0) * 1_000;
      each.isSending = sends!.sending;
    }
  }

  private async readFailing(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const erring = (await this.backlogRunner(run)<FailingRow>(failingSql(schema))).map((row) => ({
      ...row,
      cause: causeOf(row.error ?? '', this.registry.describerOf(row.channel)?.disabledErrors),
    }));
    // A receiver that is switched off needs no further attempts as proof.
    const isOff = ({ cause }: FailingFacts): boolean => cause === 'disabled';
    const failing = erring.filter((each) => each.isDown || isOff(each));
    const crowded = facts.channels.filter(
      ({ channel }) => failing.filter((it) => it.channel === channel).length >= many,
    );
    const active =
      crowded.length === 0 ? [] : await run<ReceiverActivityRow>(receiverActivitySql(schema), [channelNames(crowded), failing.length]);
    for (const each of crowded) {
      const receivers = active.find(({ channel }) => channel === each.channel);
      each.knownReceivers = receivers?.known ?? 0;
      each.successes = receivers?.successes ?? [];
    }
    facts.failing = failing;
    facts.refusing = erring.filter((each) => !each.isDown && !isOff(each) && each.waiting > 0);
  }

  private async readPaused(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const lanes = facts.pauses.filter(({ lane, reason }) => lane !== null && !isHold(reason)).slice(0, maxCountedPausedLanes);
    if (lanes.length === 0) return;
    const rows = await this.backlogRunner(run)<PausedLaneRow>(waitingInLanesSql(schema), [
      channelNames(lanes),
      lanes.map(({ lane }) => lane),
    ]);
    facts.pauses = facts.pauses.map((pause) => {
      const row = rows.find(({ channel, lane }) => channel === pause.channel && lane === pause.lane);
      return { ...pause, waiting: row?.waiting ?? 0 };
    });
  }

  private async readLagging(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const mayLag = ({ channel, oldest, waiting }: ChannelFacts): boolean => {
      const withoutLane = facts.waiting.find((each) => each.channel === channel && each.key === '');
      return this.ageMs(oldest) > minuteMs && withoutLane?.waiting !== waiting;
    };
    for (const { channel } of facts.channels.filter(mayLag)) {
      facts.lagging = [...facts.lagging, ...(await this.backlogRunner(run)<LaggingFacts>(laggingSql(schema), [channel]))];
    }
  }

  /** Until now, `due` has included what waits in blocked keys. */
  private async subtractBlocked(run: WorkerStatement): Promise<void> {
    const some = this.facts.channels.filter(({ hasOrdered }) => hasOrdered);
    if (some.length === 0) return;
    const rows = await readInBulk<{ count: number }>(run, blockedInChannelsSql(this.schema), [channelNames(some)]);
    for (const [nth, each] of some.entries()) each.due = Math.max(0, each.due - rows[nth]!.count);
  }

  private async readStuck(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const counted = this.counterResults?.stuck;
    if (counted && !counted.rows) return void facts.omitted.push(stuckCheckName);
    facts.stuck = [...(counted?.rows ?? [])];
    const others = facts.channels.filter(
      ({ channel, pending, failed, waiting, failedLately, hasStreaks }) =>
        (hasStreaks || waiting + failedLately > 0 || (pending > 0 && failed > 0)) &&
        !counted?.channels.includes(channel),
    );
    if (others.length > 0) {
      facts.stuck = facts.stuck.concat(await readInBulk<StuckRow>(run, stuckSql(schema), [channelNames(others)]));
    }
  }

  private async readPlaces(run: WorkerStatement): Promise<void> {
    const { facts, schema } = this;
    const erring = [...facts.lost, ...facts.failing, ...facts.stuck].filter(({ channel }) =>
      handlerChannels.includes(channel),
    );
    if (erring.length > 0 && !this.counterResults) {
      facts.places = await run(errorPlacesSql(schema), [channelNames(erring), erring.map(({ error }) => error)]);
    }
  }

  private ageMs(time: Date | null): number {
    return time === null ? 0 : this.facts.now.getTime() - time.getTime();
  }
}

const stuckCheckName = 'stuck deliveries';

const channelNames = (list: readonly { readonly channel: string }[]): string[] => list.map(({ channel }) => channel);

interface OverviewRow {
  readonly at: Date;
  readonly isLarge: boolean;
  readonly hasPauses: boolean;
  readonly hasFailing: boolean;
  readonly hasDueTicks: boolean;
  readonly mayReadProcesses: boolean;
  readonly mayReadSenders: boolean;
}

interface ChannelRow extends Pick<
  ChannelFacts,
  'channel' | 'pending' | 'waiting' | 'oldest' | 'failed' | 'failedLately' | 'isEmpty' | 'hasStreaks' | 'plans'
> {
  due: number;
  readonly dueSince: Date | null;
  readonly hasOrdered: boolean;
}

interface MinuteRow extends MinuteFacts {
  readonly channel: string;
}

interface FailingRow extends Omit<FailingFacts, 'cause'> {
  readonly isDown: boolean;
}

interface ReceiverActivityRow {
  readonly channel: string;
  readonly known: number;
  readonly successes: readonly number[] | null;
}

interface PausedLaneRow {
  readonly channel: string;
  readonly lane: string;
  readonly waiting: number;
}
