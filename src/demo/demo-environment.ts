import type { Configuration } from '../configuration';
import { newSecrets } from '../secrets';
import { partnerNames } from '../shop/partner-servers';
import { ShopReceivers } from '../shop/shop-receivers';
import { openDemoDatabase, type DemoDatabase } from './demo-database';
import { ReplicaProcess } from './replica-process';
import { until } from './until';

/** Time limit of an attempt to notify a partner, in ms. */
const sendTimeoutMs = 4_000;
/** How long a crashed replica keeps a delivery, in ms: the shortest lease that the send timeout allows. */
export const leaseMs = sendTimeoutMs + 5_000;

/** A delivery as stored in the database. */
export interface StoredDelivery {
  readonly id: string;
  readonly partner: string;
  readonly handle: string;
  readonly status: string;
}

/** Starts and stops everything that the demo needs: its database, the simulated receivers and the replicas. */
export class DemoEnvironment {
  private readonly replicas: ReplicaProcess[] = [];
  private readonly secrets = newSecrets();

  private constructor(
    readonly database: DemoDatabase,
    readonly receivers: ShopReceivers,
  ) {}

  static async create(print: (text: string) => void): Promise<DemoEnvironment> {
    return new DemoEnvironment(await openDemoDatabase(process.env.DATABASE_URL, print), await ShopReceivers.start());
  }

  /** Starts a replica of the application in a new process. */
  async startReplica(name: string): Promise<ReplicaProcess> {
    const replica = new ReplicaProcess(this.configuration(name));
    this.replicas.push(replica);
    await replica.waitUntilListening();
    return replica;
  }

  /** Stores the simulated partners in the database. Hooli is down from the start. */
  async registerPartners(): Promise<void> {
    this.receivers.partners.setDown('Hooli', true);
    await this.database.query('INSERT INTO partners (name, endpoint) SELECT * FROM unnest($1::text[], $2::text[])', [
      partnerNames,
      partnerNames.map((name) => this.receivers.partners.urlOf(name)),
    ]);
  }

  deliveries(): Promise<StoredDelivery[]> {
    return this.database.query<StoredDelivery>(
      `SELECT d.id, p.name AS partner, d.payload->'body'->>'handle' AS handle, d.status
         FROM deliveries.deliveries d JOIN partners p ON p.id::text = d.lane WHERE d.channel = 'partner_notification'`,
    );
  }

  /** Waits until the partner has been notified of these accounts. */
  async waitUntilNotified(partner: string, handles: readonly string[]): Promise<void> {
    await until(`${partner} is notified of ${handles.join(', ')}`, async () => {
      const deliveries = await this.deliveries();
      const matching = deliveries.filter((row) => row.partner === partner && handles.includes(row.handle));
      const isComplete = matching.length === handles.length && matching.every(({ status }) => status === 'succeeded');
      return isComplete ? true : undefined;
    });
  }

  /** Waits until nothing is pending. */
  async waitUntilIdle(): Promise<void> {
    await until('every message has arrived', async () => {
      const pending = await this.database.query(`SELECT FROM deliveries.deliveries WHERE status = 'pending' LIMIT 1`);
      return pending.length === 0 ? true : undefined;
    });
  }

  async stopReplicas(): Promise<void> {
    await Promise.all(this.replicas.splice(0).map((replica) => replica.kill()));
  }

  async close(): Promise<void> {
    await this.stopReplicas();
    await this.receivers.close();
    await this.database.close();
  }

  private configuration(replica: string): Configuration {
    return {
      ...this.receivers.settings,
      databaseUrl: this.database.url,
      canListen: this.database.canListen,
      replica,
      secrets: this.secrets,
      testLogin: true,
      deliveries: {
        pollInterval: 200,
        concurrency: 25,
        retry: { first: 500, max: '1s' },
        // Short, so that the demo doesn't have to wait a minute for a lease to expire.
        sendTimeout: sendTimeoutMs,
        lease: leaseMs,
      },
    };
  }
}
