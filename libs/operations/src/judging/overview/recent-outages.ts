import { Injectable } from '@nestjs/common';
import { pendingOfReceiver } from '../../../../monitoring/src';
import { isHandlerChannelSql, isWaiting, OwnDatabase, pendingIndexes, Queue } from '../../../../queue/src';
import type { Cached } from '../../core/cached';
import type { DeliveryConditions } from '../../core/conditions';
import { countOutageFailuresSql, outageFailureConditions } from '../../core/outage-failures';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import { QueueState } from '../situation/queue-state';
import { maxListedOutages, type Outage } from './chart';

/** An outage that has ended, and the states of the deliveries that were recorded before its end. */
export interface RecentOutage extends Outage {
  readonly until: Date;
  /** Selects the `failed` deliveries, which include those that were given up after the end. */
  readonly failures: DeliveryConditions;
  /** What became of the others. Missing if there were too many outages or deliveries to tell. */
  readonly outcome?: { readonly isWaiting: boolean; readonly cancelled: number };
}

/** The number of outages whose pending and cancelled deliveries are read. */
const maxExaminedOutages = 3;
/** The maximum number of deliveries that are read for an outage in each range of an index. */
const maxExaminedDeliveries = 2_000;

/** Counts the deliveries `d` in one range of an index that belong to the outage `r`. */
const rangeSql = (schema: string, where: string): string => `
  SELECT min(d.status) AS status, count(*) = ${maxExaminedDeliveries} AS capped,
         count(*) FILTER (WHERE d.lane = r.lane AND d.created_at <= r.until) AS count
    FROM (SELECT d.status, d.lane, d.created_at FROM ${schema}.deliveries d
           WHERE ${where} LIMIT ${maxExaminedDeliveries}) d`;

/** SQL conditions for the deliveries that the outage `r` may have left behind, one for each range of an index. */
const leftBehind = [
  ...pendingOfReceiver.map((where) => `${where} AND ${isWaiting}`),
  `${pendingIndexes.ordered.where} AND d.channel = r.channel AND ${isWaiting}`,
  `d.status <> 'pending' AND d.status = 'cancelled' AND d.channel = r.channel AND d.settled_at >= r.since`,
];

/** Selects the outages that have ended in the last hour: those of the application's own work first, then the longest. */
const recentOutagesSql = (schema: string): string => `
WITH recent AS MATERIALIZED (
  SELECT o.*, o.lane = '' OR ${isHandlerChannelSql('o.channel')} AS is_own_work,
         (SELECT r.tenant FROM ${schema}.delivery_receivers r WHERE r.channel = o.channel AND r.lane = o.lane) AS tenant
    FROM ${schema}.delivery_outages o
   WHERE o.until > now() - interval '1 hour'
   ORDER BY is_own_work DESC, o.until - o.since DESC
   LIMIT ${maxListedOutages}
)
SELECT r.channel, nullif(r.lane, '') AS lane, r.since AS "from", r.until, r.error, f.failed, left_behind.*
  FROM (SELECT *, row_number() OVER (ORDER BY is_own_work DESC, until - since DESC) AS nth FROM recent) r
 CROSS JOIN LATERAL (${countOutageFailuresSql(schema, 'r', 'r.lane', 'created_at')}) f
 CROSS JOIN LATERAL (
   SELECT bool_or(capped) IS NOT FALSE OR r.tenant IS NULL AS "isIncomplete",
          bool_or(status = 'pending' AND count > 0) IS TRUE AS "isWaiting",
          coalesce(sum(count) FILTER (WHERE status = 'cancelled'), 0)::integer AS cancelled
     FROM (${leftBehind.map((where) => rangeSql(schema, where)).join(' UNION ALL ')} OFFSET 0) part
    WHERE r.nth <= ${maxExaminedOutages}) left_behind
 ORDER BY r.nth`;

/** An outage as it is cached. Its receiver's name is added for each reader. */
type UnnamedOutage = Omit<RecentOutage, 'name'>;

/** A row of `recentOutagesSql`. */
type OutageRow = Omit<UnnamedOutage, 'failures' | 'outcome'> &
  NonNullable<RecentOutage['outcome']> & { readonly isIncomplete: boolean };

/** Reads the outages of the last hour for the overview. */
@Injectable()
export class RecentOutages {
  private readonly cache: Cached<UnnamedOutage[]>;

  constructor(
    private readonly database: OwnDatabase,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
    state: QueueState,
  ) {
    this.cache = state.createCache(() => true);
  }

  async list(): Promise<RecentOutage[]> {
    const outages = await this.cache.get('', () => this.read());
    const names = await this.names.of(outages);
    return outages.map((outage) => names.named(outage));
  }

  private async read(): Promise<UnnamedOutage[]> {
    const rows = await this.database.rows<OutageRow>(recentOutagesSql(this.queue.schema), []);
    return rows.map(({ isIncomplete, isWaiting: waits, cancelled, ...outage }) => ({
      ...outage,
      failures: outageFailureConditions(outage, 'createdBefore'),
      ...(!isIncomplete && { outcome: { isWaiting: waits, cancelled } }),
    }));
  }
}
