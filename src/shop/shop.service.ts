import { Injectable, Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DataSource } from 'typeorm';
import { OrdersService } from '../orders/orders.service';
import { AccountVisits } from './account-visits';
import { randomItem, pickRandom, refundedShare, type Customer } from './customers';
import { ShopSetup } from './shop-setup';
import { PaymentProvider } from './payment-provider';
import { randomOrder } from './random-order';
import { tenantOf } from './stores';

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

  constructor(
    private readonly setup: ShopSetup,
    private readonly visits: AccountVisits,
    private readonly orders: OrdersService,
    private readonly dataSource: DataSource,
    private readonly payments: PaymentProvider,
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
   * Places one order, without a payment.
   *
   * @returns the order's number
   */
  async placeOrder(): Promise<number> {
    const [order] = await this.orders.place([randomOrder(this.customers)]);
    return order!.number;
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

  /** Pays for the first orders after a start. */
  private async firstVisits(): Promise<void> {
    for (const item of firstItems) await this.pay({ ...randomOrder(this.customers), item, store: tenantOf('Acme') });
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

  /** Pays for an order. The handler `checkout` places it when the payment's webhook has arrived. */
  private async pay(order = randomOrder(this.customers)): Promise<void> {
    const number = await this.orders.reserveNumber();
    const { address, family, port } = this.server.address() as AddressInfo;
    const url = `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
    await this.payments.report(url, { ...order, number });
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
