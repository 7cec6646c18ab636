import { NamedSql, paceKeys, type TenantAction } from '../../../../queue/src';
import { type KeyedMutex, minuteMs } from '../../../../utils/src';
import { WebhookLimitError } from '../../core/errors';
import type { TenantTables } from './tenant-tables';

/**
 * Takes a permit from a rate limit that all processes share. Returns no row if none is free. `next_at` is when the
 * permits that were taken have been earned, minus the burst.
 */
const takePermitSql = new NamedSql(
  ['key', 'intervalMs', 'burstMs'],
  (schema) => `
INSERT INTO ${schema}.webhook_paces AS p (id, next_at)
VALUES ($key::text, clock_timestamp() - ($burstMs::float8 - $intervalMs::float8) * interval '1 ms')
ON CONFLICT (id) DO UPDATE
   SET next_at = greatest(p.next_at, clock_timestamp() - $burstMs::float8 * interval '1 ms')
                 + $intervalMs::float8 * interval '1 ms'
 WHERE p.next_at <= clock_timestamp()
RETURNING 1 AS taken`,
);

/** How many calls of each kind a tenant may make per minute. */
const callsPerMinute: Readonly<Record<TenantAction, number>> = { tests: 10, changes: 30, resends: 60 };

/** A kind of call that is rate-limited per tenant. */
export type LimitedAction = TenantAction;

/** Calls that wait for the same limit of a tenant. */
interface PermitWaiters {
  count: number;
  isRefused: boolean;
}

/** Rate-limits the tests, changes and resends of each tenant, across all processes. */
export class TenantPaces {
  /** The calls that wait for a permit, by the id of their limit. */
  private readonly waitersByLimit = new Map<string, PermitWaiters>();

  constructor(
    private readonly tables: TenantTables,
    private readonly tenantMutex: KeyedMutex,
  ) {}

  /**
   * Takes a permit under the tenant's mutex. A refusal also applies to the calls that wait behind it, which then need
   * no statement.
   *
   * @param check runs first; if it throws, no permit is used
   * @throws WebhookLimitError
   */
  async take<T>(tenant: string, action: LimitedAction, check: () => Promise<T>): Promise<T> {
    const key = paceKeys.tenantAction(action, tenant);
    const waiters = this.waitersByLimit.get(key) ?? { count: 0, isRefused: false };
    this.waitersByLimit.set(key, waiters);
    waiters.count += 1;
    try {
      return await this.tenantMutex.run(tenant, async () => {
        if (!waiters.isRefused) {
          const checked = await check();
          if (await this.tryTakePermit(key, callsPerMinute[action])) return checked;
          waiters.isRefused = true;
          this.waitersByLimit.delete(key);
        }
        throw new WebhookLimitError(action, callsPerMinute[action]);
      });
    } finally {
      waiters.count -= 1;
      if (waiters.count === 0 && !waiters.isRefused) this.waitersByLimit.delete(key);
    }
  }

  /** Takes a permit from a rate limit in the database. Returns false if none is free. */
  private async tryTakePermit(key: string, perMinute: number): Promise<boolean> {
    const { database } = this.tables;
    const intervalMs = minuteMs / perMinute;
    const burstMs = minuteMs - intervalMs;
    const taken = await database.transaction((run) => run(takePermitSql, { key, intervalMs, burstMs }), 10_000);
    return taken.length > 0;
  }
}
