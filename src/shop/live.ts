import { Injectable } from '@nestjs/common';
import { catchError, defer, EMPTY, Observable, repeat, share, timer } from 'rxjs';
import { DataSource } from 'typeorm';
import { DeliveryOperations, type Situation } from 'nest-deliveries';
import { orderEmailChannel } from '../mail/order-email.channel';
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
  /** The number of orders of a rush that are not placed yet. */
  readonly unplaced: number;
  /** The subject of the latest rush. */
  readonly lastRush: string | undefined;
  /** The number of the oldest order whose invoice has failed. */
  readonly complaint: number | undefined;
  /** The URL of the shop's database, whose port can change with a restart. */
  readonly databaseUrl: string;
}

/** Provides the state that the shop's page shows. It is read only while a page is open, once for all open pages. */
@Injectable()
export class LiveShopState {
  private readonly failedAttempts = new Map<Receiver['name'], number>();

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
    private readonly operations: DeliveryOperations,
    private readonly shop: Shop,
    private readonly dataSource: DataSource,
    private readonly servers: StoreServers,
    private readonly settings: ShopSettings,
  ) {
    servers.onAnswer((tenant, status) => {
      const name = receiverName({ channel: 'webhooks', tenant });
      if (status !== 200) this.failedAttempts.set(name, (this.failedAttempts.get(name) ?? 0) + 1);
    });
  }

  async read(): Promise<ShopState> {
    const today = new Date(new Date().setHours(0, 0, 0, 0));
    const [situation, orders, waiting, arrived, [{ batches, lastRush, complaint }]] = await Promise.all([
      this.operations.situation(),
      this.shop.latest(6),
      this.dataSource.query<DeliveryCountRow[]>(waitingSql),
      this.dataSource.query<DeliveryCountRow[]>(arrivedSql, [today]),
      this.dataSource.query<[{ batches: number; lastRush: string | null; complaint: number | null }]>(handlersSql),
    ]);
    const receivers = receiverNames.map((name) => ({
      name,
      waiting: sumFor(name, waiting),
      arrived: sumFor(name, arrived),
      failed: this.failedAttempts.get(name) ?? 0,
      isDown: this.servers.isDown(name.toLowerCase()),
    }));
    const { rush, batchSize } = this.settings.load;
    const databaseUrl = (this.dataSource.options as { url: string }).url;
    return {
      situation,
      orders,
      receivers,
      rush,
      unplaced: batches * batchSize,
      lastRush: lastRush ?? undefined,
      complaint: complaint ?? undefined,
      databaseUrl,
    };
  }
}

interface DeliveryCountRow {
  readonly channel: string;
  readonly tenant: string;
  readonly count: number;
}

/** Returns the row of the page under which the deliveries of a channel and a tenant are counted. */
const receiverName = ({ channel, tenant }: Omit<DeliveryCountRow, 'count'>): Receiver['name'] =>
  channel !== 'webhooks' ? 'Customers' : (storeNames.find((name) => tenantOf(name) === tenant) ?? 'Others');

const sumFor = (name: Receiver['name'], rows: readonly DeliveryCountRow[]): number =>
  rows.reduce((sum, row) => sum + (receiverName(row) === name ? row.count : 0), 0);

const countSql = (condition: string): string => `
SELECT channel, tenant, count(*)::integer AS count FROM deliveries.deliveries
 WHERE channel IN ('webhooks', 'email', 'announcement', '${orderEmailChannel}') AND ${condition} GROUP BY channel, tenant`;

const waitingSql = countSql(`status = 'pending'`);
const arrivedSql = countSql(`status = 'succeeded' AND settled_at >= $1`);

/** Counts the batches of a rush that wait, and finds the latest rush and the oldest order whose invoice has failed. */
const handlersSql = `
SELECT (SELECT count(*)::integer FROM deliveries.deliveries
         WHERE channel = 'handlers' AND lane = 'rush' AND status = 'pending') AS batches,
       (SELECT max(name) FROM deliveries.delivery_subjects WHERE name BETWEEN 'rush_0' AND 'rush_9') AS "lastRush",
       (SELECT min((e.payload->>'number')::integer) FROM deliveries.deliveries d JOIN deliveries.events e ON e.id = d.event_id
         WHERE d.channel = 'handlers' AND d.lane = 'invoice' AND d.status = 'failed') AS complaint`;
