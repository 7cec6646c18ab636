import { type WebhookFormat, Webhooks } from 'nest-deliveries/webhooks';
import { DataSource, type EntityManager } from 'typeorm';
import { atOnce, type Contender, type Numbered } from '../contender';
import { openRecorder } from '../ours/recorder';
import {
  benchFormat,
  dataMessageOf,
  type eventTypes,
  messageOf,
  type Started,
  startWebhooks as start,
} from './application';
import { type Behaviour, behaviours, domain, receiverOf, setUpReceiver, startReceiver, urlOf } from './receiver';

type HostOf = (tenant: string) => string;

/** Publishes to tenants with one endpoint each, which is registered with the first webhook. */
class Publisher {
  private readonly webhooks: Webhooks<typeof eventTypes>;
  private readonly registered = new Map<string, Promise<unknown>>();

  constructor(
    private readonly started: Started,
    private readonly hostOf?: HostOf,
    private readonly newMessage: typeof messageOf | typeof dataMessageOf = messageOf,
  ) {
    this.webhooks = started.app.get(Webhooks);
  }

  /** @param tenant The endpoint behaves as its first word says */
  register(tenant: string): Promise<unknown> {
    const known = this.registered.get(tenant) ?? this.addEndpoint(tenant);
    this.registered.set(tenant, known);
    return known;
  }

  addEndpoint(tenant: string): Promise<unknown> {
    const [word] = tenant.split('-') as [Behaviour];
    return this.webhooks.of(tenant).create({
      url: urlOf(this.started.receiver, behaviours.includes(word) ? word : 'ok', tenant, this.hostOf?.(tenant)),
    });
  }

  publish(tx: EntityManager, tenant: string, seq: number): Promise<unknown> {
    return this.webhooks.publish(tx, this.newMessage(tenant, seq));
  }

  publishList(tx: EntityManager, kinds: readonly Numbered[]): Promise<unknown> {
    return this.webhooks.publish(
      tx,
      kinds.map(({ lane, n }) => this.newMessage(lane!, n)),
    );
  }
}

/**
 * Webhooks to tenants' endpoints: each message is stored encrypted, signed, and posted to the receiver. Lanes are
 * tenants.
 */
const webhooksTo = (hostOf?: HostOf, format?: WebhookFormat): Contender => ({
  async setUp(url) {
    await setUpReceiver(url);
    const { app } = await start(url, { workers: 0 });
    await app.close();
  },

  async lists(url) {
    const started = await start(url, { workers: 0 }, { format });
    const publisher = new Publisher(started, hostOf, format && dataMessageOf);
    const inTransaction = async (kinds: readonly Numbered[], work: (tx: EntityManager) => Promise<unknown>) => {
      await atOnce(2, kinds.length, (n) => publisher.register(kinds[n]!.lane!));
      await started.app.get(DataSource).transaction(work);
    };
    return {
      record: (kinds) => inTransaction(kinds, (tx) => publisher.publishList(tx, kinds)),
      recordEach: (kinds) =>
        inTransaction(kinds, async (tx) => {
          for (const { n, lane } of kinds) await publisher.publish(tx, lane!, n);
        }),
      close: () => started.app.close(),
    };
  },

  besides: {
    async 'dead endpoints'({ url }, count) {
      const started = await start(url, { workers: 0 });
      const publisher = new Publisher(started);
      for (let n = 0; n < count; n++) await publisher.addEndpoint('dead-endpoints');
      await started.app.get(DataSource).transaction(async (tx) => {
        for (let n = 1; n <= 10; n++) await publisher.publish(tx, 'dead-endpoints', -n);
      });
      await started.app.close();
    },
  },

  async recorder(url, clients) {
    const started = await start(url, { workers: 0 }, { poolSize: clients });
    const publisher = new Publisher(started);
    const recorder = openRecorder(started.app, async (tx, n, kinds) => {
      for (const [index, { lane = 'ok' }] of kinds.entries()) await publisher.publish(tx, lane, n + index);
    });
    return {
      async record(n, kinds) {
        await Promise.all(kinds.map(({ lane = 'ok' }) => publisher.register(lane)));
        return recorder.record(n, kinds);
      },
      close: () => recorder.close(),
    };
  },

  async work(url, { concurrency = 100 }, handle) {
    const receiver = await startReceiver(await receiverOf(url), handle);
    // The measurement is over at shutdown, so there is no need to wait for dead endpoints.
    const { app } = await start(
      url,
      { workers: 1, shutdownGrace: 100, channels: { webhooks: { concurrency } } },
      { nameServer: receiver.nameServer, format },
    );
    return {
      async stop() {
        await app.close();
        await receiver.stop();
      },
    };
  },

  async isDrained(query) {
    // The conditions are those of an index. A sequential scan would add to the measured CPU time.
    const rows = await query(
      `SELECT FROM deliveries.deliveries
        WHERE channel = 'webhooks' AND status = 'pending' AND ordering_key IS NULL AND lane <> '' AND NOT parked LIMIT 1`,
    );
    return rows.length === 0;
  },
});

export const webhooks = webhooksTo();
/** Only its backlogs have the format. */
export const webhooksWithFormat = webhooksTo(undefined, benchFormat);
export const webhooksToOneHost = webhooksTo(() => `all.${domain}`);
export const webhooksToOwnHosts = webhooksTo((tenant) => `${tenant}.${domain}`);
