import type { DeliveryConditions, DeliveryOperations, Duration } from '../../../../deliveries/src';
import { causeOf } from '../../../../operations/src';
import { isBehind, NamedSql, webhooksChannel } from '../../../../queue/src';
import { dayMs, hourMs, secondMs } from '../../../../utils/src';
import { read } from '../../core/read';
import type { EndpointIdentity, EndpointRow } from '../endpoint/endpoint-store';
import { toAttemptReason, toTlsProblem } from '../log/attempt-reason';
import type { TimeSpan, WebhookAttempt } from '../message/message-views';
import type { TenantTables } from '../message/tenant-tables';
import { missedStates } from '../message/missed.sql';
import { withInputErrors } from './failed-messages';
import { type CreationSpan, missedConditions, type MissedFilter } from './missed-messages';
import type { Repeatable } from '../endpoint/endpoint-views';

/** How far `recover` has come. `count` is the sum of the four other numbers. */
export interface Recovery {
  /**
   * - `sending`
   * - `done`: every message was sent. `failed` says how many of them were not accepted
   * - `stopped`: some were not sent, because the endpoint keeps failing, an earlier message blocks them, a person stopped
   *   it, or the endpoint has unsubscribed from a type
   */
  readonly state: 'sending' | 'done' | 'stopped';
  readonly count: number;
  readonly accepted: number;
  /** Messages that were sent again, and not accepted. They are retried by the schedule. */
  readonly failed: number;
  /** Messages that weren't sent yet. After a stop, they remain waiting or failed. */
  readonly left: number;
  /** Messages that were cancelled in the meantime. */
  readonly skipped: number;
  /** Why the newest of the `failed` messages wasn't accepted. */
  readonly lastFailure: Pick<WebhookAttempt, 'reason' | 'status' | 'tls'> | undefined;
  readonly startedAt: Date;
  readonly endedAt: Date | undefined;
}

/**
 * The options of `recover`. `from` and `until` select failed messages by when they failed, and don't apply to waiting
 * ones. `createdFrom` and `createdUntil` select among the `missed` messages by when they were published, as the
 * portal's list does. So they leave out waiting messages that are on their way.
 */
export interface RecoveryOptions extends CreationSpan, TimeSpan, Repeatable {
  /**
   * How long sending takes, at most 24 hours. Default: at the endpoint's `perSecond`, or else 25 messages per second,
   * in at most an hour.
   */
  readonly spreadOver?: Duration;
}

/** The pace of a recovery at an endpoint without a rate limit. */
const defaultPerSecond = 25;

/**
 * Returns how long a recovery takes, unless the caller sets `spreadOver`. It queues messages no faster than the
 * endpoint's limit lets them leave, so that a stop keeps the rest back.
 */
function defaultSpreadMs(count: number, perSecond: number | null): number {
  const maxMs = perSecond === null ? hourMs : dayMs;
  return Math.min(maxMs, Math.ceil((count * secondMs) / (perSecond ?? defaultPerSecond)));
}

/** One of the operations that a recovery begins. */
interface RecoveryStep {
  readonly kind: 'send' | 'retry';
  readonly conditions: DeliveryConditions;
}

/** SQL for the ids of the operations of an endpoint's last recovery. $1 tenant · $2 endpoint */
const lastRecoverySql = (schema: string): string =>
  `(SELECT e.last_recovery FROM ${schema}.webhook_endpoints e WHERE e.tenant = $1 AND e.id = $2::uuid)::uuid[]`;

/** Reads the operations of an endpoint's last recovery, oldest first. $1 tenant · $2 endpoint */
const recoveryOperationsSql = (schema: string): string => `
SELECT o.id, o.started_at, o.ended_at IS NULL AS is_active FROM ${schema}.delivery_operations o
 WHERE o.id = ANY (${lastRecoverySql(schema)}) ORDER BY o.started_at`;

/** A row of {@link recoveryOperationsSql}. */
interface RecoveryOperationRow {
  readonly id: string;
  readonly started_at: Date;
  readonly is_active: boolean;
}

/** Stores the ids of the operations of an endpoint's newest recovery. */
const saveLastRecoverySql = new NamedSql(
  ['tenant', 'endpoint', 'operations'],
  (schema) =>
    `UPDATE ${schema}.webhook_endpoints SET last_recovery = $operations::uuid[]
      WHERE tenant = $tenant AND id = $endpoint`,
);

/**
 * Counts the results of an endpoint's last recovery. An operation only queues messages, so the query reads each of
 * their deliveries. It returns no row from a day after the operations ended, so that pages don't pay for that forever.
 * $1 tenant · $2 endpoint
 */
const recoveryProgressSql = (schema: string): string => `
WITH whole AS MATERIALIZED (
  SELECT array_agg(o.id) AS ids, min(o.started_at) AS started_at, bool_or(o.ended_at IS NULL) AS is_queuing,
         max(o.ended_at) AS queued_at, bool_or(o.status = 'stopped') AS was_stopped
    FROM ${schema}.delivery_operations o
   WHERE o.id = ANY (${lastRecoverySql(schema)})
  HAVING max(coalesce(o.ended_at, 'infinity')) > clock_timestamp() - interval '1 day'
), message AS MATERIALIZED (
  SELECT CASE WHEN d.status IS NULL THEN 'deleted'
              WHEN d.status = 'succeeded' THEN 'accepted'
              WHEN d.status = 'cancelled' THEN 'skipped'
              WHEN d.status = 'failed' THEN CASE WHEN d.settled_at >= whole.started_at THEN 'failed' ELSE 'left' END
              WHEN a.ended_at IS NOT NULL AND d.planned_at IS NULL THEN 'failed' ELSE 'left' END AS result,
         d.*, a.error, coalesce(d.settled_at, a.ended_at) AS at
    FROM whole
   CROSS JOIN LATERAL (SELECT DISTINCT unnest(p.ids) AS id FROM ${schema}.delivery_operation_parts p
                        WHERE p.operation = ANY (whole.ids)) asked
    LEFT JOIN LATERAL (SELECT d.status, d.settled_at, d.planned_at, d.claim_token, d.channel, d.ordering_key, d.ordinal
                         FROM ${schema}.deliveries d WHERE d.id = asked.id LIMIT 1) d ON true
    LEFT JOIN LATERAL (SELECT a.error, a.ended_at FROM ${schema}.delivery_attempts a
                        WHERE d.status IN ('pending', 'failed') AND a.delivery_id = asked.id
                          AND a.ended_at >= whole.started_at
                        ORDER BY a.number DESC LIMIT 1) a ON true
)
SELECT whole.started_at, whole.is_queuing, whole.was_stopped, counts.*,
       greatest(whole.queued_at, counts.last_at) AS ended_at,
       greatest(whole.queued_at, counts.last_at) < clock_timestamp() - interval '1 minute' AS is_idle,
       EXISTS (SELECT FROM ${schema}.delivery_lanes l
                WHERE l.channel = '${webhooksChannel}' AND l.lane = $2::uuid::text
                  AND l.held_until > clock_timestamp()) AS is_held,
       EXISTS (SELECT FROM message d
                WHERE d.result = 'left' AND d.status = 'pending' AND NOT ${isBehind(schema)}) AS can_move,
       (SELECT m.error FROM message m
         WHERE m.result = 'failed' AND m.error IS NOT NULL ORDER BY m.at DESC LIMIT 1) AS error
  FROM whole CROSS JOIN (
    SELECT count(*) FILTER (WHERE result = 'accepted')::integer AS accepted,
           count(*) FILTER (WHERE result = 'failed')::integer AS failed,
           count(*) FILTER (WHERE result = 'left')::integer AS left,
           count(*) FILTER (WHERE result = 'skipped')::integer AS skipped,
           count(*) FILTER (WHERE result = 'deleted')::integer AS deleted, max(at) AS last_at,
           bool_or(result = 'left' AND claim_token IS NOT NULL) AS is_in_flight
      FROM message) counts`;

/** The counts and flags from which the progress of a recovery is derived. */
interface RecoveryRow extends Pick<Recovery, 'accepted' | 'failed' | 'left' | 'skipped'> {
  readonly deleted: number;
  readonly started_at: Date;
  readonly ended_at: Date;
  readonly error: string | null;
  readonly is_queuing: boolean;
  readonly is_in_flight: boolean | null;
  readonly was_stopped: boolean;
  readonly is_held: boolean;
  /** Whether nothing has happened for a minute, because the lane is paused or no worker runs. */
  readonly is_idle: boolean;
  /** Whether one of the remaining messages is pending, and no earlier one blocks it. */
  readonly can_move: boolean;
}

/** Sends everything that an endpoint has missed, with one operation for waiting messages and one for failed ones. */
export class Recoveries {
  constructor(
    private readonly tables: TenantTables,
    private readonly operations: DeliveryOperations,
  ) {}

  /**
   * Starts the recovery of an endpoint, and returns its progress. Starts nothing while an earlier one is sending.
   *
   * @throws WebhookInputError
   */
  async begin(endpoint: EndpointRow, { spreadOver, ...given }: RecoveryOptions & MissedFilter): Promise<Recovery> {
    read.span(given.from && read.time(given.from, 'from'), given.until && read.time(given.until, 'until'));
    const createdFrom = given.createdFrom && read.time(given.createdFrom, 'createdFrom');
    const createdUntil = given.createdUntil && read.time(given.createdUntil, 'createdUntil');
    read.span(createdFrom, createdUntil, ['createdFrom', 'createdUntil']);
    const filter = { ...given, createdFrom, createdUntil };
    const earlier = await this.progress(endpoint);
    if (earlier?.state === 'sending') return earlier;
    const ids = await withInputErrors(() => this.beginOperations(endpoint, filter, spreadOver));
    if (ids.length === 0) return emptyRecovery();
    const { database } = this.tables;
    await database.transaction(
      (run) => run(saveLastRecoverySql, { tenant: endpoint.tenant, endpoint: endpoint.id, operations: ids }),
      10_000,
    );
    return (await this.progress(endpoint)) ?? emptyRecovery();
  }

  /** Starts one operation for the waiting deliveries and one for the failed ones, if any match. Returns their ids. */
  private async beginOperations(
    endpoint: EndpointRow,
    filter: MissedFilter & TimeSpan,
    spreadOver: Duration | undefined,
  ): Promise<string[]> {
    // Waiting ones come first, because those that the second operation queues must not get an extra attempt as well.
    const steps = missedStates
      .filter((state) => filter.state === undefined || state === filter.state)
      .map((state): RecoveryStep => ({
        kind: state === 'waiting' ? 'send' : 'retry',
        conditions: missedConditions(this.tables.schema, endpoint, state, filter),
      }));
    const count = async ({ kind, conditions }: RecoveryStep): Promise<number> =>
      (await this.operations.preview(kind, conditions)).count;
    const nonEmptySteps = new Set<RecoveryStep>();
    let over = spreadOver;
    if (over === undefined || over === null) {
      let total = 0;
      for (const step of steps) {
        const found = await count(step);
        if (found > 0) nonEmptySteps.add(step);
        total += found;
      }
      over = defaultSpreadMs(total, endpoint.per_second);
    }
    const ids: string[] = [];
    for (const step of steps) {
      // A step that was empty is counted again, since a waiting message may have failed meanwhile.
      if (nonEmptySteps.has(step) || (await count(step)) > 0) {
        // The actor isn't the tenant's name, which would stay in the audit trail after the tenant is erased.
        const operation = await this.operations.begin(step.kind, step.conditions, { actor: 'tenant', over });
        ids.push(operation.id);
      }
    }
    return ids;
  }

  /**
   * Stops an endpoint's recovery. The messages that it has queued are still sent.
   *
   * @param startedAt the start of the recovery that is meant. A later one goes on
   */
  async stop({ id, tenant }: EndpointIdentity, startedAt?: Date): Promise<void> {
    const { database, schema } = this.tables;
    const rows = await database.rows<RecoveryOperationRow>(recoveryOperationsSql(schema), [tenant, id]);
    if (startedAt && rows[0]?.started_at.getTime() !== startedAt.getTime()) return;
    for (const operation of rows.filter(({ is_active }) => is_active)) {
      await this.operations.stop(operation.id, { actor: 'tenant' });
    }
  }

  /** Returns the progress of an endpoint's last recovery, or undefined if there was none in the last day. */
  async progress({ id, tenant }: EndpointIdentity): Promise<Recovery | undefined> {
    const [row] = await this.tables.database.rows<RecoveryRow>(recoveryProgressSql(this.tables.schema), [tenant, id]);
    if (!row) return undefined;
    const { accepted, failed, left, skipped, deleted } = row;
    const state = recoveryState(row);
    // Clean-up has begun to delete the deliveries, and with them the result.
    if (deleted > 0 && state !== 'sending') return undefined;
    return {
      state,
      count: accepted + failed + left + skipped + deleted,
      accepted,
      failed,
      left,
      skipped: skipped + deleted,
      lastFailure: row.error === null ? undefined : toLastFailure(row.error),
      startedAt: row.started_at,
      endedAt: state === 'sending' ? undefined : row.ended_at,
    };
  }
}

function recoveryState(row: RecoveryRow): Recovery['state'] {
  if (row.is_queuing || row.is_in_flight) return 'sending';
  if (row.left === 0) return 'done';
  return row.was_stopped || row.is_held || row.is_idle || !row.can_move ? 'stopped' : 'sending';
}

/** Converts a delivery's kind of error into the failure that tenants see. */
function toLastFailure(error: string): Recovery['lastFailure'] {
  if (causeOf(error) === 'answer') return { reason: 'answered', status: Number(error) };
  const tls = toTlsProblem(error);
  return { reason: toAttemptReason(error), status: undefined, ...(tls && { tls }) };
}

/** Returns the result of a recovery that found no messages. */
export function emptyRecovery(): Recovery {
  const now = new Date();
  const counts = { count: 0, accepted: 0, failed: 0, left: 0, skipped: 0 };
  return { state: 'done', ...counts, lastFailure: undefined, startedAt: now, endedAt: now };
}
