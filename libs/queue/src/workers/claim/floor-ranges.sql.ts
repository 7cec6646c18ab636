import { afterTenantsOf } from '../../core/delivery/handler-rows';
import type { Lookups, ScanLayout } from './scan-layout.sql';

/*
 * SQL that reads an index range by range, to leave out the entries below the floors of busy lanes. `floor-ranges.ts`
 * makes the ranges.
 *
 * A range is a row `r` of `ranges`. It begins at its `tenant` and `lane`, and ends before `tenant_end` and `lane_end`.
 * Without a `lane_end`, it runs to the end of its last tenant. With one, it lies within a single tenant.
 */

/** The last column of an index that scans read, to which the floor of a lane applies. */
export type FloorColumn = 'due_at' | 'ordering_key';

/** Returns SQL that converts microseconds since 1970 to a timestamp. */
export const toTimestamp = (microseconds: string): string =>
  `timestamptz 'epoch' + ${microseconds}::float8 * interval '1 us'`;

/** Returns SQL that converts a timestamp to microseconds since 1970. */
export const toMicroseconds = (time: string): string => `(extract(epoch FROM ${time}) * 1000000)::float8`;

/** Returns the common table expression `ranges`, which lists the parts of the index that a scan reads, from $ranges. */
export function rangesSql(column: FloorColumn): string {
  const floor = column === 'due_at' ? `coalesce(${toTimestamp('floor')}, '-infinity')` : `coalesce(floor, '')`;
  return `
-- The parts of the index that lie above the floors, in the order of the index.
ranges AS MATERIALIZED (
  SELECT tenant, tenant_end, lane, lane_end, ${floor} AS floor
    FROM json_to_recordset($ranges::json) AS r (
           tenant text COLLATE "C",
           tenant_end text COLLATE "C",
           lane text COLLATE "C",
           lane_end text COLLATE "C",
           floor text)
)`;
}

/** Returns SQL for the floor of the lane that a scan visits: the due time from which it is read. */
export const visitedLaneFloor = ({ visitedTenant, visitedLane }: ScanLayout): string => `coalesce(
  (SELECT max(r.floor) FROM ranges r WHERE r.tenant = ${visitedTenant} AND r.lane = ${visitedLane}),
  '-infinity')`;

/** The highest code point of Unicode, U+10FFFF. */
const maxCodePoint = 1_114_111;

/**
 * Returns SQL for the exclusive end of the range `r` in a column. An open end is a text that sorts after every name in
 * UTF-8, because `IS NULL OR` can't bound an index scan.
 */
const rangeEnd = (column: string): string => `coalesce(r.${column}_end, repeat(chr(${maxCodePoint}), 256))`;
/** SQL for the tenant before which the index range `r` ends. */
const tenantEnd = rangeEnd('tenant');
/** SQL for the lane before which the index range `r` ends. */
const laneEnd = rangeEnd('lane');

/**
 * Returns an SQL condition: a range with this exclusive `end` can contain a text that is `>` or `>=` the `name`. No
 * text sorts between a name and that name with `chr(1)`.
 */
const reaches = (end: string, side: '>' | '>=', name: string): string =>
  `${end} > (${name})${side === '>' ? ' || chr(1)' : ''}`;

/** Returns a query that runs `query` in each range `r` that fulfils `mayMatch`, until it finds a row. */
const tryRanges = (mayMatch: string, query: string): string =>
  `(SELECT found.* FROM ranges r CROSS JOIN LATERAL ${query} found WHERE ${mayMatch} LIMIT 1)`;

/** Builds a query for the first member (usually a lane) whose deliveries `d` fulfil a condition. */
type FirstMemberQuery = (where: string) => string;

/**
 * Builds the lookups of a scan as queries that try one range `r` after the other, until one has a member (usually a
 * lane). They leave out the ranges that can't match, because each costs a descent of the index.
 */
export function lookupsInRanges(layout: ScanLayout, column: FloorColumn, first: FirstMemberQuery): Lookups {
  const fromFloor = `d.lane >= r.lane AND d.${column} >= r.floor`;
  const acrossTenants: FirstMemberQuery = (where) =>
    first(`${where} AND d.tenant >= r.tenant AND d.tenant < ${tenantEnd} AND ${fromFloor}`);
  const withinTenant: FirstMemberQuery = (where) => first(`${where} AND d.lane < ${laneEnd} AND ${fromFloor}`);

  if (layout.groupsAreHandlers) {
    return {
      fromGroup: (position) => tryRanges(reaches(tenantEnd, '>=', position), acrossTenants(layout.fromGroup(position))),
      afterGroup: (handler) =>
        tryRanges(reaches(tenantEnd, '>=', afterTenantsOf(handler)), acrossTenants(layout.afterGroup(handler))),
      membersFrom: (handler, side, tenant) =>
        tryRanges(
          `${reaches(tenantEnd, side, tenant)} AND r.tenant < ${afterTenantsOf(handler)}`,
          acrossTenants(layout.membersFrom(handler, side, tenant)),
        ),
    };
  }
  // Tenants have several lanes here, so both kinds of range occur.
  const inAnyRange: FirstMemberQuery = (where) =>
    `(${acrossTenants(`r.lane_end IS NULL AND ${where}`)}
      UNION ALL ${withinTenant(`r.lane_end IS NOT NULL AND d.tenant = r.tenant AND ${where}`)})`;
  return {
    fromGroup: (position) => tryRanges(reaches(tenantEnd, '>=', position), inAnyRange(layout.fromGroup(position))),
    afterGroup: (tenant) => tryRanges(reaches(tenantEnd, '>', tenant), inAnyRange(layout.afterGroup(tenant))),
    membersFrom: (tenant, side, lane) =>
      tryRanges(
        `r.tenant <= ${tenant} AND ${reaches(tenantEnd, '>=', tenant)} AND ${reaches(laneEnd, side, lane)}`,
        withinTenant(layout.membersFrom(tenant, side, lane)),
      ),
  };
}
