import { afterTenantsOf } from '../delivery/handler-rows';
import { handlersFirst, type Lookups, type ScanLayout } from './scan-layout.sql';

/*
 * Reads an index range by range, to leave out the entries below the floors of busy lanes. `floor-ranges.ts` makes the ranges.
 */

/** The last column of an index that scans read. */
export type FloorColumn = 'due_at' | 'ordering_key';

/** SQL for a time that is given in microseconds since 1970. */
export const timeOf = (microseconds: string): string =>
  `timestamptz 'epoch' + ${microseconds}::float8 * interval '1 us'`;

/** The reverse of {@link timeOf}. */
export const microsecondsOf = (time: string): string => `(extract(epoch FROM ${time}) * 1000000)::float8`;

/** A common table expression `ranges`, from the parameter $ranges. */
export const rangesSql = (column: FloorColumn): string => `ranges AS MATERIALIZED (
  SELECT tenant, tenant_end, lane, lane_end, ${column === 'due_at' ? `coalesce(${timeOf('floor')}, '-infinity')` : `coalesce(floor, '')`} AS floor
    FROM json_to_recordset($ranges::json)
      AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
)`;

/** SQL for the due time from which the visited lane is read. */
export const floorOfPlace = ({ group, member }: ScanLayout): string =>
  `coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.${group} AND r.lane = place.${member}), '-infinity')`;

/** An open end is a text that sorts after every name in UTF-8, because `IS NULL OR` can't bound an index scan. */
const endOf = (column: string): string => `coalesce(r.${column}_end, repeat(chr(1114111), 256))`;
const [tenantEnd, laneEnd] = [endOf('tenant'), endOf('lane')];

/** A query for the first member whose deliveries `d` fulfil a condition. */
type First = (where: string) => string;

/**
 * The lookups of a scan as queries that try one range `r` after the other, until one has a member. They leave out the
 * ranges that can't match, because each costs a descent of the index.
 */
export function lookupsInRanges(layout: ScanLayout, column: FloorColumn, first: First): Lookups {
  const fromFloor = `d.lane >= r.lane AND d.${column} >= r.floor`;
  const inTenants: First = (where) =>
    first(`${where} AND d.tenant >= r.tenant AND d.tenant < ${tenantEnd} AND ${fromFloor}`);
  const inLanes: First = (where) => first(`${where} AND d.lane < ${laneEnd} AND ${fromFloor}`);
  const tried = (mayMatch: string, query: string): string =>
    `(SELECT n.* FROM ranges r CROSS JOIN LATERAL ${query} n WHERE ${mayMatch} LIMIT 1)`;
  const reaches = (end: string, side: '>' | '>=', name: string): string =>
    `${end} > (${name})${side === '>' ? ' || chr(1)' : ''}`;

  if (layout === handlersFirst) {
    return {
      fromGroup: (position) => tried(reaches(tenantEnd, '>=', position), inTenants(layout.fromGroup(position))),
      afterGroup: (handler) =>
        tried(reaches(tenantEnd, '>=', afterTenantsOf(handler)), inTenants(layout.afterGroup(handler))),
      membersOf: (handler, side, tenant) =>
        tried(
          `${reaches(tenantEnd, side, tenant)} AND r.tenant < ${afterTenantsOf(handler)}`,
          inTenants(layout.membersOf(handler, side, tenant)),
        ),
    };
  }
  const inEither: First = (where) =>
    `(${inTenants(`r.lane_end IS NULL AND ${where}`)} UNION ALL ${inLanes(`r.lane_end IS NOT NULL AND d.tenant = r.tenant AND ${where}`)})`;
  return {
    fromGroup: (position) => tried(reaches(tenantEnd, '>=', position), inEither(layout.fromGroup(position))),
    afterGroup: (tenant) => tried(reaches(tenantEnd, '>', tenant), inEither(layout.afterGroup(tenant))),
    membersOf: (tenant, side, lane) =>
      tried(
        `r.tenant <= ${tenant} AND ${reaches(tenantEnd, '>=', tenant)} AND ${reaches(laneEnd, side, lane)}`,
        inLanes(layout.membersOf(tenant, side, lane)),
      ),
  };
}
