import { Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { DeliveryOperations } from 'nest-deliveries';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { DataSource } from 'typeorm';
import { OrdersService } from '../orders/orders.service';
import { AccountVisits } from './account-visits';
import { randomItem, pickRandom, refundedShare, type Customer } from './customers';
import { ShopSetup } from './shop-setup';
import { PaymentProvider } from './payment-provider';
import { ShopSettings } from './settings';
import { StoreServers } from './store-servers';
import { randomStore, storeEndpoints, tenantOf } from './stores';

/** Average time between two orders, in ms, while the page is open and while it isn't. */
const orderIntervalMs = { watched: 900, unwatched: 15_000 };

/** What the first customers after each start buy. The handler `invoice` fails for gift cards. */
const firstItems = ['a gift card', randomItem(), 'a gift card', randomItem(), randomItem(), 'a gift card'];

export interface RecentOrder {
  readonly number: number;
  readonly customer: string;
  readonly item: string;
  /** The customer's loyalty points, which a handler adds. */
  readonly points: number;
}

/** The simulated customers: they keep ordering until the application stops. */
@Injectable()
export class Shop implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly log = new Logger(Shop.name);
  private customers: Customer[] = [];
  private nextVisitTimer: NodeJS.Timeout | undefined;
  private watchers = 0;
  private isClosed = false;
  /** Orders of the main button that wait to be placed, and the loops that place them. */
  private readonly rushBacklog = { waiting: 0, loops: 0 };
  /** The number of an order whose invoice fails. */
  complaint: number | undefined;

  constructor(
    private readonly setup: ShopSetup,
    private readonly visits: AccountVisits,
    private readonly orders: OrdersService,
    private readonly operations: DeliveryOperations,
    private readonly dataSource: DataSource,
    private readonly servers: StoreServers,
    private readonly payments: PaymentProvider,
    private readonly settings: ShopSettings,
    private readonly http: HttpAdapterHost,
  ) {}

  async onApplicationBootstrap(): Promise<void> {
    this.customers = await this.setup.ensureReady();
    await this.visits.registerClients();
    // Payments arrive over HTTP.
    this.server.once('listening', () => this.scheduleAfter(this.firstVisits()));
  }

  onModuleDestroy(): void {
    this.isClosed = true;
    clearTimeout(this.nextVisitTimer);
  }

  /**
   * Registers an open page. Customers order more often while there is one.
   *
   * @returns a function to call when the page is closed
   */
  watch(): () => void {
    this.watchers += 1;
    if (this.watchers === 1) this.scheduleNextVisit();
    return () => void (this.watchers -= 1);
  }

  /**
   * Places many orders in the background, without payments. More presses of the button add to the backlog, but don't
   * raise the concurrency.
   */
  rush(): void {
    const { rushBacklog } = this;
    const { rush, batch, pauseFactor } = this.settings.load;
    rushBacklog.waiting += rush;
    const loop = async (): Promise<void> => {
      while (rushBacklog.waiting > 0 && !this.isClosed) {
        const length = Math.min(batch.size, rushBacklog.waiting);
        rushBacklog.waiting -= length;
        const startedAt = performance.now();
        await this.orders
          .place(Array.from({ length }, () => this.randomOrder()))
          .catch((error: unknown) => this.logFailure(error));
        await sleep(pauseFactor * (performance.now() - startedAt));
      }
      rushBacklog.loops -= 1;
    };
    for (; rushBacklog.loops < batch.parallel; rushBacklog.loops += 1) void loop();
  }

  /** Makes a store reachable again, and sends its waiting webhooks now, as an operator would. */
  async bringBack(tenant: string): Promise<void> {
    this.servers.setDown(tenant, false);
    for (const { id } of storeEndpoints.filter((endpoint) => endpoint.tenant === tenant)) {
      await this.operations.begin('send', { channel: 'webhooks', lane: id }, { actor: 'you' });
    }
  }

  latest(count: number): Promise<RecentOrder[]> {
    return this.dataSource.query<RecentOrder[]>(
      `SELECT o.number, initcap(a.handle) AS customer, o.item, coalesce(l.points, 0) AS points
         FROM orders o JOIN accounts a ON a.id = o.account_id LEFT JOIN loyalty l USING (account_id) ORDER BY o.number DESC LIMIT $1`,
      [count],
    );
  }

  private get server(): Server {
    return this.http.httpAdapter.getHttpServer() as Server;
  }

  /** Pays for the first orders after a start. The first of them gets no invoice, and the page quotes its customer. */
  private async firstVisits(): Promise<void> {
    const numbers: number[] = [];
    for (const item of firstItems) {
      numbers.push(await this.pay({ ...this.randomOrder(), item, store: tenantOf('Acme') }));
    }
    this.complaint = numbers[0];
  }

  /** Simulates one visitor. Most visitors order, some sign up, and some sign out. */
  private async visit(): Promise<void> {
    const { accountId, handle } = pickRandom(this.customers);
    const chance = Math.random();
    if (chance < 0.05) await this.visits.signUp(`${handle}-${Date.now().toString(36)}`);
    else if (chance < 0.1) await this.visits.signOut(accountId);
    else await Promise.all([this.pay(), this.ship()]);
  }

  /** Ships the oldest open order, and sometimes refunds it at once. */
  private async ship(): Promise<void> {
    const [oldest] = await this.dataSource.query<{ number: number }[]>(
      `SELECT number FROM orders WHERE status = 'placed' AND store IS NOT NULL ORDER BY number LIMIT 1`,
    );
    if (!oldest) return;
    await this.orders.changeStatus(oldest.number, 'shipped');
    if (Math.random() < refundedShare) await this.orders.changeStatus(oldest.number, 'refunded');
  }

  private randomOrder(): { accountId: string; item: string; store: string } {
    return { accountId: pickRandom(this.customers).accountId, item: randomItem(), store: randomStore().tenant };
  }

  /**
   * Pays for an order. The handler `checkout` places it when the payment's webhook has arrived.
   *
   * @returns the order's number
   */
  private async pay(order = this.randomOrder()): Promise<number> {
    const number = await this.orders.reserveNumber();
    const { address, family, port } = this.server.address() as AddressInfo;
    const url = `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
    await this.payments.report(url, { ...order, number });
    return number;
  }

  /** Logs the error of a visit, if it fails, and schedules the next one when it has ended. */
  private scheduleAfter(visit: Promise<void>): void {
    visit.catch((error: unknown) => this.logFailure(error)).finally(() => this.scheduleNextVisit());
  }

  private scheduleNextVisit(): void {
    clearTimeout(this.nextVisitTimer);
    if (this.isClosed) return;
    const average = this.watchers > 0 ? orderIntervalMs.watched : orderIntervalMs.unwatched;
    this.nextVisitTimer = setTimeout(() => this.scheduleAfter(this.visit()), average * (0.4 + Math.random() * 1.2));
  }

  private logFailure(error: unknown): void {
    // At shutdown, the last visits may fail because the database is closed.
    if (!this.isClosed) this.log.warn(`A customer gave up: ${String(error)}`);
  }
}
