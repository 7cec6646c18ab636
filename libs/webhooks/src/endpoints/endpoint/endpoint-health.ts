import { Inject, Injectable } from '@nestjs/common';
import {
  type Attempt,
  cancelled,
  type DeliveryEvent,
  type DeliveryRecorder,
  type Outcome,
  postponed,
  retry,
} from '../../../../deliveries/src';
import { DeliveriesLogger } from '../../../../options/src';
import {
  BatchLoader,
  classNameOf,
  LaneControl,
  maxBriefHoldMs,
  openTransaction,
  QueueSeam,
  toQuery,
  webhooksChannel,
} from '../../../../queue/src';
import { KeyedMutex, withTimeout } from '../../../../utils/src';
import { dropsTypes } from '../catalog/subscription';
import { endpointByIdSql } from '../message/endpoint-by-id.sql';
import { webhookEndpointDisabled, webhookEndpointFailing, webhookMessageFailed } from './endpoint-events';
import { type EndpointIdentity } from './endpoint-store';
import { type Health, isRepair, nextHealth, type RequestResult } from './health';
import { changeHealthSql, changeHealthValues, type HealthRow, healthSql } from './health.sql';
import { optionsToken, recorderToken } from '../../core/tokens';

/**
 * Reads the stored health of endpoints, with the database's time. It runs after each failed request, so it also tells
 * this process of a new subscription to failures before one is stored. $1 ids
 */
export const readHealthSql = (schema: string): string => `
SELECT e.id, ${healthSql} AS health, to_jsonb(e.event_types) AS event_types,
       date_part('epoch', clock_timestamp()) * 1000 AS now,
       (SELECT ${schema}.has_subscribers('${webhookMessageFailed.type}')) AS has_subscribers
  FROM unnest($1::uuid[]) AS wanted (id) CROSS JOIN LATERAL (${endpointByIdSql(schema, 'wanted.id')}) e`;

/** An endpoint's health as it is stored now. */
interface StoredHealth extends HealthRow {
  /** The database's clock, in ms since 1970. */
  readonly now: number;
  readonly has_subscribers: boolean;
}

/**
 * Why a request is made: by the retry schedule, by that of a message which a person sent again, because a person asked
 * for this attempt, or as a test.
 */
export type AttemptTrigger = 'schedule' | 'resent' | 'person' | 'test';

/** An endpoint as it was when a request began. */
interface EndpointWithHealth extends EndpointIdentity {
  readonly health: Health;
  /** The event type of the request's message. */
  readonly type: string;
  /** Whether the endpoint subscribed to that type. */
  readonly is_subscribed: boolean;
}

/** Returns what a request means for an endpoint as it is stored now, or undefined if the request doesn't count. */
type CurrentResult = (stored: StoredHealth) => RequestResult | undefined;

/**
 * Counts how this process's overlapping requests to an endpoint have ended. The database can't tell their order,
 * because a success writes nothing while the endpoint works.
 */
interface OverlapCounts {
  inFlight: number;
  accepted: number;
  failed: number;
}

/** The kinds of errors that this application causes. They say nothing about the endpoint's health. */
const localErrorKinds = new Set(['withdrawn', 'aborted']);

/** The outcome of a request during which its endpoint was repaired. It is sent again, as if it had not been made. */
const afterRepair: Outcome = postponed(0, { keepPlace: true });

/**
 * Updates an endpoint's health after each request, and decides what the result means for the message. Database errors
 * are logged, and affect neither.
 */
@Injectable()
export class EndpointHealth {
  private readonly logger = new DeliveriesLogger('Webhooks');
  /** Reads the stored health of endpoints in batches. */
  private readonly healthLoader = new BatchLoader((ids: readonly string[]) => this.readHealthBatch(ids));
  private readonly endpointMutex = new KeyedMutex();
  /** The counts of overlapping requests, by endpoint id. An entry exists while a request is in flight. */
  private readonly overlaps = new Map<string, OverlapCounts>();
  private readonly disableAfterMs: number;

  constructor(
    private readonly seam: QueueSeam,
    @Inject(recorderToken) private readonly recorder: DeliveryRecorder,
    private readonly lanes: LaneControl,
    @Inject(optionsToken) { endpoints }: { readonly endpoints: { readonly disableAfter: number } },
  ) {
    this.disableAfterMs = endpoints.disableAfter;
  }

  /**
   * Runs `request`, and updates the endpoint's health by its result.
   *
   * @returns the outcome of the delivery
   */
  async trackRequest(
    endpoint: EndpointWithHealth,
    trigger: AttemptTrigger,
    attempt: Attempt,
    request: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const overlap = this.overlaps.get(endpoint.id) ?? { inFlight: 0, accepted: 0, failed: 0 };
    this.overlaps.set(endpoint.id, overlap);
    const { accepted, failed } = overlap;
    overlap.inFlight += 1;
    try {
      const outcome = await request();
      if (outcome.type === 'succeeded') {
        overlap.accepted += 1;
        if (trigger !== 'test' && endpoint.health.failingSince === null && overlap.failed === failed) return outcome;
        const type = trigger === 'test' ? 'test_accepted' : 'accepted';
        const changed = this.updateHealth(endpoint, () => ({
          type,
          seen: endpoint.health,
          disableAfterMs: this.disableAfterMs,
        }));
        // Restarting a large backlog continues afterwards.
        await withTimeout(
          attempt.remaining() / 2,
          changed.catch((error: unknown) => this.warnHealthNotStored(endpoint, error)),
        );
        return outcome;
      }
      if (outcome.type === 'postponed' && outcome.delay > maxBriefHoldMs) {
        // A repair ends the pauses that are stored. This one isn't stored yet, and would outlast it.
        const current = await this.healthLoader.load(endpoint.id).catch(() => undefined);
        return current && current.health.version !== endpoint.health.version ? afterRepair : outcome;
      }
      if (!('kind' in outcome) || localErrorKinds.has(outcome.kind)) return outcome;
      // Cancelled, so that it counts neither as a failed message nor as a problem for operators.
      if (trigger === 'test') return cancelled('test_failed');
      overlap.failed += 1;
      return await this.recordFailure(endpoint, trigger, outcome, () => overlap.accepted > accepted);
    } finally {
      overlap.inFlight -= 1;
      if (overlap.inFlight === 0) this.overlaps.delete(endpoint.id);
    }
  }

  /**
   * Records a failed request in the endpoint's health, and returns the outcome of its delivery.
   *
   * @param isOvertaken whether the endpoint has accepted another request since this one began
   */
  private async recordFailure(
    endpoint: EndpointWithHealth,
    trigger: AttemptTrigger,
    outcome: Extract<Outcome, { kind: string }>,
    isOvertaken: () => boolean,
  ): Promise<Outcome> {
    const isGone = outcome.kind === '410';
    const hasUnsubscribed = ({ event_types }: StoredHealth): boolean =>
      endpoint.is_subscribed && dropsTypes([endpoint.type], event_types);
    const currentResult: CurrentResult = (stored) =>
      isOvertaken() || (!isGone && (trigger === 'person' || hasUnsubscribed(stored)))
        ? undefined
        : {
            type: isGone ? 'gone' : 'failed',
            seen: endpoint.health,
            isResent: trigger === 'resent',
            disableAfterMs: this.disableAfterMs,
          };
    try {
      const current = await this.healthLoader.load(endpoint.id);
      const isChange = current && this.healthAfter(current, currentResult(current)) !== current.health;
      const health = isChange ? await this.updateHealth(endpoint, currentResult) : current?.health;
      if (!health) return outcome;
      if (health.version !== endpoint.health.version) return afterRepair;
      return isGone && health.disabledFor === null ? retry(outcome.kind) : outcome;
    } catch (error) {
      this.warnHealthNotStored(endpoint, error);
      return outcome;
    }
  }

  /** Returns the health that follows from a request's result. Without a result, the health stays the same. */
  private healthAfter({ health, now }: StoredHealth, result: RequestResult | undefined): Health {
    return result ? nextHealth(health, result, now) : health;
  }

  /**
   * Stores the health that follows from a request, and restarts the lane after a repair. Many attempts at an endpoint
   * can end together, so they run under a mutex, and only the first one writes.
   *
   * @returns the new health, or undefined if the endpoint was removed
   */
  private updateHealth(endpoint: EndpointIdentity, currentResult: CurrentResult): Promise<Health | undefined> {
    return this.endpointMutex.run(endpoint.id, async () => {
      for (;;) {
        const current = await this.healthLoader.load(endpoint.id);
        if (!current) return undefined;
        const next = this.healthAfter(current, currentResult(current));
        if (next === current.health) return next;
        if (!(await this.writeHealth(endpoint, current, next))) continue;
        if (isRepair(current.health, next)) {
          await this.lanes.restart({ channel: webhooksChannel, tenant: endpoint.tenant, lane: endpoint.id });
        }
        return next;
      }
    });
  }

  /**
   * Writes an endpoint's health by compare-and-set. If the change warns or disables, the same transaction records an
   * event for the application's channels.
   *
   * @returns false if another process changed the health or the subscription first
   */
  private async writeHealth(endpoint: EndpointIdentity, before: HealthRow, after: Health): Promise<boolean> {
    const values = changeHealthValues(before, after);
    const event = healthChangeEvent(endpoint, before.health, after, this.disableAfterMs);
    if (!event) {
      const changedRows = await this.seam.database.transaction((run) => run(changeHealthSql, values), 10_000);
      return changedRows.length > 0;
    }
    return this.seam.applicationTransaction(async (tx) => {
      const open = openTransaction(tx);
      await open.query("SET LOCAL statement_timeout = '10s'", []);
      const query = toQuery(this.seam.schema, changeHealthSql, values);
      if ((await open.query(query.text, query.values as string[])).length === 0) return false;
      await this.recorder.record(tx, event);
      return true;
    });
  }

  private async readHealthBatch(ids: readonly string[]): Promise<(StoredHealth | undefined)[]> {
    const { seam } = this;
    const rows = await seam.queryForSend<StoredHealth>('webhooks_health', readHealthSql(seam.schema), [
      [...new Set(ids)],
    ]);
    if (rows[0]?.has_subscribers) await seam.builtInEvents.learnSubscribers(webhookMessageFailed.type);
    const byId = new Map(rows.map((row) => [row.id, row]));
    return ids.map((id) => byId.get(id));
  }

  private warnHealthNotStored({ id }: EndpointIdentity, error: unknown): void {
    const name = error instanceof Error ? classNameOf(error) : typeof error;
    this.logger.warn(`Endpoint ${id}: its health could not be stored (${name}).`);
  }
}

/** Returns the event that tells the application that an endpoint was disabled or is due a warning, if any. */
function healthChangeEvent(
  { id: endpointId, tenant }: EndpointIdentity,
  before: Health,
  after: Health,
  disableAfterMs: number,
): DeliveryEvent | undefined {
  const { disabledFor: reason, failingSince, warnings } = after;
  if (reason !== null) return webhookEndpointDisabled({ endpointId, tenant, reason });
  if (warnings <= before.warnings) return undefined;
  const firstFailureAt = failingSince!;
  const since = new Date(firstFailureAt).toISOString();
  const disabledFrom = new Date(firstFailureAt + disableAfterMs).toISOString();
  return webhookEndpointFailing({ endpointId, tenant, failingSince: since, disabledFrom });
}
