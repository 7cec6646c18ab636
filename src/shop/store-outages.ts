import { Injectable, type OnModuleInit } from '@nestjs/common';
import { DeliveryOperations } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { StoreServers } from './store-servers';
import { storeEndpoints } from './stores';

/** Breaks and repairs stores. The database remembers which are down, and the stores' server has a copy. */
@Injectable()
export class StoreOutages implements OnModuleInit {
  constructor(
    private readonly dataSource: DataSource,
    private readonly operations: DeliveryOperations,
    private readonly servers: StoreServers,
  ) {}

  /** Runs before the workers start, so that a broken store accepts nothing after a restart. */
  async onModuleInit(): Promise<void> {
    const outages = await this.dataSource.query<{ tenant: string }[]>('SELECT tenant FROM shop_outages');
    for (const { tenant } of outages) this.servers.setDown(tenant, true);
  }

  async breakDown(tenant: string): Promise<void> {
    await this.dataSource.query('INSERT INTO shop_outages VALUES ($1) ON CONFLICT DO NOTHING', [tenant]);
    this.servers.setDown(tenant, true);
  }

  /** Makes a broken store reachable again, and sends its waiting webhooks now, as an operator would. */
  async bringBack(tenant: string): Promise<void> {
    const [, endedOutages] = await this.dataSource.query<[unknown, number]>(
      'DELETE FROM shop_outages WHERE tenant = $1',
      [tenant],
    );
    this.servers.setDown(tenant, false);
    if (endedOutages === 0) return;
    for (const { id } of storeEndpoints.filter((endpoint) => endpoint.tenant === tenant)) {
      await this.operations.begin('send', { channel: 'webhooks', lane: id }, { actor: 'you' });
    }
  }
}
