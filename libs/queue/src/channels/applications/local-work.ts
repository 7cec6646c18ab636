import type { Application } from '../../core/process/application';
import type { Queue } from '../../database/queue';
import type { Channel, ChannelRegistry } from '../registry/channel-registry';
import type { KnownHandlers } from '../registry/known-handlers';
import type { Workload } from './workloads';

/** How many characters of a sender `delivery_processes` keeps. */
const maxSenderLength = 400;

/** What this process sends and runs. Its reports store that, and its admission compares it with other processes. */
export class LocalWork {
  /** The channels that this process has drained. Reports list them as sent, even without workers. */
  readonly drainedChannels = new Set<string>();

  constructor(
    readonly application: Application,
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
  ) {}

  /** The schema of the application's own tables: TypeORM's option, or Prisma's parameter `schema` in the URL. */
  get schema(): string | null {
    const { dataSource, options } = this.queue;
    if (dataSource) return dataSource.driver.schema ?? null;
    const url = options.connection?.connectionString ?? '';
    return URL.canParse(url) ? new URL(url).searchParams.get('schema') : null;
  }

  /** Returns the channels for which this process has workers, or that it has drained. */
  sentChannels(): Channel[] {
    return this.queue.environment.isBarred ? [] : this.chosenChannels();
  }

  /** Returns the channels that this process sends unless it is barred. */
  chosenChannels(): Channel[] {
    const { options } = this.queue;
    return this.channels
      .all()
      .filter(
        ({ name, workers, opened }) =>
          this.drainedChannels.has(name) || (workers > 0 && (opened || (options.run?.includes(name) ?? true))),
      );
  }

  /** Returns the default sender of this process's queued emails, as it is stored. */
  emailSender(): string | null {
    const sender = this.queue.environment.inTests ? undefined : this.queue.queuedEmails?.defaultSender;
    return sender === undefined ? null : Array.from(sender).slice(0, maxSenderLength).join('');
  }

  /** Returns what this process would run if it drained these channels too. */
  workload(drained: readonly string[] = []): Workload {
    const channels = [...new Set([...this.sentChannels().map(({ name }) => name), ...drained])];
    return {
      application: this.application.name,
      schema: this.schema,
      isProduction: this.queue.environment.isProduction,
      emailSender: this.emailSender(),
      channels,
      handlers: this.handlers.local.filter(({ channel, isOff }) => channels.includes(channel) && !isOff),
    };
  }
}
