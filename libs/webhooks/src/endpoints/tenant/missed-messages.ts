import { MAX, NIL } from 'uuid';
import type { DeliveryConditions } from '../../../../deliveries/src';
import { type ConditionSql, matchesSql, ofTenant } from '../../../../operations/src';
import { NamedSql, placeholders, type SqlValues, unfinished, webhooksChannel } from '../../../../queue/src';
import { messageIdOf } from '../../core/sign/values';
import type { CurrentRow, EndpointRow } from '../endpoint/endpoint-store';
import { smallestUuidAt } from '../log/message-log';
import type { TimeSpan } from '../message/message-views';
import {
  endpointDeliveriesSql,
  isHeldBackSql,
  isOutstandingSql,
  maxCountedMissed,
  messageOfDeliverySql,
  type MissedState,
  missedStates,
} from '../message/missed.sql';
import type { TenantTables } from '../message/tenant-tables';

/** Selects messages by when they were published, as `from` and `until` of `messages` do. */
export interface CreationSpan {
  readonly createdFrom?: Date | undefined;
  /** The end of the range, which is exclusive. */
  readonly createdUntil?: Date | undefined;
}

/** Selects among an endpoint's missed messages. */
export interface MissedFilter extends CreationSpan {
  readonly state?: MissedState | undefined;
  /** When the messages were listed. Those that were published later are left out. */
  readonly asOf?: Date | undefined;
  /** Whether to include the waiting messages that are on their way. */
  readonly allWaiting?: boolean;
}

/** How many messages match a {@link MissedFilter}. */
export interface MissedCount {
  readonly waiting: number;
  readonly failed: number;
  /** Whether more messages match than are counted and listed. */
  readonly capped: boolean;
  /** Pass it to the recovery, which then sends no newer messages. */
  readonly asOf: Date;
  /** How many of the messages wait for an earlier one with the same subject, which doesn't match. */
  readonly blocked: number;
  /** The ids of the oldest of those earlier messages. */
  readonly blockers: readonly string[];
}

/** The types of the parameters of {@link isMissedSql}. */
const filterTypes = {
  subscription: 'text[]',
  allWaiting: 'boolean',
  first: 'text',
  last: 'text',
  asOf: 'timestamptz',
} as const;
type FilterName = keyof typeof filterTypes;

/** Returns the values of the parameters of {@link isMissedSql}. */
const filterValues = (endpoint: EndpointRow, filter: MissedFilter): SqlValues<FilterName> => ({
  subscription: endpoint.event_types,
  allWaiting: filter.allWaiting === true || endpoint.failing_since !== null,
  first: smallestUuidAt(filter.createdFrom, NIL),
  last: smallestUuidAt(filter.createdUntil, MAX),
  asOf: filter.asOf ?? 'infinity',
});

/**
 * SQL condition: the waiting or failed delivery `d` is missed, and matches a filter.
 *
 * @param parameter returns the placeholder of a value of the filter
 */
const isMissedSql = (schema: string, state: MissedState, parameter: (name: FilterName) => string): string => `
  ${messageOfDeliverySql} >= ${parameter('first')} AND ${messageOfDeliverySql} < ${parameter('last')}
  AND d.created_at <= ${parameter('asOf')} AND ${isOutstandingSql(schema, parameter('subscription'))}
  AND ${state === 'failed' || isHeldBackSql(schema, parameter('allWaiting'))}`;

/**
 * Returns the conditions with which an operation selects an endpoint's missed deliveries in one state. `from` and
 * `until` apply to the failed ones, by when they failed.
 */
export function missedConditions(
  schema: string,
  endpoint: EndpointRow,
  state: MissedState,
  { from, until, ...filter }: MissedFilter & TimeSpan,
): DeliveryConditions {
  const values = filterValues(endpoint, filter);
  const isMissed: ConditionSql = (add) => isMissedSql(schema, state, (name) => add(values[name], filterTypes[name]));
  return {
    channel: webhooksChannel,
    lane: endpoint.id,
    status: state === 'failed' ? 'failed' : 'pending',
    ...(state === 'failed' && { ...(from && { from }), ...(until && { until }) }),
    // Another tenant may have had an endpoint with this id.
    ...{ [ofTenant]: endpoint.tenant, [matchesSql]: isMissed },
  };
}

const selectionParameters = ['endpoint', 'tenant', 'states', ...(Object.keys(filterTypes) as FilterName[])] as const;

/** Returns the values of the {@link selectionParameters}. */
const selectionValues = (
  endpoint: EndpointRow,
  filter: MissedFilter,
): SqlValues<(typeof selectionParameters)[number]> => ({
  ...filterValues(endpoint, filter),
  endpoint: endpoint.id,
  tenant: endpoint.tenant,
  states: filter.state === undefined ? missedStates : [filter.state],
});

/** Selects an endpoint's missed deliveries, up to a limit for each state. */
function selectionSql(schema: string, limit: string): string {
  const columns = `d.id, d.ordering_key, ${messageOfDeliverySql} AS message`;
  const branches = missedStates.map((state) => {
    const where = isMissedSql(schema, state, (name) => `${placeholders([name])}::${filterTypes[name]}`);
    return `
  SELECT '${state}' AS state, d.*
    FROM (${endpointDeliveriesSql(schema, state, columns, { endpoint: '$endpoint', tenant: '$tenant', where, limit })}) d
   WHERE '${state}' = ANY ($states::text[])`;
  });
  return branches.join(' UNION ALL ');
}

/** How many blocking messages a list names. */
const maxNamedBlockers = 3;

/** Counts an endpoint's missed messages, and takes the ids of one page from the same rows. */
const missedPageSql = new NamedSql(
  [...selectionParameters, 'before', 'limit'],
  (schema) => `
WITH missed AS MATERIALIZED (${selectionSql(schema, String(maxCountedMissed + 1))}
), blocker AS MATERIALIZED (
  SELECT head.message, subject.count
    FROM (SELECT ordering_key, count(*), array_agg(id) AS ids FROM missed
           WHERE ordering_key IS NOT NULL GROUP BY ordering_key) subject
   CROSS JOIN LATERAL (
     SELECT d.id, d.status, ${messageOfDeliverySql} AS message FROM ${schema}.deliveries d
      WHERE d.channel = '${webhooksChannel}' AND d.ordering_key = subject.ordering_key AND ${unfinished('d')}
      ORDER BY d.ordinal LIMIT 1) head
   WHERE head.id <> ALL (subject.ids) AND head.status <> 'cancelled'
)
SELECT count(*) FILTER (WHERE state = 'waiting')::integer AS waiting,
       count(*) FILTER (WHERE state = 'failed')::integer AS failed,
       (SELECT coalesce(sum(count), 0)::integer FROM blocker) AS blocked,
       to_jsonb(ARRAY (SELECT message FROM blocker ORDER BY message LIMIT ${maxNamedBlockers})) AS blockers,
       to_jsonb(ARRAY (SELECT message FROM missed WHERE message < $before ORDER BY message DESC LIMIT $limit)) AS ids
  FROM missed`,
);

/** The row of {@link missedPageSql}. Its lists have UUIDs. */
type MissedPageRow = Omit<MissedCount, 'capped' | 'asOf'> & { readonly ids: readonly string[] };

/**
 * Counts an endpoint's missed messages, and returns the UUIDs of the newest ones.
 *
 * @param before the UUID below which the ids begin
 */
export async function readMissed(
  { database }: TenantTables,
  endpoint: CurrentRow,
  filter: MissedFilter,
  before: string,
  limit: number,
): Promise<MissedCount & { readonly ids: readonly string[] }> {
  const asOf = new Date(Math.ceil(endpoint.now));
  const values = { ...selectionValues(endpoint, { ...filter, asOf }), before, limit };
  const rows: MissedPageRow[] = await database.rows(missedPageSql, values);
  const { waiting, failed, blocked, blockers, ids } = rows[0]!;
  return {
    waiting: Math.min(waiting, maxCountedMissed),
    failed: Math.min(failed, maxCountedMissed),
    capped: Math.max(waiting, failed) > maxCountedMissed,
    asOf,
    blocked,
    blockers: blockers.map(messageIdOf),
    ids,
  };
}

const allMissedSql = new NamedSql(
  selectionParameters,
  (schema) => `SELECT message FROM (${selectionSql(schema, 'ALL')}) missed ORDER BY message DESC`,
);

/** Returns the UUIDs of all of an endpoint's missed messages, newest first. */
export async function readAllMissed(
  { database }: TenantTables,
  endpoint: EndpointRow,
  filter: MissedFilter,
): Promise<string[]> {
  const rows: { message: string }[] = await database.rows(allMissedSql, selectionValues(endpoint, filter));
  return rows.map(({ message }) => message);
}
