import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import {
  DeliveryNotFoundError,
  DeliveryStateError,
  emailHandlersChannel,
  type DeliveryStatus,
  hurrySql,
  inTenantsOf,
  InvalidRequestError,
  isBehind,
  isInFlight,
  isOutdated,
  isPaused,
  isWaiting,
  NamedSql,
  OwnDatabase,
  Queue,
  pendingIndexes,
  WakeUps,
} from '../../../../queue/src';
import { readActor, isUuid, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { incomingChannelSql, isIncomingSql } from '../../core/sql/incoming.sql';
import { tenantOfLaneSql } from '../../core/sql/pairs.sql';
import type { SendNowTarget, SentNow } from '../../judging/overview/receivers';

/** How long `sendNow` waits for the outcome of the attempt. */
const outcomeTimeoutMs = 3_000;
/** How often `sendNow` reads the delivery while it waits for the outcome. */
const outcomePollIntervalMs = 50;

/**
 * The next delivery of a receiver: the one that is due first, unless it is scheduled or behind another one of its key.
 *
 * $1 channel · $2 lane, empty for what has none
 *
 * @param inAnyLane ignores the lane
 */
const nextDeliverySql = (schema: string, inAnyLane: boolean): string => {
  const inLane = inAnyLane ? '$2::text IS NOT NULL' : 'd.lane = $2';
  const first = (where: string, order = 'ORDER BY d.due_at'): string => `
  (SELECT d.id, d.due_at FROM ${schema}.deliveries d
    WHERE ${where} AND d.channel = $1 AND ${inLane} AND ${isWaiting} AND NOT ${isInFlight} ${order} LIMIT 1)`;
  const tenants = inAnyLane ? ['true'] : inTenantsOf('$1', '$2', `(SELECT ${tenantOfLaneSql(schema, '$1', '$2')})`);
  return `
SELECT id FROM (${first(pendingIndexes.plain.where)}
   UNION ALL ${tenants.map((tenant) => first(`${pendingIndexes.inLane.where} AND ${tenant}`)).join(' UNION ALL ')}
   UNION ALL ${first(pendingIndexes.parked.where)}
   UNION ALL ${first(`${pendingIndexes.ordered.where} AND NOT ${isBehind(schema)} AND NOT ${isOutdated(schema)}`, '')}
   UNION ALL
  (SELECT d.id, 'infinity' FROM ${schema}.deliveries d
    WHERE ${pendingIndexes.ordered.where} AND d.channel = ${incomingChannelSql('$1')} AND ${inLane} LIMIT 1)) d
 ORDER BY due_at
 LIMIT 1`;
};

/**
 * Requests an immediate extra attempt of a delivery, and leaves its schedule unchanged. If the delivery can't be sent,
 * nothing changes and `refusal` says why.
 */
const sendNowSql = new NamedSql(
  ['id', 'actor', 'auditEventId'],
  (schema) => `
WITH target AS MATERIALIZED (
  SELECT d.* FROM ${schema}.deliveries d WHERE d.id = $id FOR UPDATE
), judged AS MATERIALIZED (
  SELECT d.*, ${isInFlight} AS in_flight,
         CASE WHEN d.status <> 'pending' THEN 'ended' WHEN ${isIncomingSql('d.channel')} THEN 'incoming'
              WHEN ${isPaused(schema, 'd')} THEN 'paused' WHEN ${isBehind(schema)} THEN 'blocked' END AS refusal
    FROM target d
), chosen AS MATERIALIZED (
  SELECT id, channel, lane FROM judged WHERE refusal IS NULL AND NOT in_flight
), ${hurrySql(schema, 'chosen')}, remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT $auditEventId, 'delivery_sent_now', jsonb_build_object('channel', channel), $actor, id, true, clock_timestamp()
    FROM judged WHERE refusal IS NULL
)
SELECT channel, status, attempts, in_flight, refusal FROM judged`,
);

/** Reads the state of a delivery, to see how its extra attempt ended. $1 id */
const outcomeSql = (schema: string): string => `
SELECT d.status, d.attempts, d.claim_token IS NOT NULL AS in_flight, d.last_error, d.due_at
  FROM ${schema}.deliveries d WHERE d.id = $1`;

/** The state of a delivery when an extra attempt was requested, with the reason if the request was refused. */
interface SendRequestRow {
  readonly channel: string;
  readonly status: DeliveryStatus;
  readonly attempts: number;
  readonly in_flight: boolean;
  readonly refusal: keyof typeof refusalMessages | null;
}

/** The state of a delivery, from which the outcome of "send now" is read. */
interface OutcomeRow {
  readonly status: DeliveryStatus;
  readonly attempts: number;
  readonly in_flight: boolean;
  readonly last_error: string | null;
  readonly due_at: Date;
}

/** The error message for each reason why a delivery can't be sent now. */
const refusalMessages = {
  ended: 'Only pending deliveries can be sent now. Retry a failed one instead.',
  incoming: 'It waits for a process that has its handler. Start one.',
  paused: 'Its channel or lane is paused. Resume it first.',
  blocked: 'It waits for an earlier delivery of its ordering key. Send or cancel that one.',
} as const;

/** Sends a waiting delivery now, to find out whether its receiver answers again. */
@Injectable()
export class SendNow {
  constructor(
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly receivers: ReceiverFinder,
    private readonly queue: Queue,
  ) {}

  async send(target: SendNowTarget, options: { readonly actor: string }): Promise<SentNow> {
    const actor = readActor(options);
    const id = await this.findDeliveryId(target);
    if (id === undefined) return { id: null, outcome: 'nothing', error: null, nextAttemptAt: null };
    const [row]: SendRequestRow[] = await this.database.transaction(
      (run) => run(sendNowSql, { id, actor, auditEventId: uuidv7() }),
      10_000,
    );
    if (!row) throw new DeliveryNotFoundError(id, false);
    if (row.refusal) throw new DeliveryStateError(id, 'send', row.status, row.in_flight, refusalMessages[row.refusal]);
    this.wakeUps.changed(row.channel);
    return this.waitForOutcome(id, row.attempts - (row.in_flight ? 1 : 0));
  }

  /** Returns the id of the delivery to send: the given one, or the receiver's next. Undefined if none is waiting. */
  private async findDeliveryId(target: SendNowTarget): Promise<string | undefined> {
    refuseUnknownKeys(target, ['id', 'channel', 'lane']);
    const { id, channel, lane } = target as { id?: unknown; channel?: unknown; lane?: unknown };
    if (id !== undefined) {
      if (!isUuid(id)) throw new DeliveryNotFoundError(typeof id === 'string' ? id : typeof id, false);
      return id;
    }
    const requested = { channel: optionalText(channel, 'channel') ?? '', lane: optionalText(lane, 'lane') ?? '' };
    if (!requested.channel) throw new InvalidRequestError('channel', 'must name a channel, or id a delivery');
    const receiver = await this.receivers.withResolvedLane(requested);
    // The channel of email handlers without a lane stands for all of them.
    const inAnyLane = receiver.channel === emailHandlersChannel && receiver.lane === '';
    const sql = nextDeliverySql(this.queue.schema, inAnyLane);
    const [next] = await this.database.rows<{ id: string }>(sql, [receiver.channel, receiver.lane]);
    return next?.id;
  }

  /**
   * Polls a delivery until its extra attempt has ended, for up to three seconds.
   *
   * @param attemptsBefore the number of attempts that had ended before the request
   */
  private async waitForOutcome(id: string, attemptsBefore: number): Promise<SentNow> {
    const until = performance.now() + outcomeTimeoutMs;
    for (;;) {
      const [row] = await this.database.rows<OutcomeRow>(outcomeSql(this.queue.schema), [id]);
      if (row?.status === 'succeeded') return { id, outcome: 'succeeded', error: null, nextAttemptAt: null };
      if (row && !row.in_flight && row.attempts > attemptsBefore) {
        const nextAttemptAt = row.status === 'pending' ? row.due_at : null;
        return { id, outcome: 'failed', error: row.last_error, nextAttemptAt };
      }
      if (!row || row.status === 'cancelled' || performance.now() > until) {
        return { id, outcome: 'waiting', error: null, nextAttemptAt: row?.due_at ?? null };
      }
      await sleep(outcomePollIntervalMs);
    }
  }
}
