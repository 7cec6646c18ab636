import { type KeyedMutex, minuteMs } from '../../../utils/src';
import { WebhookLimitError } from '../errors';
import type { TenantTables } from './tenant-tables';

/**
 * Takes a permit from a rate limit that all processes share. Returns no row if none is free. `next_at` is when the
 * permits that were taken have been earned, minus the burst. $1 the limit's id · $2 interval in ms · $3 burst in ms
 */
const takeSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_paces AS p (id, next_at)
VALUES ($1::text, clock_timestamp() - ($3::float8 - $2::float8) * interval '1 ms')
ON CONFLICT (id) DO UPDATE
   SET next_at = greatest(p.next_at, clock_timestamp() - $3::float8 * interval '1 ms') + $2::float8 * interval '1 ms'
 WHERE p.next_at <= clock_timestamp()
RETURNING 1 AS taken`;

/** How many calls of each kind a tenant may make per minute. */
const limits = { tests: 10, changes: 30, resends: 60 } as const;

/** A kind of call that is rate-limited per tenant. */
export type Limit = keyof typeof limits;

/** Calls that wait for the same limit of a tenant. */
interface Waiting {
  count: number;
  isRefused: boolean;
}

/** Rate-limits the tests, changes and resends of each tenant, across all processes. */
export class TenantPaces {
  /** The calls that wait for a permit, by the id of their limit. */
  private readonly waiting = new Map<string, Waiting>();

  constructor(
    private readonly tables: TenantTables,
    private readonly turns: KeyedMutex,
  ) {}

  /**
   * Takes a permit under the tenant's mutex. A refusal also applies to the calls that wait behind it, which then need
   * no statement.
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
      return await this.turns.run(tenant, async () => {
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

  /** Takes a permit from a rate limit in the database. Returns false if none is free. */
  private async isFree(key: string, perMinute: number): Promise<boolean> {
    const { schema, database } = this.tables;
    const intervalMs = minuteMs / perMinute;
    const burstMs = minuteMs - intervalMs;
    const taken = await database.transaction((run) => run(takeSql(schema), [key, intervalMs, burstMs]), 10_000);
    return taken.length > 0;
  }
}
