import { incomingOfSql } from '../../../queue/src';

/**
 * The settings of a handler that make waiting expected, such as a rate limit, and whether the handler is working within
 * them. Durations are in ms.
 */
export interface HandlerPlan {
  readonly name: string;
  readonly maxAge: number;
  /**
   * The time limit of one attempt. It is null, like `perSecond` and `lateAfter`, in the stored settings of a handler
   * that last ran on 1.1.0.
   */
  readonly sendTimeout: number | null;
  readonly perSecond: number | null;
  readonly perSecondPerTenant: number | null;
  /** What waits for `perSecondPerTenant`. Null if nothing does. */
  readonly waitlists: WaitlistSummary | null;
  readonly lateAfter: number | null;
  readonly globalConcurrency: number | null;
  /** Whether the handler has an `orderingKey`. */
  readonly isOrdered: boolean;
  /** The most deliveries per run. Its limits count runs. */
  readonly batchSize?: number | null;
  /** The number of running attempts that count towards `globalConcurrency`. */
  readonly takenSeats: number;
  /** Whether the handler's rate limit has just postponed a delivery. */
  readonly isPaced: boolean;
  /** Whether a live process runs the handler, and its last success is as recent as its rate allows. */
  readonly makesProgress: boolean;
}

/** The waitlists of a handler's tenants, as the database's function `waitlists_of` sums them up. */
interface WaitlistSummary {
  /** The number of tenants that wait. */
  readonly tenants: number;
  /** The number of deliveries that wait, of all tenants. */
  readonly waiting: number;
  /** The most deliveries that wait for one tenant. */
  readonly longest: number;
  /** How long ago the earliest turn came that no worker has used yet. */
  readonly overdueMs: number;
}

/** An attempt counts as long from this duration on, in ms. */
export const longAttemptMs = 5 * 60_000;

/**
 * A query for the rows of {@link HandlerPlan}. They come from the reports of workers, so every process judges alike.
 * Workers report their successes once a minute.
 *
 * @param channel SQL expression; may be an incoming channel
 */
export const handlerPlansSql = (schema: string, channel: string): string => `
  SELECT DISTINCT ON (h.name) h.name, s.*, (h.settings->'shown'->>'batchSize')::integer AS "batchSize",
         h.settings->'timing'->'isOrdered' IS NOT NULL AS "isOrdered",
         CASE WHEN s."globalConcurrency" IS NULL THEN 0 ELSE ${schema}.taken_seats(h.name) END AS "takenSeats",
         CASE WHEN s."perSecondPerTenant" IS NOT NULL THEN ${schema}.waitlists_of(h.name) END AS waitlists,
         s."perSecond" IS NOT NULL AND (
           SELECT l.reason = 'postponed' AND l.held_until > now() - interval '30 s' FROM ${schema}.delivery_lanes l
            WHERE l.channel = h.channel AND l.lane = h.name) IS TRUE AS "isPaced",
         h."isRun" AND (
           SELECT date_part('epoch', now() - r.last_success_at) < 90 + coalesce(2 / least(s."perSecond", s."perSecondPerTenant"), 0)
             FROM ${schema}.delivery_receivers r
            WHERE r.channel = h.channel AND r.lane = h.name) IS TRUE AS "makesProgress"
    FROM jsonb_to_recordset(${schema}.stored_handlers())
      AS h (channel text, name text, settings jsonb, "isRun" boolean),
         jsonb_to_record(h.settings) AS s ("maxAge" float8, "sendTimeout" float8, "perSecond" float8,
                                           "perSecondPerTenant" float8, "lateAfter" float8, "globalConcurrency" float8)
   WHERE ${channel} IN (h.channel, ${incomingOfSql('h.channel')})
   ORDER BY h.name, h."isRun" DESC`;
