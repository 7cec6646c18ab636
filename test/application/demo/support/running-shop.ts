import type { Type } from '@nestjs/common';
import { DeliveryOperations } from 'nest-deliveries';
import { type Application, startApplication } from '../../../../src/application';
import { freePort } from '../../../../src/free-port';
import { newSecrets } from '../../../../src/secrets';
import { ShopReceivers } from '../../../../src/shop/shop-receivers';
import { StoreOutages } from '../../../../src/shop/store-outages';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';

/** The shop in this process, with the light load of PGlite, in which a rush has 100 orders. */
export class RunningShop {
  private readonly secrets = newSecrets();
  private receivers!: ShopReceivers;
  private application!: Application;

  private constructor(
    readonly database: TestDatabase,
    private readonly port: number,
  ) {}

  static async start(): Promise<RunningShop> {
    const shop = new RunningShop(await createTestDatabase(), await freePort(14_000));
    await shop.open();
    // The stores' webhooks would take most of the time.
    await shop.operations.pause({ channel: 'webhooks' }, { actor: 'test' });
    return shop;
  }

  get url(): string {
    return `http://localhost:${this.port}`;
  }

  get outages(): StoreOutages {
    return this.application.nest.get(StoreOutages);
  }

  get operations(): DeliveryOperations {
    return this.application.nest.get(DeliveryOperations);
  }

  get<T>(provider: Type<T>): T {
    return this.application.nest.get(provider);
  }

  /** Stops the shop and its receivers, runs `meanwhile`, and starts new ones. */
  async restart(meanwhile?: () => Promise<unknown>): Promise<void> {
    await this.stop();
    await meanwhile?.();
    await this.open();
  }

  async close(): Promise<void> {
    await this.stop();
    await this.database.drop();
  }

  /** Waits until the emails and logout tokens that are due have arrived. */
  async settle(): Promise<void> {
    const dueSql = `
      SELECT FROM deliveries.deliveries
       WHERE status = 'pending' AND (channel NOT IN ('webhooks', 'handlers', 'email.handlers') OR lane = 'email-queue')
       LIMIT 1`;
    await until('all emails and tokens have arrived', async () => (await this.database.query(dueSql)).length === 0);
  }

  private async open(): Promise<void> {
    this.receivers = await ShopReceivers.start();
    const configuration = {
      ...this.receivers.settings,
      shop: this.receivers,
      databaseUrl: this.database.url,
      canListen: false,
      ownsDatabase: true,
      replica: '1',
      operatorToken: 'known-to-operators',
      publicUrl: this.url,
      secrets: this.secrets,
      testLogin: true,
      deliveries: { listen: true, shutdownGrace: '1s' } as const,
    };
    this.application = await startApplication(configuration, this.port, ['fatal']);
  }

  private async stop(): Promise<void> {
    await this.application.close();
    await this.receivers.close();
  }
}
