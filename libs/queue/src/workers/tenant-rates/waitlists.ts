import { handlerOfTenantKey, paceKeys } from '../../channels/rates/pace-keys';
import { maxPermitWaitMs, permitIntervalMs, type Reservation } from '../../channels/rates/pacer';
import type { Channel } from '../../channels/registry/channel-registry';
import { handlersWith, tuning } from '../../channels/registry/tuning';
import { digestOf } from '../../core/delivery/digest';
import { hasLatestOnlyKey } from '../../core/delivery/handler-rows';
import { type Claim, isOrdered } from '../../core/delivery/row';
import { onlyRow } from '../../database/connections/only-row';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { type TenantRate, tenantRateByKey, toleranceMs } from './tenant-rate';
import { moveBatchSize } from './waitlist.sql';
import { stalledWaitlistsSql } from './stalled-waitlists.sql';
import { releaseForBatchSql } from './release-for-batch.sql';
import { moveWaitlistSql, sleepBehindEntrySql } from './move-waitlist.sql';
import { holdTenantSql, reserveTenantPermitSql } from './tenant-permit.sql';

/** How often a process looks for waitlists that have stopped moving. */
const stallCheckIntervalMs = 5_000;

/** The answer to a claim that has asked for its tenant's permit. */
export interface TenantPermit extends Reservation {
  /** Whether the tenant's rate and waitlist allow the claim to start. The handler's `perSecond` may still not. */
  readonly isTurn: boolean;
  /** When the delivery first fell due, in microseconds since 1970. Null unless it was on the waitlist. */
  readonly queuedAtUs: number | null;
  /** Whether the waitlist has other entries. */
  readonly othersWait: boolean;
}

/** The result of moving a waitlist up. */
export interface MovedWaitlist {
  /** Whether the claim that was to join the list is back in the queue. */
  readonly isReturned: boolean;
  /** The time until the first entry is due, which may be negative. Null if the list is empty. */
  readonly dueInMs: number | null;
  /** The number of entries that the statement has seen. The list may have more behind its front. */
  readonly entries: number;
}

/** Returns the id of a delivery's entry in a waitlist. All deliveries of a `latestOnly` key share one. */
const entryIdOf = ({ delivery }: Claim): string =>
  hasLatestOnlyKey(delivery) ? digestOf(delivery.orderingKey!).slice(0, 32) : delivery.id;

/** Reads and writes the tenants' permits and waitlists; see `waitlist.sql.ts`. Methods throw the driver's errors. */
export class Waitlists {
  /** The due time up to which entries have been checked for a stalled list, in microseconds since 1970. */
  private checkedUntilUs = 0;
  /** When to look for stalled lists again, by `performance.now()`. */
  private nextCheckAt = 0;

  constructor(private readonly database: WorkerDatabase) {}

  /**
   * Reserves the claim's permit, if it is near and no earlier delivery waits for it.
   *
   * @param perSecond the rate of the whole handler, whose permit is reserved for the same time
   */
  async reserve(rate: TenantRate, claim: Claim, perSecond: number | undefined): Promise<TenantPermit> {
    const { channel, lane } = claim.delivery;
    const [permit]: TenantPermit[] = await this.database.query('deliveries_tenant_permit', reserveTenantPermitSql, {
      ...rate,
      maxAheadMs: rate.leadMs + toleranceMs,
      handlerKey: perSecond === undefined ? null : paceKeys.handler(channel, lane!),
      handlerIntervalMs: perSecond === undefined ? null : permitIntervalMs(perSecond),
      maxHandlerAheadMs: maxPermitWaitMs,
      entryId: entryIdOf(claim),
      dueUs: claim.wasDueAt,
    });
    // The first statement for a new key only inserts its row.
    return permit ?? this.reserve(rate, claim, perSecond);
  }

  /**
   * Makes the front of a waitlist due for the next permits.
   *
   * @param joining a claim whose turn has not come. It is returned to the queue, and joins the list
   */
  async moveUp(rate: TenantRate, joining?: Claim): Promise<MovedWaitlist> {
    const rows: (MovedWaitlist & { hasMoreStale: boolean })[] = await this.database.query(
      'deliveries_move_waitlist',
      moveWaitlistSql,
      {
        ...rate,
        toleranceMs,
        claimId: joining?.delivery.id ?? null,
        token: joining?.token ?? null,
        entryId: joining ? entryIdOf(joining) : null,
      },
    );
    const moved = onlyRow(rows);
    if (joining && isOrdered(joining) && !hasLatestOnlyKey(joining.delivery)) {
      const { channel, id } = joining.delivery;
      const values = { channel, heads: [id], most: moveBatchSize };
      await this.database.query('deliveries_sleep_behind_entry', sleepBehindEntrySql, values);
    }
    return moved.hasMoreStale ? { ...(await this.moveUp(rate)), isReturned: moved.isReturned } : moved;
  }

  /** Makes the first `count` deliveries of a waitlist ready, so that the claim for a batch finds them. */
  async releaseForBatch({ rateKey }: TenantRate, count: number): Promise<void> {
    await this.database.query('deliveries_release_for_batch', releaseForBatchSql, { rateKey, count });
  }

  /** Gives a tenant no permit for this long, in any process. */
  async hold({ rateKey }: TenantRate, holdMs: number): Promise<void> {
    await this.database.query('deliveries_hold_tenant', holdTenantSql, { rateKey, holdMs });
  }

  /**
   * Moves up the channel's waitlists whose front has been cancelled. Call it at each poll. It sends a statement only
   * every few seconds, and only if a handler has `perSecondPerTenant`.
   */
  async restartStalled(channel: Channel): Promise<void> {
    if (performance.now() < this.nextCheckAt) return;
    if (handlersWith(channel.instance[tuning]?.handlers, 'perSecondPerTenant').length === 0) return;
    this.nextCheckAt = performance.now() + stallCheckIntervalMs;
    const rows: { rateKeys: string[]; untilUs: number | null }[] = await this.database.query(
      'deliveries_stalled_waitlists',
      stalledWaitlistsSql,
      { fromUs: this.checkedUntilUs },
    );
    const { rateKeys, untilUs } = onlyRow(rows);
    for (const rateKey of rateKeys) {
      const rate = tenantRateByKey(channel, handlerOfTenantKey(rateKey), rateKey);
      if (rate) await this.moveUp(rate);
    }
    // After a check that found nothing, the next one begins again, because entries can be cancelled after their time.
    this.checkedUntilUs = untilUs ?? 0;
  }
}
