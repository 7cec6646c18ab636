import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { overdueSql } from '../../../../../monitoring/src';
import {
  channelInWords,
  ChannelRegistry,
  DeliveryWorkers,
  everyChannel,
  handlerChannels,
  handlersChannel,
  incomingOf,
  Loop,
  type Obstacle,
  Obstacles,
  outboxPrefix,
  pausedAsCopy,
  pausedByOption,
  Queue,
  WorkerDatabase,
} from '../../../../../queue/src';
import { minuteMs, withTimeout } from '../../../../../utils/src';
import { waitingChannelsSql } from '../../../core/sql/pairs.sql';
import { isSendingSql } from './facts.sql';

/**
 * How often the tables are checked for pauses. With a longer `pollInterval`, they are only checked after polls, so that
 * an idle database can sleep.
 */
const checkIntervalMs = 2_000;
/** The minimum time between two checks for deliveries of channels that this process doesn't have. */
const unknownCheckIntervalMs = 30_000;
/**
 * How long a delivery of an unknown channel must be overdue before it is reported, in seconds. This is longer than a
 * deployment.
 */
export const unknownAfterSeconds = 60;
/** How long after its last attempt a channel still counts as being sent, so that its deletion isn't suggested. */
export const sendingWindowMs = 2 * minuteMs;
/** How long shutdown waits for a check in progress. */
const stopTimeoutMs = 1_000;

/** A pause of a whole channel, or of all channels, as it is read from the table. */
export interface PauseRow {
  readonly channel: string;
  readonly reason: string;
  readonly actor: string | null;
}

/** Reports paused channels and channels that no process handles as obstacles. */
@Injectable()
export class QueueWatch implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly loop = new Loop(() => this.checkIfDue());
  /** When the pauses were last checked, by `performance.now()`. */
  private checkedAt = -Infinity;
  /** When the unknown channels were last checked, by `performance.now()`. */
  private unknownCheckedAt = -Infinity;
  /** Keys of the obstacles last reported by each check. */
  private readonly reported = { pauses: [] as string[], unknown: [] as string[], late: [] as string[] };

  constructor(
    private readonly database: WorkerDatabase,
    private readonly obstacles: Obstacles,
    private readonly workers: DeliveryWorkers,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {}

  /** Starts the periodic checks once the queue has started, unless this process is passive. */
  onApplicationBootstrap(): void {
    if (this.queue.options.passive) return;
    this.queue.start.afterwards(() => this.loop.start(this.queue, 'watch', checkIntervalMs));
  }

  /** Stops the periodic checks, and waits briefly for one that is in progress. */
  async beforeApplicationShutdown(): Promise<void> {
    await withTimeout(stopTimeoutMs, this.loop.stop());
  }

  /** Reports classes that were loaded too late, and checks the tables unless the workers have been idle. */
  private async checkIfDue(): Promise<void> {
    this.report('late', this.channels.lateClasses().map(lateClassObstacle));
    const pulses = this.workers.pulses();
    const now = performance.now();
    const pollsOften = this.queue.options.pollInterval <= checkIntervalMs;
    if (!pulses.some(({ sincePoll }) => pollsOften || now - sincePoll > this.checkedAt)) return;
    const sending = pulses.map(({ channel }) => channel);
    const isUnpaused = this.workers.sawNoPause(sending, this.checkedAt);
    this.checkedAt = now;
    await this.checkTables(sending, isUnpaused);
  }

  /**
   * Checks the tables for paused channels and, less often, for abandoned ones, and reports them as obstacles.
   *
   * @param sending the channels that this process sends
   * @param isUnpaused whether the polls have already found none of them paused
   */
  async checkTables(sending: readonly string[], isUnpaused = false): Promise<void> {
    try {
      const pauses = isUnpaused ? [] : await this.readPauses(sending);
      this.report('pauses', pauses.map(pausedObstacle));
      if (performance.now() - this.unknownCheckedAt < unknownCheckIntervalMs) return;
      this.unknownCheckedAt = performance.now();
      this.report('unknown', (await this.abandonedChannels()).map(unknownChannelObstacle));
    } catch {
      // The workers' claims fail as well, and report the error.
    }
  }

  /** Finds the channels that this process doesn't know, with overdue deliveries that no other process sends. */
  private async abandonedChannels(): Promise<string[]> {
    const known = [...this.channels.names(), ...handlerChannels.map(incomingOf)];
    const rows = await this.database.query<{ channel: string }>(
      'deliveries_unknown',
      unknownChannelsSql(this.queue.schema),
      [known],
    );
    const abandoned: string[] = [];
    for (const { channel } of rows) if (await this.isAbandoned(channel)) abandoned.push(channel);
    return abandoned;
  }

  /** Whether a channel has overdue deliveries, although it is neither paused nor being sent. */
  private async isAbandoned(channel: string): Promise<boolean> {
    const { database } = this;
    const { schema } = this.queue;
    const [late] = await database.query<{ overdue: number | null }>('deliveries_late', overdueSql(schema), [channel]);
    if ((late!.overdue ?? 0) <= unknownAfterSeconds) return false;
    const values = [channel, sendingWindowMs];
    const [activity] = await database.query<{ sending: boolean }>('deliveries_sending', isSendingSql(schema), values);
    return !activity!.sending && (await this.readPauses([channel])).length === 0;
  }

  /** Reads the pauses that stop these channels. */
  private readPauses(channels: readonly string[]): Promise<PauseRow[]> {
    return this.database.query<PauseRow>('deliveries_watch_pauses', channelPausesSql(this.queue.schema), [channels]);
  }

  /** Reports the obstacles that a check has found, and clears those of its last run that are gone. */
  private report(check: keyof QueueWatch['reported'], found: readonly (readonly [key: string, Obstacle])[]): void {
    const keys = found.map(([key]) => key);
    for (const key of this.reported[check]) if (!keys.includes(key)) this.obstacles.clear(key);
    for (const [key, obstacle] of found) this.obstacles.report(key, obstacle);
    this.reported[check] = keys;
  }
}

/** Returns the key and the obstacle for the class of a channel or handler that was loaded after startup. */
const lateClassObstacle = (name: string): readonly [string, Obstacle] => [
  `late:${name}`,
  {
    problem: `The class ${name} was loaded after startup, so it gets no deliveries.`,
    action: 'Import its module in the root module, not with LazyModuleLoader.',
  },
];

/** Returns the key and the obstacle for a channel whose deliveries no process sends. */
const unknownChannelObstacle = (channel: string): readonly [string, Obstacle] => [
  `unknown:${channel}`,
  {
    problem: `Deliveries of ${channelInWords(channel)} are waiting, but no process ${channel === handlersChannel ? 'runs' : 'sends'} them.`,
    action: unknownChannelAdvice(channel),
    solved: `Deliveries of ${channelInWords(channel)} no longer wait for a process.`,
    isNote: true,
    isStored: true,
  },
];

/** Says what to do about deliveries of a channel that no process sends. */
function unknownChannelAdvice(channel: string): string {
  if (channel.startsWith(outboxPrefix)) return 'Open its outbox in a process with workers.';
  if (channel === handlersChannel) {
    return 'Start a worker that has their handlers. "npx nest-deliveries situation" names them; if one was removed, cancel its deliveries.';
  }
  return `Start a process that has its class; or, if it was removed, delete them with the command "delete-channel ${channel}".`;
}

/** Returns the key and the obstacle for a paused channel. */
export const pausedObstacle = (pause: PauseRow): readonly [string, Obstacle] => [
  `pause:${pause.channel}:${pause.reason}`,
  describePause(pause),
];

/** Words a pause for the log: what is paused, how to resume it, and what to say once it has ended. */
function describePause({ channel, reason, actor }: PauseRow): Obstacle {
  if (channel === everyChannel) {
    return {
      problem: `Nothing is sent: ${globalPauseReasons[reason] ?? `all channels are paused by ${actor ?? 'an operator'}`}.`,
      action:
        reason === 'operator'
          ? 'Resume them on the dashboard, or with "npx nest-deliveries resume --all".'
          : 'If it may send to real receivers, resume on the dashboard, or with "npx nest-deliveries resume --all".',
      solved: 'Not all channels are paused any more.',
      isStored: true,
    };
  }
  const byOperator = reason === 'operator';
  const subject = channel === handlersChannel ? 'All handlers are' : `Channel "${channel}" is`;
  const pronoun = channel === handlersChannel ? 'them' : 'it';
  return {
    problem: `${subject} paused ${byOperator ? `by ${actor ?? 'an operator'}` : `(${reason})`}.`,
    action: byOperator
      ? `Resume ${pronoun} on the dashboard, or with "npx nest-deliveries resume ${channel}".`
      : 'It resumes automatically when the cause is gone.',
    solved: `${subject.replace('All', 'The')} no longer paused.`,
    isStored: true,
  };
}

/** The texts that say why all channels are paused, by the stored reason of the pause. */
const globalPauseReasons: Readonly<Record<string, string>> = {
  [pausedAsCopy]: 'this database is a copy, such as a restored dump',
  [pausedByOption]: 'the option paused is on for this database',
};

/** Selects the current pauses of the given whole channels, and of all channels. $1 channels */
export const channelPausesSql = (schema: string): string => `
SELECT p.channel, p.reason, p.actor
  FROM ${schema}.delivery_pauses p
 WHERE (p.channel = ANY ($1::text[]) OR p.channel = '${everyChannel}') AND p.lane = ''
   AND (p.until IS NULL OR p.until > now())
 ORDER BY p.channel, p.reason`;

/** Selects the channels with unfinished deliveries that are not among the known ones. $1 known channels */
export const unknownChannelsSql = (schema: string): string => `
WITH RECURSIVE ${waitingChannelsSql(schema)}
SELECT waiting.channel FROM waiting
 WHERE waiting.channel IS NOT NULL AND waiting.channel <> ALL ($1::text[]) LIMIT 100`;
