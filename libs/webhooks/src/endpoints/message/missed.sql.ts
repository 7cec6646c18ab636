import { pendingInLane, webhooksChannel } from '../../../../queue/src';
import { subscribesSql } from '../catalog/subscription';
import { tryCastUuidSql } from './cast-uuid.sql';

/*
 * An endpoint has missed its waiting and failed messages of the types that it subscribes to. Every count, list and bulk
 * action takes that definition from this file, so that they can't differ. The subscription is checked when they read,
 * so a customer who subscribes again finds the missed messages again.
 */

/** Counts and lists of missed messages stop at this number, for the waiting and for the failed ones. */
export const maxCountedMissed = 10_000;

/** The states of a missed message. */
export const missedStates = ['waiting', 'failed'] as const;
export type MissedState = (typeof missedStates)[number];

/** The SQL expressions that select among an endpoint's missed messages. A time that is null sets no limit. */
export interface MissedFilterSql {
  /** The endpoint's column `event_types`. */
  readonly subscription: string;
  readonly times?: {
    readonly failedFrom: string;
    readonly failedUntil: string;
    /** When the messages were listed. Those that were published later are left out. */
    readonly asOf: string;
  };
}

/**
 * SQL condition: the delivery `d` is only sent while its endpoint subscribes to its type. Tests don't need that, nor do
 * stored deliveries in the format of 0.1.0, which have a recipient.
 */
export const needsSubscriptionSql = `(d.recipient IS NULL AND NOT d.payload ? 'test')`;

/** SQL condition: the waiting or failed delivery `d` matches the filter. */
export function isMissedSql(schema: string, state: MissedState, { subscription, times }: MissedFilterSql): string {
  const isSubscribed = `
    CASE WHEN '*' = ANY (${subscription}) OR NOT ${needsSubscriptionSql} THEN true
         ELSE coalesce((SELECT ${subscribesSql('m.type', subscription)} FROM ${schema}.webhook_messages m
                         WHERE m.tenant = d.tenant AND m.id = ${tryCastUuidSql(`(d.payload->>'message')`)}
                         LIMIT 1), true) END`;
  if (!times) return isSubscribed;
  const hasFailedInSpan = `d.settled_at >= coalesce(${times.failedFrom}, '-infinity')
                           AND d.settled_at < coalesce(${times.failedUntil}, 'infinity')`;
  // A waiting message will be sent anyway, so the span never leaves it out.
  return `(${state === 'waiting'} OR (${hasFailedInSpan}))
          AND d.created_at <= coalesce(${times.asOf}, 'infinity') AND ${isSubscribed}`;
}

/** The SQL expressions for an endpoint's id and tenant, and for the filter of its missed messages. */
export interface MissedAtEndpointSql extends MissedFilterSql {
  readonly endpoint: string;
  readonly tenant: string;
}

/** Selects columns of an endpoint's waiting or failed deliveries `d`. One row more than is counted shows the cap. */
export function missedDeliveriesSql(
  schema: string,
  state: MissedState,
  columns: string,
  filter: MissedAtEndpointSql,
): string {
  const lane = `${filter.endpoint}::text`;
  const indexRanges = state === 'waiting' ? pendingInLane(lane) : [`d.status = 'failed'`];
  const branches = indexRanges.map(
    (range) => `
    SELECT ${columns} FROM ${schema}.deliveries d
     WHERE ${range} AND d.channel = '${webhooksChannel}' AND d.lane = ${lane} AND d.tenant = ${filter.tenant}
       AND ${isMissedSql(schema, state, filter)}`,
  );
  return `${branches.join(' UNION ALL ')} LIMIT ${maxCountedMissed + 1}`;
}
