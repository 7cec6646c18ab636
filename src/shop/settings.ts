import type { DeliveriesOptions } from 'nest-deliveries';

/** The load that the shop puts on its database. */
export interface Load {
  /** The number of orders that the main button places. */
  readonly rush: number;
  /** How many of those orders share a transaction. It divides `rush`. */
  readonly batchSize: number;
  /** The shortest time between two updates of an open page. */
  readonly refreshMs: number;
  readonly deliveries: DeliveriesOptions;
}

const serverLoad: Load = {
  rush: 1_000,
  batchSize: 25,
  refreshMs: 300,
  deliveries: {},
};

/**
 * The load for PGlite, which runs one transaction at a time. Each attempt in flight makes the others wait longer, until
 * statements time out.
 */
const pgliteLoad: Load = {
  rush: 100,
  batchSize: 2,
  refreshMs: 1_000,
  deliveries: {
    workers: 1,
    concurrency: 2,
    handlers: { concurrency: 4 },
    handlerTransactions: 1,
    // Right after a start on a busy machine, statements wait for seconds even under little load.
    connection: { connectionTimeoutMillis: 30_000, query_timeout: 30_000 },
    sendTimeout: '45s',
    pollInterval: '2s',
    channels: { webhooks: { workers: 1, concurrency: 6, sendTimeout: '45s', lease: '60s' } },
  },
};

/** Provides the load that suits the shop's database, and the callback for progress messages. */
export class ShopSettings {
  readonly load: Load;

  /** @param reportProgress receives a message before each slow step of setting up the shop */
  constructor(
    isPglite: boolean,
    readonly reportProgress: (progress: string) => void = () => undefined,
  ) {
    this.load = isPglite ? pgliteLoad : serverLoad;
  }
}
