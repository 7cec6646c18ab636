import { Injectable } from '@nestjs/common';
import { ChannelRegistry, InvalidRequestError, onlyRow, OwnDatabase, Queue, WakeUps } from '../../../queue/src';
import { dayMs } from '../../../utils/src';
import { type BatchChange, type BatchResult, changeSql, type Statement } from '../changing/background/change.sql';
import {
  readActor,
  checkLimit,
  type Cursor,
  type DeliveryConditions,
  optionalDuration,
  optionalFlag,
  optionalInstant,
  readCursor,
  refuseUnknownKeys,
  requireConditions,
  formatCursor,
} from '../core/conditions';
import { DeliveryFinder } from '../reading/list/delivery-finder';
import { matchingSql } from '../reading/list/list.sql';
import type { Selection } from '../reading/list/selection';
import { QueueState } from '../judging/situation/queue-state';
import type { BulkCount, BulkOperation, BulkReport, BulkRetryOptions } from './types';

const maxDeliveriesPerCall = 10_000;
/** The number of deliveries that one transaction changes. */
const batchSize = 500;
/** The number of deliveries per transaction with `restartAgeBehind`, where thousands may wait behind each. */
const batchSizeWithRestartAge = 20;
/** The time after which a bulk retry or cancel starts no further batch. */
const callTimeBudgetMs = 10_000;
/** The timeout of each statement of a bulk change. Finding the oldest deliveries reads all that match. */
const statementTimeoutMs = 60_000;
/** The number of extra batches in which a bulk change retries deliveries that were locked. */
const maxLockedRetries = 3;

/** Selects the database's time, rounded up to a whole ms because a `Date` is no more precise. */
const nowSql = `SELECT date_trunc('milliseconds', clock_timestamp()) + interval '1 ms' AS now`;

/** The oldest matching deliveries after a cursor. */
function oldestSql(selection: Selection, after: Cursor | undefined, limit: number): Statement {
  const later = after
    ? `(m.created_at, m.id) > (timestamptz 'epoch' + ${selection.add(after.us, 'float8')} * interval '1 us',
                               ${selection.add(after.id, 'uuid')})`
    : 'true';
  const text = `WITH RECURSIVE ${selection.chosen}
SELECT m.id, (extract(epoch FROM m.created_at) * 1000000)::bigint::text AS us
  FROM chosen CROSS JOIN LATERAL (${matchingSql(selection, 'd.id, d.created_at')}) m
 WHERE ${later}
 ORDER BY m.created_at, m.id
 LIMIT ${selection.add(limit, 'bigint')}`;
  return { text, values: selection.values };
}

/** Retries and cancels many deliveries while the caller waits, unlike the operations in the background. */
@Injectable()
export class BulkChanges {
  constructor(
    private readonly database: OwnDatabase,
    private readonly finder: DeliveryFinder,
    private readonly channels: ChannelRegistry,
    private readonly wakeUps: WakeUps,
    private readonly state: QueueState,
    private readonly queue: Queue,
  ) {}

  async count(kind: BulkOperation, conditions: DeliveryConditions): Promise<BulkCount> {
    requireConditions(conditions, kind);
    return this.finder.count(conditions, { kind, asOf: 'infinity' });
  }

  /** Retries or cancels the matching deliveries in batches, oldest first, for about ten seconds. */
  async change(kind: BulkOperation, conditions: DeliveryConditions, options: BulkRetryOptions): Promise<BulkReport> {
    const until = performance.now() + callTimeBudgetMs;
    requireConditions(conditions, kind);
    const request = await this.readOptions(kind, options);
    const limit = checkLimit(options.limit, maxDeliveriesPerCall, maxDeliveriesPerCall);
    const select = await this.finder.selector(conditions, { kind, asOf: request.asOf });
    // One more than the limit tells whether anything is left.
    const { text, values } = oldestSql(select(), readCursor(options.after), limit + 1);
    const found = await this.database.transaction((run) => run<Cursor>(text, values), statementTimeoutMs);
    const ids = found.slice(0, limit).map(({ id }) => id);
    const maxBatchSize = request.restartAgeBehind ? batchSizeWithRestartAge : batchSize;
    const busy: string[] = [];
    let taken = 0;
    let changed = 0;
    const changeBatch = async (batch: readonly string[]): Promise<void> => {
      const change = changeSql(this.queue.schema, { ...request, ids: batch }, this.channels.all());
      const done = onlyRow(
        await this.database.indexedTransaction(
          (run) => run<BatchResult>(change.text, change.values),
          statementTimeoutMs,
        ),
      );
      this.state.forget();
      for (const channel of done.channels) this.wakeUps.changed(channel);
      changed += done.changed.length;
      busy.push(...done.busy);
    };
    while (taken < ids.length && (taken === 0 || performance.now() < until)) {
      const batch = ids.slice(taken, taken + maxBatchSize);
      await changeBatch(batch);
      taken += batch.length;
    }
    for (let retry = 0; retry < maxLockedRetries && busy.length > 0; retry += 1) {
      await changeBatch(busy.splice(0, maxBatchSize));
    }
    const resumeAfter = taken < found.length ? found[taken - 1] : undefined;
    return { changed, busy: busy.length, next: resumeAfter && formatCursor(resumeAfter) };
  }

  /**
   * Validates the options of a bulk change, and returns what all of its batches have in common.
   *
   * @throws InvalidRequestError
   */
  private async readOptions(kind: BulkOperation, options: BulkRetryOptions): Promise<Omit<BatchChange, 'ids'>> {
    const retryOnlyKeys = kind === 'retry' ? ['spreadOver', 'restartAgeBehind'] : [];
    refuseUnknownKeys(options, ['actor', 'asOf', 'limit', 'after', ...retryOnlyKeys]);
    const spread = optionalDuration(options.spreadOver, 'spreadOver') ?? 0;
    if (spread > dayMs) throw new InvalidRequestError('spreadOver', 'must be 24 hours at most');
    return {
      kind,
      spreadMs: spread,
      actor: readActor(options),
      restartAgeBehind: optionalFlag(options.restartAgeBehind, 'restartAgeBehind'),
      asOf: optionalInstant(options.asOf, 'asOf') ?? onlyRow(await this.database.rows<{ now: Date }>(nowSql)).now,
    };
  }
}
