import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import {
  cancelLocked,
  DeliveryNotFoundError,
  DeliveryStateError,
  type DeliveryStatus,
  eraseRepeatsSql,
  eraseSql,
  GuardedStatement,
  lockedColumns,
  isLatestOnly,
  isOpen,
  NamedSql,
  OwnDatabase,
  Queue,
  restartAgeBehindSql,
  retryLocked,
  retryRefusal,
  skippedError,
  type SqlRunner,
  type SqlValues,
  WakeUps,
} from '../../../../queue/src';
import { readActor, isUuid, optionalFlag } from '../../core/conditions';
import { auditEntriesSql } from '../../core/sql/audit.sql';
import { RevivableChannels } from '../../reading/channels/revivable-channels';
import { throwNotFound } from '../../reading/list/delivery-detail';

/**
 * Builds the statement that retries or cancels one delivery. It waits for the row's lock and checks the locked version,
 * so that only one of several concurrent changes succeeds. It returns no row if the delivery doesn't exist, and a
 * `refusal` if nothing was changed.
 */
const changeOneDeliverySql = (
  schema: string,
  kind: 'cancel' | 'retry',
  refusal: string,
  change: string,
  more = '',
): string => `
WITH target AS MATERIALIZED (
  SELECT ${lockedColumns}, d.destination, d.deadline, d.dedupe_key, d.dedupe_digest
    FROM ${schema}.deliveries d WHERE d.id = $id FOR UPDATE
), judged AS MATERIALIZED (
  SELECT d.*, ${refusal} AS refusal FROM target d
), locked AS (SELECT * FROM judged WHERE refusal IS NULL), ${change},
${auditEntriesSql(schema, kind, '$actor', '$auditEventId')}
SELECT d.channel, d.status, d.claim_token IS NOT NULL AS in_flight, d.refusal, d.ordering_key, changed.due_at${more}
  FROM judged d LEFT JOIN changed ON true`;

const restartedBehindColumn = ', (SELECT count(*)::integer FROM behind) AS restarted_behind';

/**
 * Cancels one pending or failed delivery, with an audit entry.
 *
 * If `$lastError` is null, the delivery keeps its error.
 */
export const cancelSql = ({ restartAgeBehind = false } = {}): NamedSql<'id' | 'actor' | 'auditEventId' | 'lastError'> =>
  new NamedSql(['id', 'actor', 'auditEventId', 'lastError'], (schema) => {
    const refusal = `CASE WHEN d.status NOT IN ('pending', 'failed') THEN 'ended' END`;
    const cancel = cancelLocked(schema, '$lastError::text');
    if (!restartAgeBehind) return changeOneDeliverySql(schema, 'cancel', refusal, cancel);
    const change = `${cancel}, ${restartAgeBehindSql(schema, 'true', '')}`;
    return changeOneDeliverySql(schema, 'cancel', refusal, change, restartedBehindColumn);
  });

/** Retries one failed or cancelled delivery, with an audit entry. */
export const retrySql = new NamedSql(
  ['id', 'actor', 'auditEventId', 'revivableChannels', 'restartAgeBehind'],
  (schema) => {
    const change = retryLocked(schema, { isNamed: true, behind: '$restartAgeBehind::boolean' });
    return changeOneDeliverySql(
      schema,
      'retry',
      retryRefusal('$revivableChannels::text[]'),
      change,
      restartedBehindColumn,
    );
  },
);

/** The key of the internal option of `cancel` that marks a delivery as skipped by its receiver. */
const skippedOptionKey = Symbol('skips');

/** Further work for the transaction that has cancelled a delivery. `was` is its earlier status. */
type AfterCancel = (run: SqlRunner, was: DeliveryStatus) => Promise<void>;

/** An option of `cancel` for the package's libraries. It records that the receiver skipped the delivery. */
export const asSkipped = (afterwards: AfterCancel): object => ({ [skippedOptionKey]: afterwards });

/** Result of a retry. */
export interface RetriedDelivery {
  /**
   * When it will be sent: now, or, if an earlier attempt was cancelled in flight, when that attempt can no longer reach
   * the receiver.
   */
  readonly dueAt: Date;
  /** Number of deliveries behind it in its ordering key whose age was restarted. */
  readonly restartedBehind: number;
}

/** Result of a cancel. */
export interface CancelledDelivery {
  readonly was: DeliveryStatus;
  /** Whether it was being sent. The attempt may still reach the receiver, but its outcome is dropped. */
  readonly wasInFlight: boolean;
  /** With `restartAgeBehind`, the number of deliveries behind it in its ordering key whose age was restarted. */
  readonly restartedBehind?: number;
}

/** The timeout for changing one delivery, which another session may have locked. */
const changeTimeoutMs = 10_000;

/** Retries and cancels a single delivery. */
@Injectable()
export class OneDelivery {
  constructor(
    private readonly revivable: RevivableChannels,
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  async retry(id: string, options: { actor: string; restartAgeBehind?: boolean }): Promise<RetriedDelivery> {
    const actor = readActor(options);
    const behind = optionalFlag(options.restartAgeBehind, 'restartAgeBehind');
    const values = {
      id,
      actor,
      auditEventId: uuidv7(),
      revivableChannels: await this.revivable.names(),
      restartAgeBehind: behind,
    };
    // No timeout: there may be a million deliveries behind it.
    const row = await this.change('retry', id, retrySql, values, behind ? 0 : changeTimeoutMs);
    this.wakeUps.changed(row.channel);
    return { dueAt: row.due_at, restartedBehind: row.restarted_behind };
  }

  async cancel(id: string, options: { actor: string; restartAgeBehind?: boolean }): Promise<CancelledDelivery> {
    const actor = readActor(options);
    const restartAgeBehind = optionalFlag(options.restartAgeBehind, 'restartAgeBehind');
    const afterSkip = (options as { [skippedOptionKey]?: AfterCancel })[skippedOptionKey];
    const values = {
      id,
      actor,
      auditEventId: uuidv7(),
      lastError: afterSkip ? skippedError : null,
    };
    const row = await this.change(
      'cancel',
      id,
      cancelSql({ restartAgeBehind }),
      values,
      restartAgeBehind ? 0 : changeTimeoutMs,
      afterSkip,
    );
    if (row.in_flight) this.wakeUps.cancelled();
    if (row.ordering_key !== null) this.wakeUps.changed(row.channel);
    return {
      was: row.status,
      wasInFlight: row.in_flight,
      ...(restartAgeBehind && { restartedBehind: row.restarted_behind }),
    };
  }

  /**
   * Runs the statement that retries or cancels a delivery, and throws if it is missing or in the wrong state.
   *
   * @param timeoutMs 0 for no timeout
   */
  private async change<Name extends string>(
    kind: 'retry' | 'cancel',
    id: string,
    sql: NamedSql<Name>,
    values: SqlValues<Name>,
    timeoutMs: number,
    afterwards?: AfterCancel,
  ): Promise<ChangedRow> {
    if (!isUuid(id)) throw new DeliveryNotFoundError(String(id), false);
    const row = await this.database.transaction(async (run) => {
      const changed =
        (await run<ChangedRow, Name>(sql, values))[0] ?? (await throwNotFound(run, this.queue.schema, id));
      if (changed.refusal === null) await afterwards?.(run, changed.status);
      return changed;
    }, timeoutMs);
    if (row.refusal === null) return row;
    throw new DeliveryStateError(id, kind, row.status, row.in_flight, refusalMessages[row.refusal]);
  }
}

/** The error message for each reason why a delivery can't be retried or cancelled. */
const refusalMessages = {
  ended: 'Only pending and failed deliveries can be cancelled.',
  not_ended_badly: 'Only failed and cancelled deliveries can be retried. Pending ones are sent automatically.',
  cancelled_in_order:
    'It has an ordering key, and later deliveries may already have been sent. Record it again if it is still needed.',
  cancelled_for_good: 'Its channel is unknown or has revivesCancelled: false. Record it again instead.',
  key_taken: 'A newer delivery has taken its dedupeKey, and runs instead. Record it again if it is still needed.',
  replaced_tick: 'A newer tick has replaced it. To run the handler again, use "npx nest-deliveries run-now".',
  past_deadline: 'Its deadline has passed. Record it again with a later one.',
} as const;

/** The result of retrying or cancelling one delivery. `status` and `in_flight` are from before the change. */
interface ChangedRow {
  readonly ordering_key: string | null;
  readonly channel: string;
  readonly status: DeliveryStatus;
  readonly in_flight: boolean;
  readonly refusal: keyof typeof refusalMessages | null;
  readonly due_at: Date;
  readonly restarted_behind: number;
}

/** An SQL condition: no delivery that a purge has found has an ordering key. */
const isNoneOrdered = 'NOT EXISTS (SELECT FROM found WHERE found.is_ordered)';

/**
 * Deletes a person's deliveries and repeats of a channel in the caller's transaction. Deletes nothing if one of the
 * deliveries has an ordering key, because that would change the sequence of the key.
 *
 * Rows are locked in order of id, so that two purges of the same person can't deadlock. Claims, settles and clean-up
 * skip the locked rows. The outcome of an attempt in flight is dropped, because its token is gone.
 *
 * The ids are sorted as text, which gives the same order. Otherwise, statistics that call the table empty make the
 * planner read the whole primary key to save the sort.
 *
 * `$recipients` is an array of JSON values, one of which the recipient must contain.
 */
export const purgeSql = new NamedSql(
  ['token', 'channel', 'recipients'],
  (schema) => `found AS MATERIALIZED (
  SELECT d.id, d.ordering_key IS NOT NULL AND NOT ${isLatestOnly('d')} AS is_ordered
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel::text AND d.recipient @> ANY ($recipients::text::jsonb[]) AND ${isOpen('$token')}
   ORDER BY d.id::text COLLATE "C"
     FOR UPDATE
), ${eraseSql(schema, `SELECT id FROM found WHERE ${isNoneOrdered}`)},
${eraseRepeatsSql(schema, '$channel::text', '$recipients::text::jsonb[]', `${isOpen('$token')} AND ${isNoneOrdered}`)}`,
);

/** Builds the statement that runs {@link purgeSql} in the caller's transaction. */
export const purge = (schema: string): GuardedStatement =>
  new GuardedStatement(purgeSql.text(schema), {
    rows: `SELECT (SELECT count(*) FROM erased)::integer AS erased,
                    (SELECT count(*) FROM found WHERE is_ordered)::integer AS ordered`,
  });
