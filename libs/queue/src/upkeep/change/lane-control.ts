import type { OwnDatabase } from '../../database/connections/own-database';
import { byId, stillPending, unleased } from '../../core/delivery/row';
import { inSubjectKeys, isAgeless, pendingInLane } from '../../channels/order/subject-keys';
import type { Lane } from '../../channels/pause/lane-holds';
import { endHoldSql } from '../../channels/pause/lane-holds.sql';
import { uncountProbesSql } from '../../channels/pause/probes.sql';
import type { WakeUps } from '../../database/wake-up/wake-ups';
import { NamedSql, type SqlValues } from '../../database/connections/named-sql';
import { cancelLocked, lockByIds } from './change.sql';
import { hurrySql } from './send-now.sql';

/** The maximum number of deliveries that one transaction changes. */
const batchSize = 1_000;
/** The timeout of each statement that reads or changes a lane. */
const statementTimeoutMs = 10_000;

/** Moves a pending delivery that has not been attempted to the front of its lane, and returns its channel. $1 id */
const sendFirstSql = (schema: string): string => `
WITH chosen AS MATERIALIZED (
  SELECT d.id, d.channel, d.lane FROM ${schema}.deliveries d
   WHERE d.id = $1 AND ${stillPending('d')} AND ${unleased('d')} AND d.attempts = d.attempts_at_retry FOR UPDATE
), ${hurrySql(schema, 'chosen')}
SELECT channel FROM chosen`;

/**
 * Selects the ids of a lane's deliveries that are being sent, wait for a retry, or were postponed. It leaves out those
 * that a person has retried for a later time.
 */
const attemptedIdsSql = new NamedSql(['channel', 'tenant', 'lane'], (schema) =>
  pendingInLane('$lane')
    .map(
      (where) => `
SELECT d.id FROM ${schema}.deliveries d
 WHERE ${where} AND d.channel = $channel AND d.tenant = $tenant AND d.lane = $lane
   AND (d.attempts > d.attempts_at_retry OR (d.due_at > now() AND d.retried_at IS NULL))`,
    )
    .join(' UNION ALL '),
);

/**
 * Makes deliveries due, and restarts the count of their attempts. An attempt in flight becomes an extra one, so that
 * its failure brings no backoff. $1 ids
 */
const restartSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', stillPending('d'))}
UPDATE ${schema}.deliveries d
   SET due_at = least(d.due_at, clock_timestamp()),
       attempts_at_retry = greatest(0, d.attempts - (d.claim_token IS NOT NULL)::integer),
       planned_at = CASE WHEN d.claim_token IS NOT NULL THEN clock_timestamp() END
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Selects the ids of a lane's pending and failed deliveries that have subject keys. */
const orderedIdsSql = new NamedSql(
  ['channel', 'tenant', 'lane'],
  (schema) => `
SELECT d.id FROM ${schema}.deliveries d
 WHERE d.channel = $channel AND ${inSubjectKeys('d', '$lane')} AND d.status IN ('pending', 'failed')
   AND d.tenant = $tenant
 ORDER BY d.ordering_key, d.ordinal`,
);

/** Takes deliveries out of their ordering keys. $1 ids */
const endOrderSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `d.status || '' IN ('pending', 'failed')`)}
UPDATE ${schema}.deliveries d
   SET ordering_key = NULL, ordinal = NULL, ages_from_turn = NULL, asleep = NULL,
       waiting_since = CASE WHEN ${isAgeless('d')} THEN clock_timestamp() ELSE d.waiting_since END
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Selects a lane's unclaimed pending deliveries. */
const pendingSql = new NamedSql(['channel', 'tenant', 'lane', 'limitPerIndex'], (schema) =>
  pendingInLane('$lane')
    .map(
      (where) => `
(SELECT d.id, d.payload FROM ${schema}.deliveries d
  WHERE ${where} AND d.channel = $channel AND d.tenant = $tenant AND d.lane = $lane
    AND d.claim_token IS NULL LIMIT $limitPerIndex)`,
    )
    .join(' UNION ALL '),
);

/** Cancels pending deliveries, except those that a worker has claimed meanwhile. $1 ids · $2 their new `last_error` */
const discardSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `${stillPending('d')} AND d.claim_token IS NULL`, 'SKIP LOCKED')},
     ${cancelLocked(schema, '$2::text')}
SELECT id FROM changed`;

/** Turns cancelled deliveries into failed ones without an ordering key. $1 ids · $2 their new `last_error` */
const reopenSql = (schema: string): string => `
WITH ${lockByIds(schema, '$1::uuid[]', `d.status || '' = 'cancelled'`)}
UPDATE ${schema}.deliveries d
   SET status = 'failed', last_error = $2, blocks_key = false,
       ordering_key = NULL, ordinal = NULL, ages_from_turn = NULL, asleep = NULL
  FROM locked
 WHERE ${byId('d', 'locked.id')}`;

/** Makes the next probe of a held lane due, as if the last one had not been made. $1 channel · $2 lane */
const repeatProbeSql = (schema: string): string => `
UPDATE ${schema}.delivery_lanes l
   SET turn_at = clock_timestamp(), look_at = clock_timestamp(), ${uncountProbesSql('1')}
 WHERE channel = $1 AND lane = $2 AND held_until > clock_timestamp() AND reason <> 'postponed'`;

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
  async restart({ channel, tenant, lane }: Lane & { readonly tenant: string }): Promise<void> {
    const { schema, database } = this.tables;
    await this.changeAll(attemptedIdsSql, { channel, tenant, lane }, restartSql(schema));
    // The hold ends last, since attempts in flight can hold the lane again until they have become extra ones.
    await database.transaction((run) => run(endHoldSql, { channel, lane, reason: null }), statementTimeoutMs);
    this.wakeUps.changed(channel);
  }

  /** Removes the ordering keys from a lane's waiting and failed deliveries, which makes them unordered. */
  async endOrder({ channel, tenant, lane }: Lane & { readonly tenant: string }): Promise<void> {
    const { schema } = this.tables;
    const changed = await this.changeAll(orderedIdsSql, { channel, tenant, lane }, endOrderSql(schema));
    if (changed > 0) this.wakeUps.changed(channel);
  }

  /** Lists deliveries that wait in a lane: up to `limit` each of the parked, the ordered and the other ones. */
  pending(
    { channel, tenant, lane }: Lane & { readonly tenant: string },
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
