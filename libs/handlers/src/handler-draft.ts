// `latestOnly` and `tenant` need no column. One is a prefix of the ordering key, and the other is stored behind the
// handler's name; see `handler-rows`. A handler with 10,000 tenants is then one range of an index, and takes one turn.
//
// `dedupeKey` uses the queue's dedupe keys, behind the handler's name. A repeat is no delivery. Its row in
// `delivery_repeats` points to the first one, and has a hash of the repeat's recipient for purges. It also leaves a row
// in `delivery_removals`, so that a replay doesn't take its event for a missed one.
//
// A level of `priority` is stored like a tenant, so the indexes sort by it and the claims need no other SQL.
// `priorities` begins each scan at the first level, and gives all levels one share. An earlier due time would not do,
// because ordering keys ignore it and retries lose it.
import {
  dedupeDigests,
  type DeliveryDraft,
  type DeliveryEvent,
  handlerTenantOf,
  type Names,
  plainKey,
  priorities,
  storedDedupeKey,
  storedKey,
  storedLevel,
  storedTenant,
  withGetters,
} from '../../queue/src';
import type { Handler, Source } from './find-handlers';
import { callOption, type Placement } from './placement';

/**
 * Builds the deliveries of a recorded event, one for each handler that listens to it.
 *
 * @param occurredAt the time from which a `delay` counts. Default: now
 * @throws InvalidDraftError
 */
export const draftsOf = (
  listening: readonly (readonly [Handler, Source])[],
  event: DeliveryEvent,
  occurredAt?: Date,
): DeliveryDraft[] => listening.map(([handler, source]) => draftForEvent(handler, source, event, occurredAt));

/**
 * Builds one handler's delivery of a recorded event, by calling its functions such as `orderingKey` and `tenant`.
 *
 * @param occurredAt the time from which a `delay` counts. Default: now
 * @throws InvalidDraftError
 */
export function draftForEvent(
  handler: Handler,
  source: Source,
  event: DeliveryEvent,
  occurredAt?: Date,
): DeliveryDraft {
  const payload = withGetters(event.payload ?? null);
  // The handler's functions get the payload in the same form as the handler.
  const stored = (): unknown => JSON.parse(JSON.stringify(payload));
  const placement: Placement = {
    key: callOption.latestOnly(handler, stored) ?? callOption.orderingKey(handler, stored),
    dedupeKey: callOption.dedupeKey(handler, stored),
    tenant: callOption.tenant(handler, stored),
    priority: callOption.priority(handler, stored),
    notBefore: callOption.notBefore(handler, stored),
  };
  const placed = handlerDraft(handler, source, payload, placement, occurredAt);
  const subject = handler.subject?.(payload);
  const draft = subject === undefined ? placed : { ...placed, subject };
  return handler.recipient ? { ...draft, recipient: handler.recipient(stored()) ?? null } : draft;
}

/** Builds a handler's delivery from a payload and the key, tenant, priority and time that its functions returned. */
export function handlerDraft(
  handler: Handler,
  source: Source,
  payload: unknown,
  { key, dedupeKey, tenant, priority = priorities.usual, notBefore }: Placement,
  occurredAt?: Date,
): DeliveryDraft {
  const { name, delay, dedupeUntil = 'deleted' } = handler;
  const keyOption = handler.latestOnly ? 'latestOnly' : 'orderingKey';
  const recordedAt = occurredAt?.getTime() ?? Date.now();
  const dueAt = delay ? new Date(recordedAt + delay) : notBefore;
  const keyOwner = handler.keys === 'perTenant' ? tenant : undefined;
  const orderingKeyOwner = handler.latestOnly && keyOwner;
  const isSecret = source.messages !== undefined;
  return {
    destination: source.destination,
    payload,
    lane: name,
    ...(key !== undefined && { orderingKey: storedKey(name, keyOption, key, isSecret, orderingKeyOwner) }),
    ...(dedupeKey !== undefined && {
      dedupeKey: storedDedupeKey(name, dedupeKey, keyOwner),
      dedupeDigest: dedupeDigests[dedupeUntil],
    }),
    ...(tenant !== undefined && { tenant: storedTenant(name, tenant) }),
    ...(handler.priority && { tenant: storedLevel(name, priority) }),
    // Only a delivery without a time wakes the workers. Preparation also needs a time that has passed since the event.
    ...(dueAt && dueAt.getTime() > Math.min(recordedAt, Date.now()) && { notBefore: dueAt }),
  };
}

/** Returns a draft's ordering key and tenant as the handler's functions returned them, for operators' searches. */
export const handlerNames = (channel: string, { orderingKey, lane, tenant }: DeliveryDraft): Names => ({
  ordering_key: plainKey(orderingKey),
  account: handlerTenantOf(channel, lane ?? null, tenant ?? null),
});
