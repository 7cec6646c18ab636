import { afterTenantsOf } from '../../core/delivery/handler-rows';

/** SQL for the three ways in which a scan looks for its next member (usually a lane). */
export interface Lookups {
  /** Returns SQL for the members of this group and of all later groups. */
  fromGroup(group: string): string;
  /** Returns SQL for the members of the groups after this one. */
  afterGroup(group: string): string;
  /** Returns SQL for the members of a group that come after `member`, or with `>=` from `member` on. */
  membersFrom(group: string, side: '>' | '>=', member: string): string;
}

/**
 * Which columns a scan reads as group and member. Slots are shared among groups first, and then among the members of
 * each. Usually a group is a tenant, and its members are lanes. For handlers, a group is the handler's lane, and its
 * members are tenants, so that a handler with many tenants doesn't crowd out the others.
 *
 * In the scans' SQL, `group_key` and `member_key` name them. `tenant` and `lane` always mean the stored columns.
 *
 * The lookups take SQL expressions, and return conditions on a delivery `d` that bound an index on `(channel, tenant,
 * lane)`.
 */
export interface ScanLayout extends Lookups {
  /** The column that holds the group. */
  readonly group: 'tenant' | 'lane';
  /** The column that holds the member. */
  readonly member: 'tenant' | 'lane';
  /** SQL for the stored tenant of the member that a scan visits. */
  readonly visitedTenant: string;
  /** SQL for the stored lane of the member that a scan visits. */
  readonly visitedLane: string;
  /** Whether each group is a handler, whose members share its hold, its slow start and its limits. */
  readonly groupsAreHandlers: boolean;
  /** Returns the lane of a member that a scan has visited. */
  laneOf(visit: { readonly group: string; readonly member: string }): string;
  /** Applies limits that are set for lanes to the groups or to the members, whichever the lanes are. */
  placeLaneLimits<Limit>(limits: readonly Limit[]): Record<'ofGroups' | 'ofMembers', readonly Limit[]>;
}

/** The scan layout of most channels: each tenant is a group, and its lanes are the members. */
export const tenantsFirst: ScanLayout = {
  group: 'tenant',
  member: 'lane',
  visitedTenant: 'visited.group_key',
  visitedLane: 'visited.member_key',
  groupsAreHandlers: false,
  laneOf: ({ member }) => member,
  placeLaneLimits: (limits) => ({ ofGroups: [], ofMembers: limits }),
  fromGroup: (tenant) => `d.tenant >= ${tenant}`,
  afterGroup: (tenant) => `d.tenant > ${tenant}`,
  membersFrom: (tenant, side, lane) => `d.tenant = ${tenant} AND d.lane ${side} ${lane}`,
};

/**
 * The scan layout of handlers: each handler's lane is a group, and its tenants are the members. A handler's stored
 * tenant begins with its name, so a range of `tenant` selects one handler.
 */
export const handlersFirst: ScanLayout = {
  group: 'lane',
  member: 'tenant',
  visitedTenant: 'visited.member_key',
  visitedLane: 'visited.group_key',
  groupsAreHandlers: true,
  laneOf: ({ group }) => group,
  placeLaneLimits: (limits) => ({ ofGroups: limits, ofMembers: [] }),
  fromGroup: (handler) => `d.tenant >= ${handler}`,
  afterGroup: (handler) => `d.tenant >= ${afterTenantsOf(handler)}`,
  membersFrom: (handler, side, tenant) => `d.tenant ${side} ${tenant} AND d.tenant < ${afterTenantsOf(handler)}`,
};

/** Returns an SQL condition: the delivery `d` belongs to the member (usually a lane) that the scan visits. */
export const inVisitedMember = ({ visitedTenant, visitedLane }: ScanLayout): string =>
  `d.tenant = ${visitedTenant} AND d.lane = ${visitedLane}`;
