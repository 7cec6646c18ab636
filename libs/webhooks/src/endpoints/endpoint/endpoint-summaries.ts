import { type AttemptDetails, attemptJsonSql, type AttemptJson } from '../log/attempt-details';
import { isThrottledSql } from '../log/attempt-reason';
import { isFailedRequestSql, isRequestSql } from '../log/attempt-statistics';
import {
  endpointDeliveriesSql,
  type EndpointDeliveriesSql,
  isBlockedInOrderSql,
  isHeldBackSql,
  isOutstandingSql,
  maxCountedMissed,
} from '../message/missed.sql';
import type { TenantTables } from '../message/tenant-tables';
import { deriveCondition, type PastRequest } from './condition';
import { toEndpointView, type StoredEndpoint } from './endpoint-store';
import type { EndpointSummary } from './endpoint-views';
import { subscribesSql } from '../catalog/subscription';

/** How many of an endpoint's newest attempts its summary is based on. */
const maxSummarizedAttempts = 1_000;

/** SQL condition: the endpoint accepted the attempt `a`. */
const isAcceptedSql = 'coalesce(a.status BETWEEN 200 AND 299, false)';
/** SQL condition: the attempt `a` began in the last 24 hours. */
const isInLastDaySql = `a.started_at > clock_timestamp() - interval '1 day'`;

/**
 * Summarizes the newest attempts of the endpoint `e`. Event types are looked up only if it has both accepted and
 * rejected something. Unsubscribing from a type ends its rejection.
 */
const recentAttemptsSql = (schema: string): string => `
   WITH newest AS MATERIALIZED (
     SELECT * FROM ${schema}.webhook_attempts a
      WHERE a.endpoint_id = wanted.id
      ORDER BY a.message_id DESC, a.started_at DESC LIMIT ${maxSummarizedAttempts}
   ), requests AS MATERIALIZED (
     SELECT * FROM newest a WHERE ${isAcceptedSql} OR (NOT a.manual AND ${isRequestSql}) OR ${isThrottledSql})
   SELECT count(*)::integer AS attempts,
          count(*) FILTER (WHERE ${isInLastDaySql} AND ${isAcceptedSql})::integer AS accepted_today,
          count(*) FILTER (WHERE ${isInLastDaySql} AND ${isFailedRequestSql})::integer AS failed_today,
          avg(a.duration) FILTER (WHERE a.started_at > clock_timestamp() - interval '5 minutes')::float8 AS recent_ms,
          bool_or(${isThrottledSql} AND a.started_at > clock_timestamp() - interval '5 minutes') AS is_throttling,
          (SELECT ${attemptJsonSql} FROM (SELECT * FROM newest a ORDER BY a.started_at DESC LIMIT 1) a) AS last,
          (SELECT ${attemptJsonSql}
             FROM (SELECT * FROM newest a
                    WHERE ${isFailedRequestSql}
                    ORDER BY a.started_at DESC LIMIT 1) a) AS last_failure,
          (SELECT f.started_at < (SELECT max(a.started_at) FROM newest a WHERE a.message_id = f.message_id)
             FROM (SELECT a.message_id, a.started_at FROM newest a
                    WHERE ${isFailedRequestSql}
                    ORDER BY a.started_at DESC LIMIT 1) f) AS is_failure_outdated,
          max(a.started_at + coalesce(a.duration, 0) * interval '1 ms') FILTER (WHERE ${isAcceptedSql})
            >= coalesce(max(a.started_at) FILTER (WHERE ${isFailedRequestSql}), '-infinity') AS has_accepted_last,
          CASE WHEN (SELECT bool_or(${isAcceptedSql}) AND bool_or(a.status > 299) FROM requests a) THEN (
            SELECT jsonb_agg(jsonb_build_array(m.type, a.message_id, a.status,
                                               round(extract(epoch FROM a.started_at) * 1000), ${isThrottledSql})
                             ORDER BY a.started_at, a.message_id)
              FROM requests a CROSS JOIN LATERAL (
                SELECT m.type FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = a.message_id LIMIT 1) m
             WHERE ${isAcceptedSql} OR ${subscribesSql('m.type')}) END AS requests
     FROM newest a`;

/** Returns the SQL expressions that select the outstanding messages at the endpoint `wanted` of the tenant $1. */
const outstandingAtEndpoint = (schema: string): EndpointDeliveriesSql => ({
  endpoint: 'wanted.id',
  tenant: '$1',
  where: isOutstandingSql(schema, 'e.event_types'),
});

/** SQL for the time since which the delivery `d` has waited for its first attempt. It is null after that attempt. */
const untriedSinceSql = 'CASE WHEN d.attempts = d.attempts_at_retry THEN coalesce(d.retried_at, d.created_at) END';

/** SQL condition: the delivery `d` has waited for its first attempt for over a minute. */
const isLateSql = `d.untried_since < clock_timestamp() - interval '1 minute'`;

/** Selects the pending deliveries of the endpoint `wanted`, and what holds each back. */
function waitingDeliveriesSql(schema: string): string {
  const columns = `${untriedSinceSql} AS untried_since,
                   ${isBlockedInOrderSql(schema)} AS is_blocked,
                   ${isHeldBackSql(schema, 'e.failing_since IS NOT NULL')} AS is_held_back`;
  return endpointDeliveriesSql(schema, 'waiting', columns, outstandingAtEndpoint(schema));
}

/** Reads a summary row for each endpoint. $1 tenant · $2 endpoints */
const summariesSql = (schema: string): string => `
SELECT wanted.id, recent.*, waiting.*,
       (SELECT count(*)::integer
          FROM (${endpointDeliveriesSql(schema, 'failed', '', outstandingAtEndpoint(schema))}) d) AS failed
  FROM unnest($2::uuid[]) AS wanted (id)
  LEFT JOIN ${schema}.webhook_endpoints e ON e.id = wanted.id
 CROSS JOIN LATERAL (${recentAttemptsSql(schema)}) recent
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS waiting, count(*) FILTER (WHERE d.is_blocked)::integer AS blocked,
          count(*) FILTER (WHERE d.is_held_back)::integer AS held_back,
          min(d.untried_since) FILTER (WHERE ${isLateSql} AND NOT d.is_blocked) AS behind_since,
          min(d.untried_since) FILTER (WHERE ${isLateSql} AND d.is_blocked) AS blocked_since
     FROM (${waitingDeliveriesSql(schema)}) d) waiting`;

/** The figures of one endpoint's attempts and deliveries, as {@link summariesSql} returns them. */
interface SummaryRow {
  readonly id: string;
  readonly attempts: number;
  readonly accepted_today: number;
  readonly failed_today: number;
  readonly last: AttemptJson | null;
  readonly last_failure: AttemptJson | null;
  readonly is_failure_outdated: boolean | null;
  readonly has_accepted_last: boolean | null;
  readonly requests: readonly PastRequest[] | null;
  readonly waiting: number;
  readonly failed: number;
  readonly blocked: number;
  readonly held_back: number;
  readonly behind_since: Date | null;
  readonly blocked_since: Date | null;
  readonly recent_ms: number | null;
  readonly is_throttling: boolean | null;
}

/** Reads how endpoints are doing, from their newest attempts and their unfinished deliveries. */
export class EndpointSummaries {
  constructor(
    private readonly tables: TenantTables,
    private readonly details: AttemptDetails,
    private readonly disableAfterMs: number,
  ) {}

  /** Returns the summaries of a tenant's endpoints, in the same order, with one statement. */
  async summarize(tenant: string, endpoints: readonly StoredEndpoint[]): Promise<EndpointSummary[]> {
    const ids = endpoints.map(({ row }) => row.id);
    const rows = await this.tables.database.rows<SummaryRow>(summariesSql(this.tables.schema), [tenant, ids]);
    const byId = new Map(rows.map((row) => [row.id, row]));
    return endpoints.map((endpoint) => this.toSummary(endpoint, byId.get(endpoint.row.id)!));
  }

  private toSummary({ row, content }: StoredEndpoint, figures: SummaryRow): EndpointSummary {
    return {
      ...toEndpointView(row, content, this.disableAfterMs),
      recent: {
        accepted: figures.accepted_today,
        failed: figures.failed_today,
        capped: figures.attempts === maxSummarizedAttempts,
      },
      lastAttempt: figures.last ? this.details.toAttemptView(figures.last) : undefined,
      condition: deriveCondition({
        disabledAt: row.disabled_at,
        failingSince: row.failing_since,
        behindSince: figures.behind_since,
        blocked: Math.min(figures.blocked, maxCountedMissed),
        blockedSince: figures.blocked_since,
        recentMs: figures.recent_ms,
        hasRateLimit: row.per_second !== null,
        isThrottling: figures.is_throttling === true,
        hasAttempts: figures.attempts > 0,
        hasAcceptedLast: figures.has_accepted_last === true,
        requests: figures.requests ?? [],
        lastFailure: figures.last_failure ? this.details.toAttemptView(figures.last_failure) : undefined,
        isFailureOutdated: figures.is_failure_outdated === true,
        waiting: Math.min(figures.waiting, maxCountedMissed),
        failed: Math.min(figures.failed, maxCountedMissed),
        missed: Math.min(figures.held_back, maxCountedMissed) + Math.min(figures.failed, maxCountedMissed),
        capped: Math.max(figures.waiting, figures.failed) > maxCountedMissed,
      }),
    };
  }
}
