import { isBlocked, pendingInLane, webhooksChannel } from '../../../../queue/src';
import { subscribesSql } from '../catalog/subscription';
import { tryCastUuidSql } from './cast-uuid.sql';

/*
 * A message is outstanding at an endpoint if it waits or has failed there, the endpoint has never accepted it, and
 * subscribes to its type. The endpoint has missed all its outstanding messages, except those that are on their way.
 * Every count, list and bulk action takes these definitions from this file, so that they can't differ.
 */

/** Counts and lists of missed messages stop at this number, for the waiting and for the failed ones. */
export const maxCountedMissed = 10_000;

/** The states of a missed message. */
export const missedStates = ['waiting', 'failed'] as const;
export type MissedState = (typeof missedStates)[number];

/**
 * SQL condition: the delivery `d` is only sent while its endpoint subscribes to its type. Tests don't need that, nor do
 * stored deliveries in the format of 0.1.0, which have a recipient.
 */
export const needsSubscriptionSql = `(d.recipient IS NULL AND NOT d.payload ? 'test')`;

/** SQL for the UUID of the message of the delivery `d`, as a text that sorts by the time of its creation. */
export const messageOfDeliverySql = `(d.payload->>'message') COLLATE "C"`;

/** SQL for a value that is computed from the message `m` of the delivery `d`. Null if the message was deleted. */
const fromMessageSql = (schema: string, value: string): string => `
  (SELECT ${value} FROM ${schema}.webhook_messages m
    WHERE m.tenant = d.tenant AND m.id = ${tryCastUuidSql(`(d.payload->>'message')`)} LIMIT 1)`;

/**
 * SQL condition: the message of the delivery `d` has a delivery `other` to the same endpoint that meets a condition on
 * `id` and `status`. That delivery may have been deleted.
 */
export function hasDeliverySql(schema: string, condition: string): string {
  const exists = `EXISTS (
    SELECT FROM (SELECT o.id, o.lane, o.status FROM ${schema}.deliveries o WHERE o.id = ANY (m.deliveries)
                  UNION ALL
                 SELECT o.key::uuid, o.value->>0, o.value->>1 FROM jsonb_each(m.outcomes) o OFFSET 0) other
     WHERE other.lane = d.lane AND ${condition})`;
  return `coalesce(${fromMessageSql(schema, exists)}, false)`;
}

/** SQL condition: `d` resends a message that its endpoint has accepted before. */
export const wasAcceptedSql = (schema: string): string =>
  `CASE WHEN d.payload ? 'manual' THEN ${hasDeliverySql(schema, `other.status = 'succeeded'`)} ELSE false END`;

/**
 * SQL condition: a subscription lets the delivery `d` be sent.
 *
 * @param subscription SQL for an endpoint's column `event_types`
 */
export const isSubscribedSql = (schema: string, subscription: string): string => `
    CASE WHEN '*' = ANY (${subscription}) OR NOT ${needsSubscriptionSql} THEN true
         ELSE coalesce(${fromMessageSql(schema, subscribesSql('m.type', subscription))}, true) END`;

/** SQL condition: the message of the waiting or failed delivery `d` is outstanding under a subscription. */
export const isOutstandingSql = (schema: string, subscription: string): string =>
  `${isSubscribedSql(schema, subscription)} AND NOT ${wasAcceptedSql(schema)}`;

/** SQL condition: the pending delivery `d` waits behind a message with the same subject that wasn't accepted. */
export const isBlockedInOrderSql = (schema: string): string =>
  `CASE WHEN d.ordering_key IS NULL THEN false ELSE ${isBlocked(schema)} END`;

/**
 * SQL condition: the pending delivery `d` is not on its way. It waits for a retry, for a message that blocks it, or for
 * an endpoint that is failing.
 *
 * @param isFailing SQL for whether the endpoint is failing
 */
export const isHeldBackSql = (schema: string, isFailing: string): string =>
  `(${isFailing} OR (d.last_error IS NOT NULL AND d.due_at > clock_timestamp()) OR ${isBlockedInOrderSql(schema)})`;

/** The SQL expressions for an endpoint's id and tenant, and the condition on its deliveries `d`. */
export interface EndpointDeliveriesSql {
  readonly endpoint: string;
  readonly tenant: string;
  readonly where: string;
  /** Default: one row more than is counted, which shows the cap. */
  readonly limit?: string;
}

/** Selects columns of an endpoint's waiting or failed deliveries `d`. */
export function endpointDeliveriesSql(
  schema: string,
  state: MissedState,
  columns: string,
  { endpoint, tenant, where, limit = String(maxCountedMissed + 1) }: EndpointDeliveriesSql,
): string {
  const lane = `${endpoint}::text`;
  const indexRanges = state === 'waiting' ? pendingInLane(lane) : [`d.status = 'failed'`];
  const branches = indexRanges.map(
    (range) => `
    SELECT ${columns} FROM ${schema}.deliveries d
     WHERE ${range} AND d.channel = '${webhooksChannel}' AND d.lane = ${lane} AND d.tenant = ${tenant}
       AND ${where}`,
  );
  return `${branches.join(' UNION ALL ')} LIMIT ${limit}`;
}
