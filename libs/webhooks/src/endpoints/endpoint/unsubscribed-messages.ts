// A message that falls due while its endpoint doesn't subscribe to its type is cancelled, so that it blocks no other
// message and alarms no operator. If the endpoint subscribes again, the message becomes a failed one, and so a missed one.
import { setTimeout as wait } from 'node:timers/promises';
import { type LaneControl, NamedSql, webhookErrors, webhooksChannel } from '../../../../queue/src';
import {
  endpointDeliveriesSql,
  hasDeliverySql,
  isSubscribedSql,
  missedStates,
  wasAcceptedSql,
} from '../message/missed.sql';
import type { TenantTables } from '../message/tenant-tables';

/** The columns of an endpoint that say what it subscribes to. */
interface SubscribedEndpoint {
  readonly id: string;
  readonly tenant: string;
  readonly event_types: readonly string[];
}

/** How often, and at what interval, a new subscription looks for attempts that have read the old one. */
const maxChecks = 20;
const checkIntervalMs = 100;

/** The SQL expressions for the endpoint of this file's statements. */
const endpointSql = { endpoint: '$endpoint', tenant: '$tenant', limit: 'ALL' };

/** Selects an endpoint's deliveries that were cancelled for lack of a subscription, and that weren't resent since. */
const cancelledSql = (schema: string, where: string): string => `
  SELECT d.id FROM ${schema}.deliveries d
   WHERE d.status = 'cancelled' AND d.channel = '${webhooksChannel}' AND d.last_error = '${webhookErrors.unsubscribed}'
     AND d.lane = $endpoint::text AND d.tenant = $tenant
     AND NOT ${hasDeliverySql(schema, 'other.id > d.id')} AND ${where}`;

/** Counts the messages that an endpoint hasn't accepted, and that its subscription leaves out. */
const countSql = new NamedSql(['endpoint', 'tenant', 'subscription'], (schema) => {
  const where = `NOT ${isSubscribedSql(schema, '$subscription::text[]')} AND NOT ${wasAcceptedSql(schema)}`;
  const unfinished = missedStates.map((state) =>
    endpointDeliveriesSql(schema, state, 'd.id', { ...endpointSql, where }),
  );
  const all = [...unfinished, cancelledSql(schema, where)].map((select) => `(${select})`);
  return `SELECT count(*)::integer AS count FROM (${all.join(' UNION ALL ')}) d`;
});

/** Selects the cancelled deliveries that a new subscription covers, and whether a worker may be cancelling another. */
const wantedAgainSql = new NamedSql(['endpoint', 'tenant', 'before', 'after'], (schema) => {
  const isWanted = `${isSubscribedSql(schema, '$after::text[]')} AND NOT ${wasAcceptedSql(schema)}`;
  const where = `d.claim_token IS NOT NULL AND ${isWanted} AND NOT ${isSubscribedSql(schema, '$before::text[]')}`;
  return `
SELECT to_jsonb(ARRAY (${cancelledSql(schema, isWanted)})) AS ids,
       EXISTS (${endpointDeliveriesSql(schema, 'waiting', '', { ...endpointSql, where })}) AS is_claimed`;
});

/** Counts the messages that aren't sent to an endpoint because it has unsubscribed from their types. */
export async function countUnsubscribed(
  { database }: TenantTables,
  { id, tenant, event_types }: SubscribedEndpoint,
): Promise<number> {
  const rows: { count: number }[] = await database.rows(countSql, { endpoint: id, tenant, subscription: event_types });
  return rows[0]!.count;
}

/** Turns the cancelled messages that an endpoint subscribes to again into failed ones. Call it after the commit. */
export async function reopenUnsubscribed(
  { database }: TenantTables,
  lanes: LaneControl,
  before: SubscribedEndpoint,
  after: SubscribedEndpoint,
): Promise<void> {
  const values = { endpoint: after.id, tenant: after.tenant, before: before.event_types, after: after.event_types };
  for (let checks = 1; ; checks += 1) {
    const rows: { ids: string[]; is_claimed: boolean }[] = await database.rows(wantedAgainSql, values);
    await lanes.reopen(rows[0]!.ids, webhookErrors.wasUnsubscribed);
    // An attempt that has read the old subscription makes no request, so its outcome follows within moments.
    if (!rows[0]!.is_claimed || checks === maxChecks) return;
    await wait(checkIntervalMs);
  }
}
