import { afterTenantsOf, inTenantsOfHandler } from '../../core/delivery/handler-rows';
import { byId, claimable, claimedColumns, stillPending } from '../../core/delivery/row';
import { channelPaused, lanePaused } from '../../channels/pause/channel-pauses';
import { isFarFromOver, isLongHold } from '../../channels/pause/lane-row.sql';
import { firstParkedSql, lockDueLanesSql } from '../../channels/pause/parking.sql';
import { chooseProbesSql } from '../../channels/pause/probes.sql';
import { recordCrashesSql, dueColumns, leaseDueRowsSql, asyncCommit } from './claim.sql';
import { knowsLane, mayTake } from './known-work.sql';
import { lateTimes } from './last-chance.sql';
import { readyInLane } from './ready.sql';
import type { ScanLayout } from './scan-layout.sql';

/** How many deliveries each search for those that would expire during a hold reads from the table at most. */
const maxLateRows = 1_000;
/**
 * How many tenants of a held handler are looked up one by one. For further ones, reading their index entries is
 * cheaper.
 */
const maxTenantLookups = 100;

/**
 * Returns queries for the id and group (usually a tenant) of the parked deliveries that would expire during their
 * lane's hold.
 */
function lateParkedQueries(schema: string, { group }: ScanLayout): string[] {
  const { since, deadline } = lateTimes();
  const firstParkedWhere = (isLate: string, order: string): string => `(
    SELECT d.id, d.${group} AS group_key
      FROM ${schema}.deliveries d
     WHERE d.channel = $channel
       AND d.status = 'pending'
       AND d.parked
       AND ${isLate}
       AND ${claimable('d')}
     ORDER BY ${order}
     LIMIT ${maxLateRows})`;
  return [
    firstParkedWhere(`d.waiting_since <= ${since}`, 'd.waiting_since'),
    firstParkedWhere(`d.deadline IS NOT NULL AND d.deadline <= ${deadline}`, 'd.deadline'),
  ];
}

/** The parts of {@link claimHeldSql} that find the deliveries of held handlers, which are not parked. */
interface UnparkedQueries {
  /** The common table expressions that the queries need, each followed by a comma. */
  readonly tables: string;
  /** Queries for the id and group of the deliveries that would expire during the hold. */
  readonly late: readonly string[];
  /** Queries for the id and group of the deliveries that serve as probes. */
  readonly probes: readonly string[];
}

/** The empty parts for a channel that parks all deliveries of its held lanes. */
const noUnparkedQueries: UnparkedQueries = { tables: '', late: [], probes: [] };

/**
 * Returns the queries that find probes and last attempts among the deliveries of held handlers. The index of ready
 * deliveries has no age, so they find the late ones by their due time. That misses retries, which have their own
 * index.
 */
function heldHandlerQueries(schema: string, known: string | undefined): UnparkedQueries {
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

/**
 * Claims the unordered deliveries that may be sent despite the hold of their lane. From each lane whose next probe is
 * due, it takes the delivery that has been due longest, to find out whether the receiver is back. It also takes
 * deliveries that would expire during the hold, so that each is attempted at least once.
 *
 * Lanes without a probe are looked at again when one may be due. For a handler, that is every second, because no
 * parking announces its new deliveries. Deliveries of paused lanes are woken instead, because they would otherwise be
 * found each time.
 *
 * $late and $waits from `Probing` · $groupLimits and $defaultGroupCapacity from `Limits`
 */
export function claimHeldSql(schema: string, known: string | undefined, layout: ScanLayout): string {
  const parks = !layout.groupsAreHandlers;
  const unparked = parks ? noUnparkedQueries : heldHandlerQueries(schema, known);
  const parkedProbes = 'SELECT id, group_key FROM first_parked WHERE turn_at <= now() AND due_at <= now()';
  const probes = [parkedProbes, ...unparked.probes].join(' UNION ALL ');
  const late = [...lateParkedQueries(schema, layout), ...unparked.late].join(' UNION ');
  const firstParked = firstParkedSql(schema, 'lane.lane', `d.id, d.${layout.group} AS group_key, d.due_at`);
  const groupLimit = '$groupLimits::jsonb->wanted.group_key';
  const groupCapacity = `coalesce((${groupLimit}->>'capacity')::integer, $defaultGroupCapacity::integer)`;
  const firstDueAt = parks ? `coalesce(first_parked.due_at, 'infinity')` : 'NULL';
  return `
WITH RECURSIVE
-- Locks the held lanes whose next check is due, and lists them as lane.
${lockDueLanesSql(schema, `h.held_until > now() AND ${knowsLane(known, 'h.lane')}`, 200)},
-- Each of these lanes with its oldest parked delivery, if it has one.
first_parked AS MATERIALIZED (
  SELECT lane.lane, lane.position, lane.turn_at, lane.held_until, d.id, d.group_key, d.due_at
    FROM lane
    LEFT JOIN LATERAL (${firstParked}) d ON true
),
${unparked.tables}
-- The deliveries that would expire during their lane's hold.
late AS MATERIALIZED (${late}),
-- The late deliveries and the probes, numbered within each group with the late ones first.
wanted AS MATERIALIZED (
  SELECT id, late, group_key, row_number() OVER (PARTITION BY group_key ORDER BY late DESC) AS nth
    FROM (SELECT id, group_key, true AS late FROM late
           UNION ALL
          SELECT id, group_key, false FROM (${probes}) probe WHERE id NOT IN (SELECT id FROM late)) either
   WHERE NOT ${channelPaused(schema, '$channel')}
     AND ${asyncCommit}
),
-- Locks as many of them as their groups have capacity for.
locked AS MATERIALIZED (
  SELECT d.lane,
         true AS held,
         wanted.late,
         ${lanePaused(schema, '$channel', 'd.lane')} AS is_paused,
         ${dueColumns}
    FROM wanted
    JOIN ${schema}.deliveries d ON ${byId('d', 'wanted.id')}
   WHERE wanted.nth <= ${groupCapacity}
     AND ${stillPending('d')}
     AND ${parks ? 'd.parked' : 'true'}
     AND ${claimable('d')}
     AND ${mayTake(known)}
   LIMIT $slots::integer
     FOR UPDATE OF d SKIP LOCKED
),
-- Those whose lane is not paused.
unpaused AS (
  SELECT * FROM locked WHERE NOT is_paused
),
${chooseProbesSql(schema, 'unpaused', '$waits')},
${recordCrashesSql(schema)},
-- Leases the due deliveries to this process.
claimed AS (${leaseDueRowsSql(schema, `${claimedColumns}, due.held`)}),
-- Unparks those of paused lanes.
unparked AS (
  UPDATE ${schema}.deliveries d
     SET parked = false
    FROM locked
   WHERE locked.is_paused
     AND ${byId('d', 'locked.id')}
),
-- Plans the next check of the lanes that got no probe.
next_checks AS (
  UPDATE ${schema}.delivery_lanes h
     SET look_at = least(h.held_until, greatest(first_parked.turn_at, ${firstDueAt}, now() + interval '1 s'))
    FROM first_parked
   WHERE h.ctid = first_parked.position
     AND first_parked.lane NOT IN (SELECT lane FROM chosen_probes)
)
SELECT * FROM claimed`;
}
