import { Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { catchError, defer, EMPTY, Observable, repeat, share, timer } from 'rxjs';
import { DataSource } from 'typeorm';
import { DeliveryOperations, type Situation } from 'nest-deliveries';
import { Mailbox } from './mailbox';
import { ShopSetup } from './shop-setup';
import { ShopSettings } from './settings';
import { Shop, type RecentOrder } from './shop.service';
import { StoreServers } from './store-servers';
import { type StoreName, storeNames, tenantOf } from './stores';

/** The rows of the page's list of receivers. */
const receiverNames = [...storeNames, 'Others', 'Customers'] as const;

/** A large store, all other stores, or the mailboxes of all customers. */
export interface Receiver {
  readonly name: StoreName | 'Others' | 'Customers';
  /** Messages that have not arrived yet. */
  readonly waiting: number;
  /** Messages that arrived today. */
  readonly arrived: number;
  /** Attempts that failed since the start. */
  readonly failed: number;
  readonly isDown: boolean;
}

/** Everything that the shop's page shows. */
export interface ShopState {
  readonly situation: Situation;
  readonly orders: readonly RecentOrder[];
  readonly receivers: readonly Receiver[];
  /** The number of orders that the main button places. */
  readonly rush: number;
  /** The number of an order that got no invoice. */
  readonly complaint: number | undefined;
}

/** Provides the state that the shop's page shows. It is read only while a page is open, once for all open pages. */
@Injectable()
export class LiveShopState implements OnApplicationBootstrap {
  private readonly counts = new Map(receiverNames.map((name) => [name, { arrived: 0, failed: 0 }]));

  /** Emits the state periodically while there is a subscriber. */
  readonly states: Observable<ShopState> = new Observable<ShopState>((subscriber) => {
    const stopWatching = this.shop.watch();
    const { refreshMs } = this.settings.load;
    let readStartedAt = 0;
    const updates = defer(() => {
      readStartedAt = performance.now();
      return this.read();
    })
      .pipe(
        catchError(() => EMPTY),
        // Pause for at least twice as long as the read took, so that a busy database still has time for the workers.
        repeat({ delay: () => timer(Math.max(refreshMs, 2 * (performance.now() - readStartedAt))) }),
      )
      .subscribe(subscriber);
    return () => {
      updates.unsubscribe();
      stopWatching();
    };
  }).pipe(share());

  constructor(
    private readonly setup: ShopSetup,
    private readonly operations: DeliveryOperations,
    private readonly shop: Shop,
    private readonly dataSource: DataSource,
    private readonly servers: StoreServers,
    private readonly mailbox: Mailbox,
    private readonly settings: ShopSettings,
  ) {
    servers.onAnswer((tenant, status) => {
      const count = this.countsFor(receiverName({ channel: 'webhooks', tenant }));
      if (status === 200) count.arrived += 1;
      else count.failed += 1;
    });
  }

  async onApplicationBootstrap(): Promise<void> {
    await this.setup.ensureReady();
    const today = new Date(new Date().setHours(0, 0, 0, 0));
    for (const row of await this.dataSource.query<DeliveryCountRow[]>(arrivedSql, [today])) {
      this.countsFor(receiverName(row)).arrived += row.count;
    }
  }

  async read(): Promise<ShopState> {
    const [situation, orders, waiting] = await Promise.all([
      this.operations.situation(),
      this.shop.latest(6),
      this.dataSource.query<DeliveryCountRow[]>(waitingSql),
    ]);
    const receivers = receiverNames.map((name) => {
      const { arrived, failed } = this.countsFor(name);
      return {
        name,
        waiting: waiting.reduce((sum, row) => sum + (receiverName(row) === name ? row.count : 0), 0),
        arrived: arrived + (name === 'Customers' ? this.mailbox.received : 0),
        failed,
        isDown: this.servers.isDown(name.toLowerCase()),
      };
    });
    return { situation, orders, receivers, rush: this.settings.load.rush, complaint: this.shop.complaint };
  }

  private countsFor(name: Receiver['name']): { arrived: number; failed: number } {
    return this.counts.get(name)!;
  }
}

interface DeliveryCountRow {
  readonly channel: string;
  readonly tenant: string;
  readonly count: number;
}

/** Returns the row of the page under which the deliveries of a channel and a tenant are counted. */
const receiverName = ({ channel, tenant }: Omit<DeliveryCountRow, 'count'>): Receiver['name'] =>
  channel === 'email' ? 'Customers' : (storeNames.find((name) => tenantOf(name) === tenant) ?? 'Others');

const countSql = (condition: string): string => `
SELECT channel, tenant, count(*)::integer AS count FROM deliveries.deliveries
 WHERE channel IN ('webhooks', 'email') AND ${condition} GROUP BY channel, tenant`;

const waitingSql = countSql(`status = 'pending'`);
const arrivedSql = countSql(`status = 'succeeded' AND settled_at >= $1`);
