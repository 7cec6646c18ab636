import { Injectable } from '@nestjs/common';
import { matchChoice, byDefault, duration, flag, type Given, instanceOf, names, OptionPath } from '../../options/src';
import {
  type Channel,
  ChannelRegistry,
  type CleanUpReport,
  DeliveriesOptionsError,
  DeliveryCleaner,
  DeliveryWorkers,
  inOwnContext,
  ProcessReports,
  Queue,
} from '../../queue/src';
import { OperationRunner } from './changing/background/operation-runner';
import { QueueWatch } from './judging/situation/facts/queue-watch';

const drainOptions = {
  /**
   * How long to take deliveries at most. Sends that have begun may then take up to their `sendTimeout`. Default:
   * `'30s'`.
   */
  for: byDefault('30s', duration('1ms', '1d')),
  /** Names of the channels to send. Default: all channels of the application, regardless of `run` and `workers: 0`. */
  channels: names('must be a list of channel names', "Write channels: ['email']"),
  /** Whether to delete what is past its retention. Default: true. */
  cleanUp: byDefault(true, flag),
  /** Ends the drain early, as if its time were up. */
  signal: instanceOf(AbortSignal),
};

/** Options of `DeliveryDrainer.drain`. */
export interface DrainerOptions extends Given<typeof drainOptions> {}

/** What one call of `DeliveryDrainer.drain` did. */
export interface DrainerReport {
  readonly succeeded: number;
  /** Attempts that failed, and whose deliveries wait for another one. */
  readonly retried: number;
  /** Deliveries that failed, or that their channel cancelled. */
  readonly failed: number;
  /** Outcomes that were dropped, because the lease had ended or the delivery was cancelled. */
  readonly leaseLost: number;
  /** Deliveries that background operations, such as a retry of many, changed. */
  readonly changed: number;
  /** Undefined with `cleanUp: false`. */
  readonly cleanUp: CleanUpReport | undefined;
  /**
   * Whether it ended because nothing was left to send or change now. False if the time was up, or the application is
   * stopping.
   */
  readonly complete: boolean;
}

/** Validates the options of `drain`, and names that method in its errors. */
const drainOptionPath = new OptionPath('DeliveryDrainer.drain', DeliveriesOptionsError);

/** Does the work of a long-running process on request, for a cron route, a scheduled job or a serverless function. */
@Injectable()
export class DeliveryDrainer {
  /** The initialisation of the application's TypeORM data source, if a drain had to start it. */
  private connecting: Promise<unknown> | undefined;

  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly workers: DeliveryWorkers,
    private readonly operations: OperationRunner,
    private readonly cleaner: DeliveryCleaner,
    private readonly watch: QueueWatch,
    private readonly reports: ProcessReports,
  ) {}

  /**
   * Sends what is due, continues background operations and cleans up, until nothing is left or the time is up. Resolves
   * when all outcomes are stored. Calls may overlap, in one process or in several.
   *
   * @throws DeliveriesOptionsError for an invalid option; the driver's error if PostgreSQL fails, after the sends in
   *   flight have ended
   */
  async drain(options: DrainerOptions = {}): Promise<DrainerReport> {
    const { for: ms, channels, cleanUp, signal } = drainOptionPath.read(drainOptions, options);
    const chosen = this.selectChannels(channels?.map((name) => matchChoice(name, this.channels.names()) ?? name));
    const end = new AbortController();
    const stop = (): void => end.abort();
    // An interval also keeps the process alive while the last outcomes are written.
    const timer = setInterval(stop, ms);
    if (signal?.aborted) stop();
    signal?.addEventListener('abort', stop);
    try {
      await this.connect();
      return await inOwnContext(() => this.work(chosen, cleanUp, end.signal));
    } finally {
      clearInterval(timer);
      signal?.removeEventListener('abort', stop);
    }
  }

  /** Runs the workers, background operations and clean-up side by side, and sums up what they did. */
  private async work(channels: readonly Channel[], cleansUp: boolean, signal: AbortSignal): Promise<DrainerReport> {
    await this.reports.reportDrain(channels.map(({ name }) => name));
    let isRunningOperations = true;
    const tasks = [
      this.operations.drain(signal).finally(() => (isRunningOperations = false)),
      this.workers.drain(channels, { signal, expectsMore: () => isRunningOperations }),
      cleansUp ? this.cleaner.runOnce({ signal }) : Promise.resolve(undefined),
    ] as const;
    // A failed operation or clean-up doesn't stop the sends.
    await Promise.allSettled(tasks);
    const [operationsResult, sent, cleanUp] = await Promise.all(tasks);
    // Log the reason if something that is due could not be sent.
    if (sent.isComplete) await this.watch.checkTables(channels.map(({ name }) => name));
    const counts = channels.map(({ name }) => sent.tally.of(name));
    const sum = (outcome: keyof (typeof counts)[number]): number =>
      counts.reduce((total, channelCounts) => total + channelCounts[outcome], 0);
    return {
      succeeded: sum('succeeded'),
      retried: sum('retried'),
      failed: sum('failed'),
      leaseLost: sum('lease_lost'),
      changed: operationsResult.changed,
      cleanUp,
      complete: operationsResult.isComplete && sent.isComplete,
    };
  }

  /** Returns the channels with these names, or all channels without a list. Throws for an unknown name. */
  private selectChannels(wanted: readonly string[] | undefined): Channel[] {
    const all = this.channels.all();
    const known = all.map(({ name }) => name);
    const unknown = wanted?.find((name) => !known.includes(name));
    if (unknown === undefined) return all.filter(({ name }) => wanted?.includes(name) ?? true);
    const advice = `Choose from ${known.join(', ') || 'none'}`;
    return drainOptionPath.at('channels').refuse(unknown, 'must name channels of this application', advice);
  }

  /**
   * Initialises the TypeORM data source of a passive process. The command line imports TypeORM with
   * `manualInitialization`, but channels and `onFailed` need its connections.
   */
  private async connect(): Promise<void> {
    const { dataSource, options } = this.queue;
    if (options.passive && dataSource?.isInitialized === false) this.connecting ??= dataSource.initialize();
    await this.connecting;
  }
}
