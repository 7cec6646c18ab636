import { afterTenantsOf, inTenantsOfHandler } from '../../core/delivery/handler-rows';
import { claimable } from '../../core/delivery/row';
import { lanePaused } from '../../channels/pause/pauses.sql';
import { isFarFromOver, isLongHold } from '../../channels/pause/lane-row.sql';
import { knowsLane, mayTake } from './known-work.sql';
import { lateTimes, maxLateRows } from './last-chance.sql';
import { readyInLane } from './ready.sql';

/*
 * The part of `held.sql.ts` that only handlers need. Other channels park the deliveries of a held lane, where one index
 * finds them. Those of a held handler stay among the ready deliveries, so they are looked up tenant by tenant.
 *
 * The query for probes reads `first_parked` of that statement: each held lane whose check is due, with the `due_at` of
 * its oldest parked delivery. `known` is the SQL parameter that lists what this process can run; see
 * `known-work.sql.ts`.
 */

/**
 * How many tenants of a held handler are looked up one by one. For further ones, reading their index entries is
 * cheaper.
 */
const maxTenantLookups = 100;

/** The parts of `claimHeldSql` that find the deliveries of held handlers, which are not parked. */
export interface UnparkedQueries {
  /** The common table expressions that the queries need, each followed by a comma. */
  readonly tables: string;
  /** Queries for the id and group of the deliveries that would expire during the hold. */
  readonly late: readonly string[];
  /** Queries for the id and group of the deliveries that serve as probes. */
  readonly probes: readonly string[];
}

/** The empty parts for a channel that parks all deliveries of its held lanes. */
export const noUnparkedQueries: UnparkedQueries = { tables: '', late: [], probes: [] };

/**
 * Returns the queries that find probes and last attempts among the deliveries of held handlers. The index of ready
 * deliveries has no age, so they find the late ones by their due time. That misses retries, which have their own
 * index.
 */
export function heldHandlerQueries(schema: string, known: string | undefined): UnparkedQueries {
  const { since, deadline } = lateTimes('h.lane');
  const mayClaim = `${claimable('d')} AND ${mayTake(known)}`;
  const oldestReady = (condition: string, limit: string): string => `(
    SELECT d.id, d.tenant, d.due_at
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel
       AND ${readyInLane}
       AND ${condition}
       AND ${mayClaim}
     ORDER BY d.tenant, d.lane, d.due_at
     LIMIT ${limit})`;
  const inNextTenant = `d.tenant > t.tenant
       AND d.tenant < ${afterTenantsOf('t.lane')}
       AND d.due_at <= CASE WHEN t.nth < ${maxTenantLookups} THEN 'infinity' ELSE t.late_since END`;
  const tables = `
-- The handlers of this process that are on a long hold, and not paused.
held AS MATERIALIZED (
  SELECT h.lane,
         h.turn_at <= now() AND ${isFarFromOver('h')} AS may_probe,
         ${since} AS late_since,
         ${deadline} AS late_deadline
    FROM ${schema}.delivery_lanes h
   WHERE h.channel = $channel
     AND h.held_until > now()
     AND ${isLongHold('h')}
     AND ${knowsLane(known, 'h.lane')}
     AND NOT ${lanePaused(schema, '$channel', 'h.lane')}
),
-- The oldest delivery of each of their tenants. After the first tenants, only those with a late one are listed.
tenants AS (
  SELECT held.lane, held.may_probe, held.late_since, d.*, 1 AS nth
    FROM held
   CROSS JOIN LATERAL ${oldestReady(inTenantsOfHandler('held.lane'), '1')} d
  UNION ALL
  SELECT t.lane, t.may_probe, t.late_since, d.*, t.nth + 1
    FROM tenants t
   CROSS JOIN LATERAL ${oldestReady(inNextTenant, '1')} d
   WHERE t.nth < ${maxTenantLookups} + $slots::integer
),`;
  const isLateInTenant = 'd.tenant = t.tenant AND d.lane = t.lane AND d.due_at <= t.late_since';
  const byDueTime = `
    SELECT d.id, t.lane AS group_key
      FROM tenants t
     CROSS JOIN LATERAL ${oldestReady(isLateInTenant, '$slots::integer')} d
     WHERE t.due_at <= t.late_since`;
  const lateInIndex = (indexCondition: string, isLate: string): string => `
    SELECT d.id, held.lane AS group_key
      FROM held
     CROSS JOIN LATERAL (
        SELECT d.id, d.lane, d.destination, d.ordering_key, d.due_at, d.waiting_since, d.lease_expires_at
          FROM ${schema}.deliveries d
         WHERE d.channel = $channel
           AND d.status = 'pending'
           AND ${indexCondition}
         LIMIT ${maxLateRows}) d
     WHERE d.lane = held.lane
       AND d.ordering_key IS NULL
       AND ${isLate}
       AND ${mayClaim}`;
  // The probe is the oldest delivery of the tenants that were looked up, unless "send now" has parked one.
  const probe = `(
    SELECT DISTINCT ON (lane) id, lane AS group_key
      FROM tenants
     WHERE may_probe
       AND lane NOT IN (SELECT lane FROM first_parked WHERE due_at <= now())
     ORDER BY lane, due_at)`;
  return {
    tables,
    late: [
      byDueTime,
      lateInIndex(
        'd.last_error IS NOT NULL AND coalesce(d.settled_at, d.created_at) <= held.late_since',
        'd.waiting_since <= held.late_since',
      ),
      lateInIndex('d.lane = held.lane AND d.deadline <= held.late_deadline', 'true'),
    ],
    probes: [probe],
  };
}
