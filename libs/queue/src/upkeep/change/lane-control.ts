import type { OwnDatabase } from '../../database/connections/own-database';
import type { Lane } from '../../channels/pause/lane-holds';
import { endHoldSql } from '../../channels/pause/lane-holds.sql';
import type { WakeUps } from '../../database/wake-up/wake-ups';
import type { NamedSql, SqlValues } from '../../database/connections/named-sql';
import {
  attemptedIdsSql,
  discardSql,
  endOrderSql,
  orderedIdsSql,
  pendingSql,
  reopenSql,
  repeatProbeSql,
  restartSql,
  sendFirstSql,
} from './lane-control.sql';

/** The maximum number of deliveries that one transaction changes. */
const batchSize = 1_000;
/** The timeout of each statement that reads or changes a lane. */
const statementTimeoutMs = 10_000;

/** A lane with the tenant that its deliveries have. */
type TenantLane = Lane & { readonly tenant: string };

/**
 * Changes the deliveries and the hold of one lane, for libraries that know more about a receiver than its responses
 * show. It covers ordered deliveries only if their keys are those of `subject-keys.ts`.
 */
export class LaneControl {
  constructor(
    private readonly tables: { readonly schema: string; readonly database: OwnDatabase },
    private readonly wakeUps: WakeUps,
  ) {}

  /**
   * Sends a new delivery before the others of its lane, even if the lane is held. Does nothing if a worker has already
   * attempted it.
   */
  async sendFirst(id: string): Promise<void> {
    const { schema, database } = this.tables;
    const [row] = await database.transaction(
      (run) => run<{ channel: string }>(sendFirstSql(schema), [id]),
      statementTimeoutMs,
    );
    if (row) this.wakeUps.changed(row.channel);
  }

  /** Ends the backoff and the hold of a lane whose receiver was repaired. Deliveries keep their age. */
  async restart({ channel, tenant, lane }: TenantLane): Promise<void> {
    const { schema, database } = this.tables;
    await this.changeAll(attemptedIdsSql, { channel, tenant, lane }, restartSql(schema));
    // The hold ends last, since attempts in flight can hold the lane again until they have become extra ones.
    await database.transaction((run) => run(endHoldSql, { channel, lane, reason: null }), statementTimeoutMs);
    this.wakeUps.changed(channel);
  }

  /** Removes the ordering keys from a lane's waiting and failed deliveries, which makes them unordered. */
  async endOrder({ channel, tenant, lane }: TenantLane): Promise<void> {
    const { schema } = this.tables;
    const changed = await this.changeAll(orderedIdsSql, { channel, tenant, lane }, endOrderSql(schema));
    if (changed > 0) this.wakeUps.changed(channel);
  }

  /** Lists deliveries that wait in a lane: up to `limit` each of the parked, the ordered and the other ones. */
  pending(
    { channel, tenant, lane }: TenantLane,
    limit: number,
  ): Promise<{ readonly id: string; readonly payload: unknown }[]> {
    return this.tables.database.rows(pendingSql, { channel, tenant, lane, limitPerIndex: limit }, statementTimeoutMs);
  }

  /**
   * Cancels waiting deliveries without an attempt. It skips those that a worker has claimed or locked.
   *
   * @param kind their new `last_error`
   * @returns how many it has cancelled
   */
  async discard(channel: string, ids: readonly string[], kind: string): Promise<number> {
    const { schema, database } = this.tables;
    const cancelled = await database.indexedTransaction(
      (run) => run(discardSql(schema), [ids, kind]),
      statementTimeoutMs,
    );
    // One of them may have been the head of an ordering key.
    this.wakeUps.changed(channel);
    return cancelled.length;
  }

  /**
   * Turns cancelled deliveries into failed ones, which can be retried. They leave their ordering keys, because later
   * deliveries may have overtaken them.
   *
   * @param kind their new `last_error`
   */
  reopen(ids: readonly string[], kind: string): Promise<void> {
    return this.changeInBatches(ids, reopenSql(this.tables.schema), kind);
  }

  /** Lets another delivery probe a held lane at once. Call it when a probe has ended without asking the receiver. */
  async repeatProbe({ channel, lane }: Lane): Promise<void> {
    const { schema, database } = this.tables;
    await database.transaction((run) => run(repeatProbeSql(schema), [channel, lane]), statementTimeoutMs);
    this.wakeUps.changed(channel);
  }

  /**
   * Runs the statement `findSql`, and then `changeSql` for each batch of the ids that it has found.
   *
   * @returns the number of ids
   */
  private async changeAll<Name extends string>(
    findSql: NamedSql<Name>,
    values: SqlValues<Name>,
    changeSql: string,
  ): Promise<number> {
    const rows: { id: string }[] = await this.tables.database.rows(findSql, values, statementTimeoutMs);
    const ids = rows.map(({ id }) => id);
    await this.changeInBatches(ids, changeSql);
    return ids.length;
  }

  /** Runs `changeSql` for each batch of ids, which is its first parameter. */
  private async changeInBatches(ids: readonly string[], changeSql: string, ...values: unknown[]): Promise<void> {
    for (let offset = 0; offset < ids.length; offset += batchSize) {
      const batch = ids.slice(offset, offset + batchSize);
      await this.tables.database.indexedTransaction((run) => run(changeSql, [batch, ...values]), statementTimeoutMs);
    }
  }
}
