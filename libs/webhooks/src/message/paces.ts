import { WebhookLimitError } from '../errors';
import type { TenantTables, Turns } from './tenant-tables';

/**
 * Takes a permit, if one is free, for all processes. `next_at` is when the permits that were taken have been earned,
 * minus the burst. $1 what is limited · $2 interval in ms · $3 burst in ms
 */
const takeSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_paces AS p (id, next_at)
VALUES ($1::text, clock_timestamp() - ($3::float8 - $2::float8) * interval '1 ms')
ON CONFLICT (id) DO UPDATE
   SET next_at = greatest(p.next_at, clock_timestamp() - $3::float8 * interval '1 ms') + $2::float8 * interval '1 ms'
 WHERE p.next_at <= clock_timestamp()
RETURNING 1 AS taken`;

/** What tenants may do per minute. */
const limits = { tests: 10, changes: 30, resends: 60 } as const;

export type Limit = keyof typeof limits;

/** Calls that wait for the same limit of a tenant. */
interface Waiting {
  count: number;
  isRefused: boolean;
}

/** Limits what tenants do by themselves. */
export class TenantPaces {
  private readonly waiting = new Map<string, Waiting>();

  constructor(
    private readonly tables: TenantTables,
    private readonly turns: Turns,
  ) {}

  /**
   * Takes a permit in the tenant's turn. A refusal also applies to the calls that wait behind it, which then need no
   * statement.
   *
   * @param check runs first; if it throws, no permit is used
   * @throws WebhookLimitError
   */
  async take<T>(tenant: string, what: Limit, check: () => Promise<T>): Promise<T> {
    const key = `${what} ${tenant}`;
    const waiting = this.waiting.get(key) ?? { count: 0, isRefused: false };
    this.waiting.set(key, waiting);
    waiting.count += 1;
    try {
      return await this.turns.take(tenant, async () => {
        if (!waiting.isRefused) {
          const checked = await check();
          if (await this.isFree(key, limits[what])) return checked;
          waiting.isRefused = true;
          this.waiting.delete(key);
        }
        throw new WebhookLimitError(what, limits[what]);
      });
    } finally {
      waiting.count -= 1;
      if (waiting.count === 0 && !waiting.isRefused) this.waiting.delete(key);
    }
  }

  private async isFree(key: string, perMinute: number): Promise<boolean> {
    const { schema, database } = this.tables;
    const interval = 60_000 / perMinute;
    const taken = await database.transaction((run) => run(takeSql(schema), [key, interval, 60_000 - interval]), 10_000);
    return taken.length > 0;
  }
}
