import { Injectable } from '@nestjs/common';
import {
  ChannelRegistry,
  emailHandlersChannel,
  incomingOf,
  inEachIndex,
  InvalidRequestError,
  isWaiting,
  NamedSql,
  OwnDatabase,
  Queue,
  pendingIndexes,
  type ValuesOf,
} from '../../../../queue/src';
import { allEmailHandlersSql, causeOf, maxCountedDeliveries, withWaiting } from '../../../../monitoring/src';
import { checkLimit, optionalFlag, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { incomingChannelSql } from '../../core/sql/incoming.sql';
import { tenantOfLaneSql } from '../../core/sql/pairs.sql';
import { type PauseTarget, readPauses } from '../../reading/channels/pause-list';
import type { ReceiverFilter, ReceiverHealth } from './receivers';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { QueueState } from '../situation/queue-state';
import { isSameReceiver } from '../situation/rules/finding';
import type { Situation } from '../situation/situation';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import type { Cached } from '../../core/cached';

/** Counts the waiting and failed incoming deliveries of the receiver `r`, whose ordering key is the handler's name. */
function incomingSql(schema: string): string {
  const ofReceiver = `d.channel = ${incomingChannelSql('r.channel')} AND d.lane = r.lane`;
  return `
   SELECT count(*)::integer AS waiting, min(d.waiting_since) AS oldest,
          (SELECT count(*)::integer FROM ${schema}.deliveries d WHERE d.status = 'failed' AND ${ofReceiver}) AS failed
     FROM (SELECT d.waiting_since FROM ${schema}.deliveries d
            WHERE ${pendingIndexes.ordered.where} AND ${ofReceiver} AND d.ordering_key = r.lane
            LIMIT ${maxCountedDeliveries}) d`;
}

/** The columns of a `ReceiverRow` that come from the workers' reports about the receiver `r`. */
const healthColumns = `r.failing_since AS "failingSince", r.last_error AS "lastError",
       NOT r.errors_differ AS "sameError",
       r.failing_since IS NOT NULL AND coalesce(r.last_retry_at < r.failing_since, true) AS refuses,
       r.last_success_at AS "lastSuccessAt", r.last_failure_at AS "lastFailureAt"`;

/** The order of the receivers `r`: failing ones by the start of their outage, then others by their latest attempt. */
const receiverOrder = `CASE WHEN $newestFirst::boolean THEN r.failing_since END DESC NULLS LAST, r.failing_since,
         greatest(r.last_success_at, r.last_failure_at) DESC`;

/**
 * Selects receivers with what waits for them and what failed. The longest outage comes first, or with `$newestFirst`
 * the newest. A receiver requested by name is returned even if nothing has been sent to it.
 *
 * `$channel` and `$lane` are null for all. An empty `$lane` selects the deliveries that have none.
 */
const receiversSql = new NamedSql(
  ['channel', 'lane', 'onlyFailing', 'newestFirst', 'limit'],
  (schema) => `
WITH known AS MATERIALIZED (
  SELECT * FROM ${schema}.delivery_receivers r
   WHERE ($channel::text IS NULL OR r.channel = $channel) AND ($lane::text IS NULL OR r.lane = $lane)
     AND (NOT $onlyFailing::boolean OR r.failing_since IS NOT NULL)
   ORDER BY ${receiverOrder}
   LIMIT $limit
), listed AS (
  SELECT * FROM known
   UNION ALL
  SELECT (jsonb_populate_record(NULL::${schema}.delivery_receivers, jsonb_build_object(
           'channel', $channel, 'lane', $lane, 'tenant', ${tenantOfLaneSql(schema, '$channel', '$lane')},
           'errors_differ', false))).*
   WHERE $lane::text IS NOT NULL AND NOT EXISTS (SELECT FROM known)
)
SELECT r.channel, nullif(r.lane, '') AS lane, ${healthColumns}, r.waiting + incoming.waiting AS waiting,
       f.failed + incoming.failed AS failed,
       least(r.oldest, incoming.oldest) AS "oldestWaitingSince", r.next AS "nextAttemptAt"
  FROM ${withWaiting(schema, 'listed')} r
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS failed FROM ${schema}.deliveries d
    WHERE d.status = 'failed' AND d.channel = r.channel AND d.lane = r.lane) f
 CROSS JOIN LATERAL (${incomingSql(schema)}) incoming
 ORDER BY ${receiverOrder}`,
);

/** Selects all email handlers together as one `ReceiverRow`, including their incoming deliveries. */
function emailHandlersSql(schema: string): string {
  const inChannels = `d.channel IN ('${emailHandlersChannel}', '${incomingOf(emailHandlersChannel)}')`;
  const waiting = inEachIndex(
    ({ where }) => `
      SELECT d.waiting_since, CASE WHEN d.ordering_key IS NULL THEN d.due_at END AS due_at FROM ${schema}.deliveries d
       WHERE ${where} AND ${inChannels} AND ${isWaiting} LIMIT ${maxCountedDeliveries}`,
  );
  return `
SELECT '${emailHandlersChannel}' AS channel, NULL AS lane, ${healthColumns}, w.*,
       (SELECT count(*)::integer FROM ${schema}.deliveries d WHERE d.status = 'failed' AND ${inChannels}) AS failed
  FROM (${allEmailHandlersSql(schema)}) r,
       (SELECT count(*)::integer AS waiting, min(waiting_since) AS "oldestWaitingSince",
               min(due_at) AS "nextAttemptAt"
          FROM (${waiting}) d) w`;
}

/** A row of `receiversSql`: the health of a receiver, without what other sources add. */
type ReceiverRow = Omit<ReceiverHealth, 'name' | 'cause' | 'pauses'>;

/** The parameters of `receiversSql`. */
type ReceiverQuery = ValuesOf<typeof receiversSql>;

/** The most receivers that move to the top of a page. Each that the page lacks takes another query. */
const maxUrgentReceivers = 10;

/** Reads the health of receivers, for any number of viewers at most every two seconds. */
@Injectable()
export class ReceiverList {
  private readonly cache: Cached<ReceiverHealth[]>;

  constructor(
    private readonly database: OwnDatabase,
    private readonly names: ReceiverNames,
    state: QueueState,
    private readonly finder: ReceiverFinder,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {
    this.cache = state.createCache();
  }

  /** Returns the health of the receivers that match the filter, the failing ones first. */
  list(filter: ReceiverFilter, { newestFirst = false } = {}): Promise<ReceiverHealth[]> {
    refuseUnknownKeys(filter, ['channel', 'failing', 'limit']);
    const failing = optionalFlag(filter.failing, 'failing');
    return this.read({
      channel: optionalText(filter.channel, 'channel'),
      lane: null,
      onlyFailing: failing,
      newestFirst,
      limit: checkLimit(filter.limit, 100, 1_000),
    });
  }

  /**
   * Returns the receivers for a page: first those that the first line warns about, then the newest outages. Endpoints
   * that have been dead for weeks would otherwise fill the page.
   */
  async listUrgentFirst(filter: ReceiverFilter, situation: Situation): Promise<ReceiverHealth[]> {
    const listed = await this.list(filter, { newestFirst: true });
    const named = [situation, ...situation.further]
      .filter(({ severity, isOver, handler }) => severity !== 'note' && !isOver && !handler)
      .flatMap(({ receiver }) => receiver ?? [])
      .filter(({ channel, lane }) => (filter.channel ?? channel) === channel && lane !== null)
      .filter((receiver, index, all) => all.findIndex((other) => isSameReceiver(other, receiver)) === index)
      .slice(0, maxUrgentReceivers);
    const urgent = await Promise.all(
      named.map(async ({ channel, lane }) => {
        return listed.find((other) => isSameReceiver(other, { channel, lane })) ?? this.one({ channel, lane: lane! });
      }),
    );
    const first = urgent.filter(({ failingSince }) => !filter.failing || failingSince !== null);
    return [...new Set([...first, ...listed])].slice(0, listed.length);
  }

  /** Returns the health of one receiver, even if nothing has been sent to it. All email handlers together are one. */
  async one(target: PauseTarget): Promise<ReceiverHealth> {
    refuseUnknownKeys(target, ['channel', 'lane']);
    const channel = optionalText(target.channel, 'channel');
    if (!channel) throw new InvalidRequestError('channel', 'must name a channel');
    const { lane } = await this.finder.withResolvedLane({ channel, lane: optionalText(target.lane, 'lane') ?? '' });
    const [found] = await this.read({ channel, lane, onlyFailing: false, newestFirst: false, limit: 1 });
    return found!;
  }

  /** Returns the receivers for a query from the cache, and loads them if necessary. */
  private read(values: ReceiverQuery): Promise<ReceiverHealth[]> {
    return this.cache.get(JSON.stringify(values), () => this.load(values));
  }

  private loadRows(values: ReceiverQuery): Promise<ReceiverRow[]> {
    const { channel, lane } = values;
    const { schema } = this.queue;
    if (channel === emailHandlersChannel && lane === '') return this.database.rows(emailHandlersSql(schema), []);
    return this.database.rows(receiversSql, values);
  }

  /** Reads receivers from the database, and adds their names, their pauses and the cause of their failure. */
  private async load(values: ReceiverQuery): Promise<ReceiverHealth[]> {
    const rows = await this.loadRows(values);
    const pauses = await this.database.read((run) => readPauses(run, this.queue.schema));
    const isRemoved = await this.names.findRemoved(rows.filter(({ failingSince }) => failingSince));
    const found = rows.map((row) => {
      const { channel, lane } = row;
      return {
        ...row,
        cause: isRemoved(row)
          ? ('disabled' as const)
          : row.failingSince && causeOf(row.lastError ?? '', this.channels.getDescriber(channel)?.disabledErrors),
        pauses: pauses.filter((pause) => pause.channel === channel && (pause.lane === null || pause.lane === lane)),
      };
    });
    const names = await this.names.of(found);
    return found.map((receiver) => names.named(receiver));
  }
}
