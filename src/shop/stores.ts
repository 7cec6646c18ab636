import { v5 as uuidv5 } from 'uuid';
import type { OrderEventType } from '../webhooks/event-types';
import { pickRandom } from './customers';

/** How a store's server answers a webhook. */
export interface Reply {
  readonly status: number;
  /** How long the server takes to answer. */
  readonly delayMs: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface StoreEndpoint {
  readonly id: string;
  readonly tenant: string;
  readonly path: string;
  /** The endpoint's name, if the store has several endpoints. */
  readonly description: string | undefined;
  readonly reply: (type: OrderEventType) => Reply;
}

/** A company that sells through the shop, and gets webhooks about its orders. */
export interface Store {
  readonly tenant: string;
  readonly endpoints: readonly StoreEndpoint[];
}

/** The stores that the page shows by name, with their captions and their shares of all orders. */
export const featuredStores = {
  Hooli: { caption: 'answers at once', share: 0.25 },
  Acme: { caption: 'answers at once', share: 0.1 },
  Globex: { caption: 'rejects refunds', share: 0.1 },
  Initech: { caption: 'takes 2 to 4 seconds', share: 0.08 },
  Stark: { caption: 'wants them in order', share: 0.07 },
} as const;

export type StoreName = keyof typeof featuredStores;

export const storeNames = Object.keys(featuredStores) as StoreName[];

export const tenantOf = (name: StoreName): string => name.toLowerCase();

const randomBetween = (min: number, max: number): number => Math.round(min + Math.random() * (max - min));

const accepts = (): Reply => ({ status: 200, delayMs: randomBetween(15, 90) });

const refuses =
  (status: number, body: string, headers: Record<string, string> = {}) =>
  (): Reply => ({ status, delayMs: randomBetween(10, 40), body, headers });

const json = { 'content-type': 'application/json' };

/** What a store answers while it is down. */
export const unavailable = refuses(503, 'no healthy upstream');

const rejectsRefund = refuses(400, '{"error":"unknown event type order.refunded"}', json);

/** The replies of broken endpoints, which always fail. */
const brokenReplies = [
  refuses(404, 'Cannot POST /webhooks'),
  refuses(401, '{"error":"invalid signature"}', json),
  refuses(500, '{"error":"relation \\"incoming_orders\\" does not exist"}', json),
  refuses(301, 'Moved Permanently', { location: 'https://www.store.example/webhooks' }),
];

function createStore(tenant: string, replies: Readonly<Record<string, StoreEndpoint['reply']>>): Store {
  const endpoints = Object.entries(replies).map(([name, reply], _, all) => {
    const path = `/${tenant}/${name.toLowerCase()}`;
    // The id is the same at each start, so that the endpoints of an earlier start are found.
    return { id: uuidv5(path, uuidv5.URL), tenant, path, description: all.length > 1 ? name : undefined, reply };
  });
  return { tenant, endpoints };
}

const largeStores: Readonly<Record<StoreName, Store>> = {
  Hooli: createStore('hooli', { Production: accepts }),
  Acme: createStore('acme', { Warehouse: accepts, Analytics: accepts }),
  Globex: createStore('globex', {
    Warehouse: accepts,
    Accounting: (type) => (type === 'order.refunded' ? rejectsRefund() : accepts()),
  }),
  Initech: createStore('initech', { Production: () => ({ status: 200, delayMs: randomBetween(2_000, 4_000) }) }),
  Stark: createStore('stark', { Production: accepts }),
};

const firstWords = [
  ...['amber', 'birch', 'cedar', 'copper', 'delta', 'ember', 'fern', 'granite', 'harbor', 'ivory'],
  ...['juniper', 'lakeside', 'maple', 'north', 'olive', 'pebble', 'river', 'summit', 'tulip', 'willow'],
];
const trades = [
  ...['books', 'ceramics', 'coffee', 'cycles', 'design', 'garden', 'goods', 'home'],
  ...['kitchen', 'lights', 'outdoor', 'paper', 'studio', 'textiles', 'toys'],
];

/** 300 small stores, of which every ninth always fails. */
export const smallStores: readonly Store[] = firstWords
  .flatMap((word) => trades.map((trade) => `${word}-${trade}`))
  .map((tenant, n) =>
    createStore(tenant, { Webhooks: n % 9 === 4 ? brokenReplies[n % brokenReplies.length]! : accepts }),
  );

export const storeEndpoints: readonly StoreEndpoint[] = [...Object.values(largeStores), ...smallStores].flatMap(
  ({ endpoints }) => endpoints,
);

/** Picks the store for an order at random, according to the stores' shares. */
export function randomStore(): Store {
  let chance = Math.random();
  for (const name of storeNames) {
    chance -= featuredStores[name].share;
    if (chance < 0) return largeStores[name];
  }
  return pickRandom(smallStores);
}
