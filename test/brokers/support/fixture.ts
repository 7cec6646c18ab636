import { once } from 'node:events';
import type { DeliveryDraft } from 'nest-deliveries';
import type { Broker } from 'nest-deliveries/brokers';
import { type DeliveriesApp, rarePolls, type TestOptions } from '../../support/deliveries-app';
import { startTcpProxy, type TcpProxy } from '../../support/tcp-proxy';
import { useApp } from '../../support/fixture';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import type { Bus } from '../../support/servers/buses';
import { busChannel, numbered, publish } from './publisher';
import type { Server } from '../../support/servers/brokers';

export interface Row {
  readonly status: string;
  readonly attempts: number;
  readonly last_error: string | null;
}

/** `useApp` for applications that publish to a broker. A delivery gets one attempt, so that a counted failure ends it. */
export class BrokerFixture {
  private readonly fixture = useApp({ database: 'shared' });
  readonly database = this.fixture.database;
  readonly onCleanup = this.fixture.onCleanup;
  app!: DeliveriesApp;

  /** Call it at the top of a file. */
  constructor() {
    afterEach(() =>
      this.database.truncate('deliveries.deliveries, deliveries.delivery_pauses, deliveries.webhook_senders'),
    );
  }

  async start(broker: Broker, options: TestOptions = {}): Promise<void> {
    const channels = { bus: { maxAttempts: 1 } };
    const settings = { ...rarePolls, sendTimeout: '20s', lease: '30s', channels, ...options } as const;
    this.app = await this.fixture.start([busChannel(() => broker)], settings);
  }

  /** Starts a process that publishes, and counts its messages. */
  spawn(bus: Bus, server: Server, ...more: string[]) {
    const child = spawnTs('test/brokers/support/publisher-main.ts', {
      args: [bus.name, server.url, this.database.url, ...more],
    });
    const started = { published: 0, ended: endOf(child), ready: once(child, 'message') };
    child.on('message', (message) => (started.published += Number(message === 'published')));
    this.onCleanup(async () => child.kill('SIGKILL') && started.ended);
    return started;
  }

  async proxy({ port, url }: Pick<Server, 'port' | 'url'>): Promise<TcpProxy & { url: string }> {
    const proxy = await startTcpProxy({ host: '127.0.0.1', port });
    this.onCleanup(() => proxy.close());
    return { ...proxy, url: url.replace(`:${port}`, `:${proxy.port}`) };
  }

  publish(drafts: readonly DeliveryDraft[]): Promise<string[]> {
    return publish(this.app.recorder, drafts);
  }

  /**
   * Waits until no delivery is pending.
   *
   * @returns those of the channel `bus`, oldest first
   */
  async ended(within = 60_000): Promise<Row[]> {
    const pending = `SELECT FROM deliveries.deliveries WHERE status = 'pending' LIMIT 1`;
    await until('nothing is pending', async () => (await this.database.query(pending)).length === 0, within);
    return this.database.query(
      `SELECT status, attempts, last_error FROM deliveries.deliveries WHERE channel = 'bus' ORDER BY id`,
    );
  }

  /** The error of each delivery that failed, and `succeeded` for the others. */
  async results(): Promise<string[]> {
    return (await this.ended()).map(({ status, last_error }) => (status === 'failed' ? last_error! : status));
  }

  async pausedFor(reason: string): Promise<void> {
    const reasons = async (): Promise<string> => (await this.app.operations.pauses()).map((each) => each.reason).join();
    await until(`the only pause is ${reason}`, async () => (await reasons()) === reason, 60_000);
  }

  /** Kills the broker when a quarter of the messages is confirmed, and starts it again. */
  async killDuring(bus: Bus, server: Server, count: number) {
    await bus.declare(server, 'killed');
    const broker = bus.broker(server.url);
    let confirmed = 0;
    let killed: Promise<void> | undefined;
    const watched: Broker['publish'] = async (message, timeLeft) => {
      const outcome = await broker.publish(message, timeLeft);
      if (++confirmed === count / 4) killed = server.kill();
      return outcome;
    };
    await this.start({ ...broker, publish: watched }, { concurrency: 50 });
    const ids: string[] = [];
    for (let from = 0; from < count; from += 500) ids.push(...(await this.publish(numbered('killed.x', 500, from))));
    await until('the broker is killed', () => killed !== undefined, 60_000);
    await killed;
    await this.pausedFor(`${bus.name}_unreachable`);
    const isInterrupted = confirmed < count;
    await server.start();

    const rows = await this.ended(120_000);
    const atFirstAttempt = rows.filter(({ status, attempts }) => status === 'succeeded' && attempts === 1).length;
    const arrived = new Set((await bus.take(server, 'killed')).map(({ consumed }) => consumed.id));
    return { isInterrupted, atFirstAttempt, missing: ids.filter((id) => !arrived.has(id)) };
  }
}
