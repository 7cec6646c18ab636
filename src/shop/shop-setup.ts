import { Injectable } from '@nestjs/common';
import { WebhookKeyring, Webhooks } from 'nest-deliveries/webhooks';
import { DataSource, type EntityManager } from 'typeorm';
import { AccountsAdminService } from '../accounts/accounts-admin.service';
import { type EventTypes, orderEventTypes } from '../webhooks/event-types';
import { customerAddress, customerNames, customersSql, type Customer } from './customers';
import { partnerNames, PartnerServers } from './partner-servers';
import { type Outage, outagesBefore, SimulatedHistory } from './simulated-history';
import { insertHistory } from './simulated-history.sql';
import { ShopSettings } from './settings';
import { StoreServers } from './store-servers';
import { smallStores, storeEndpoints, storeNames, tenantOf } from './stores';

const hourMs = 3_600_000;

/**
 * Registers customers and stores, and fills in the orders since the last start: at the first start, those of a day. The
 * workers start afterwards.
 */
@Injectable()
export class ShopSetup {
  private setup: Promise<Customer[]> | undefined;

  constructor(
    private readonly accounts: AccountsAdminService,
    private readonly dataSource: DataSource,
    private readonly webhooks: Webhooks<EventTypes>,
    private readonly keyring: WebhookKeyring,
    private readonly stores: StoreServers,
    private readonly partners: PartnerServers,
    private readonly settings: ShopSettings,
  ) {}

  /** Sets up the shop, and returns its customers. Later calls wait for the first one. */
  ensureReady(): Promise<Customer[]> {
    this.setup ??= this.setUp();
    return this.setup;
  }

  private async setUp(): Promise<Customer[]> {
    const customers = await this.registerCustomers();
    await this.registerStores();
    await this.deleteOldRows();
    await this.dataSource.transaction(async (tx) => {
      await this.updatePartnerUrls(tx);
      const [{ number, at }] = await tx.query<[{ number: number | null; at: Date | null }]>(
        // Payments that wait in the inbox have reserved numbers.
        `SELECT pg_sequence_last_value(pg_get_serial_sequence('orders', 'number'))::integer AS number, max(placed_at) AS at
           FROM orders WHERE store IS NOT NULL`,
      );
      const now = Date.now();
      const from = Math.max(at?.getTime() ?? 0, now - 24 * hourMs);
      if (now - from < hourMs) return;
      this.settings.reportProgress(at ? 'Filling in the orders since the last visit…' : 'Filling in a day of orders…');
      const outages = at ? this.outagesSince(from) : outagesBefore(now);
      const historyInput = { customers, outages, keyring: this.keyring, firstNumber: (number ?? 1_000) + 1 };
      await insertHistory(tx, new SimulatedHistory(from, now, historyInput).rows, from, outages);
    });
    return customers;
  }

  /** Returns the outages between two visits: the stores that a visitor left broken have stayed so. */
  private outagesSince(since: number): Outage[] {
    const brokenTenants = storeNames.map(tenantOf).filter((tenant) => this.stores.isDown(tenant));
    return brokenTenants.map((tenant) => ({ tenant, since }));
  }

  /** Deletes the emails, tokens and form keys that are older than a week, which is as long as an undo link works. */
  private async deleteOldRows(): Promise<void> {
    for (const table of ['shop_emails', 'shop_logout_tokens', 'shop_forms']) {
      await this.dataSource.query(`DELETE FROM ${table} WHERE received_at < now() - interval '7 days'`);
    }
  }

  private async registerCustomers(): Promise<Customer[]> {
    const handles = customerNames.map((name) => name.toLowerCase());
    const find = (): Promise<Customer[]> => this.dataSource.query<Customer[]>(customersSql, [handles]);
    const found = await find();
    if (found.length > 0) return found;
    await this.accounts.migrate(handles.map((handle) => ({ handle, email: customerAddress(handle) })));
    return find();
  }

  /**
   * Creates the webhook endpoints of all stores. Endpoints that exist keep what was changed in the portal, unless the
   * stores' server has another port than before.
   */
  private async registerStores(): Promise<void> {
    // They are registered in order, so the last one shows whether all are up to date.
    const last = storeEndpoints.at(-1)!;
    const { items } = await this.webhooks.of(last.tenant).endpoints();
    if (items.some(({ url }) => url === this.stores.urlOf(last))) return;
    this.settings.reportProgress(`Registering ${storeNames.length + smallStores.length} stores…`);
    for (const storeEndpoint of storeEndpoints) {
      const { id, tenant, description, path } = storeEndpoint;
      const tenantWebhooks = this.webhooks.of(tenant);
      const url = this.stores.urlOf(storeEndpoint);
      const ordered = tenant === tenantOf('Stark');
      const { endpoint } = await tenantWebhooks.create({ id, url, description, eventTypes: orderEventTypes, ordered });
      if (endpoint.url !== url && endpoint.url?.endsWith(path)) await tenantWebhooks.update(id, { url });
    }
  }

  /**
   * Gives the partners that the demo has registered, and their pending messages, the current URL of their server. Its
   * port can change between starts.
   */
  private async updatePartnerUrls(tx: EntityManager): Promise<void> {
    await tx.query(
      `UPDATE partners p SET endpoint = n.endpoint FROM unnest($1::text[], $2::text[]) AS n (name, endpoint) WHERE p.name = n.name`,
      [partnerNames, partnerNames.map((name) => this.partners.urlOf(name))],
    );
    await tx.query(
      `UPDATE deliveries.deliveries d SET payload = jsonb_set(payload, '{url}', to_jsonb(p.endpoint))
         FROM partners p WHERE d.channel = 'partner_notification' AND d.status = 'pending' AND d.lane = p.id::text`,
    );
  }
}
