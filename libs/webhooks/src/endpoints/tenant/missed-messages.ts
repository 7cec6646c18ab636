import type { DeliveryConditions } from '../../../../deliveries/src';
import { type ConditionSql, matchesSql, ofTenant } from '../../../../operations/src';
import { NamedSql, webhooksChannel } from '../../../../queue/src';
import type { CurrentRow, EndpointRow } from '../endpoint/endpoint-store';
import type { TimeSpan } from '../message/message-views';
import {
  isMissedSql,
  maxCountedMissed,
  missedDeliveriesSql,
  type MissedState,
  missedStates,
} from '../message/missed.sql';
import type { TenantTables } from '../message/tenant-tables';

/** Selects among an endpoint's missed messages. `from` and `until` apply to the failed ones, by when they failed. */
export interface MissedFilter extends TimeSpan {
  readonly state?: MissedState | undefined;
  /** When the messages were listed. Those that were published later are left out. */
  readonly asOf?: Date | undefined;
}

/** How many messages match a {@link MissedFilter}. */
export interface MissedCount {
  readonly waiting: number;
  readonly failed: number;
  /** Whether more messages match than are counted and listed. */
  readonly capped: boolean;
  /** Pass it to the recovery, which then sends no newer messages. */
  readonly asOf: Date;
}

/** Returns the conditions with which an operation selects an endpoint's missed deliveries in one state. */
export function missedConditions(
  schema: string,
  { id, tenant, event_types: subscription }: EndpointRow,
  state: MissedState,
  { from, until, asOf }: MissedFilter,
): DeliveryConditions {
  const isMissed: ConditionSql = (add) => {
    const time = (at: Date | undefined): string => add(at ?? null, 'timestamptz');
    const times = { failedFrom: time(from), failedUntil: time(until), asOf: time(asOf) };
    return isMissedSql(schema, state, { subscription: add(subscription, 'text[]'), times });
  };
  // The operation checks these two times, and shows them to operators.
  const span = state === 'failed' && { ...(from && { from }), ...(until && { until }) };
  return {
    channel: webhooksChannel,
    lane: id,
    status: state === 'failed' ? 'failed' : 'pending',
    ...span,
    // Another tenant may have had an endpoint with this id.
    ...{ [ofTenant]: tenant, [matchesSql]: isMissed },
  };
}

/** Counts an endpoint's missed messages, and takes the ids of one page from the same rows. */
const missedPageSql = new NamedSql(
  ['endpoint', 'tenant', 'subscription', 'states', 'from', 'until', 'asOf', 'before', 'limit'],
  (schema) => {
    const filter = {
      endpoint: '$endpoint',
      tenant: '$tenant',
      subscription: '$subscription::text[]',
      times: { failedFrom: '$from::timestamptz', failedUntil: '$until::timestamptz', asOf: '$asOf::timestamptz' },
    };
    const branches = missedStates.map(
      (state) => `
  SELECT '${state}' AS state, d.message
    FROM (${missedDeliveriesSql(schema, state, `(d.payload->>'message') COLLATE "C" AS message`, filter)}) d
   WHERE '${state}' = ANY ($states::text[])`,
    );
    return `
WITH missed AS MATERIALIZED (${branches.join(' UNION ALL ')})
SELECT count(*) FILTER (WHERE state = 'waiting')::integer AS waiting,
       count(*) FILTER (WHERE state = 'failed')::integer AS failed,
       to_jsonb(ARRAY (SELECT message FROM missed WHERE message < $before ORDER BY message DESC LIMIT $limit)) AS ids
  FROM missed`;
  },
);

/**
 * Counts an endpoint's missed messages, and returns the UUIDs of the newest ones.
 *
 * @param before the UUID below which the ids begin
 */
export async function readMissed(
  { database }: TenantTables,
  { id, tenant, event_types: subscription, now }: CurrentRow,
  { state, from, until }: MissedFilter,
  before: string,
  limit: number,
): Promise<MissedCount & { readonly ids: readonly string[] }> {
  const asOf = new Date(Math.ceil(now));
  const states = state === undefined ? missedStates : [state];
  const values = { endpoint: id, tenant, subscription, states, from: from ?? null, until: until ?? null, asOf };
  const rows: { waiting: number; failed: number; ids: string[] }[] = await database.rows(missedPageSql, {
    ...values,
    before,
    limit,
  });
  const { waiting, failed, ids } = rows[0]!;
  return {
    waiting: Math.min(waiting, maxCountedMissed),
    failed: Math.min(failed, maxCountedMissed),
    capped: Math.max(waiting, failed) > maxCountedMissed,
    asOf,
    ids,
  };
}
