// Each built-in event has an owner, such as a tenant, by which it is erased. The owner is a row in `delivery_subjects`,
// because an index on `events` would have to be built in every database, also where no handler exists.
import { NIL } from 'uuid';
import { parseReactionType } from '../../core/delivery/handler-rows';
import type { WorkerStatement } from '../../database/connections/worker-database';
import { storedName } from '../story/names';
import type { NameRow } from '../story/story.sql';

/** How many events one transaction erases. */
const eraseBatchSize = 1_000;

/** Selects a batch of an owner's events. $1 the owner's stored name · $2 after this event */
const ownedEventsSql = (schema: string): string => `
SELECT s.event_id AS id FROM ${schema}.delivery_subjects s
 WHERE s.name = $1 AND s.event_id > $2::uuid AND s.delivery_id = s.event_id
 ORDER BY s.event_id LIMIT ${eraseBatchSize}`;

/** Deletes the deliveries of events. The lock keeps a replay from adding another one. $1 events */
const deleteDeliveriesSql = (schema: string): string => `
WITH locked AS MATERIALIZED (
  SELECT e.delivery_ids FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[]) ORDER BY e.id FOR UPDATE)
DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT unnest(delivery_ids) FROM locked))`;

/** Selects the events that the handlers of these events have caused, with their types. $1 events */
const causedEventsSql = (schema: string): string => `
SELECT c.event_id AS id, (SELECT e.type FROM ${schema}.events e WHERE e.id = c.event_id) AS type
  FROM ${schema}.delivery_causes c WHERE c.cause_event_id = ANY ($1::uuid[])`;

/** Deletes events. A trigger deletes their names and causes. $1 events */
const deleteEventsSql = (schema: string): string => `DELETE FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[])`;

const ownerName = (owner: string): string => storedName(`events of ${owner}`);

/**
 * Builds the row that names the owner of an event. It has the event's id instead of a delivery's. That distinguishes it
 * from the application's names, and keeps it off the operators' pages.
 */
export const ownerRow = (eventId: string, owner: string): NameRow => ({
  event_id: eventId,
  delivery_id: eventId,
  kind: 'account',
  name: ownerName(owner),
});

/**
 * Deletes an owner's events with their deliveries, and the reactions to those, which have a copy of the payload.
 *
 * @param transaction runs each batch
 */
export async function eraseOwnedEvents(
  schema: string,
  owner: string,
  transaction: <T>(work: (run: WorkerStatement) => Promise<T>) => Promise<T>,
): Promise<void> {
  let afterId: string = NIL;
  for (;;) {
    const values = [ownerName(owner), afterId];
    const erasedIds = await transaction(async (run) => {
      const owned = await run<{ id: string }>(ownedEventsSql(schema), values);
      const ids = owned.map(({ id }) => id);
      if (ids.length > 0) await eraseEvents(run, schema, ids);
      return ids;
    });
    if (erasedIds.length < eraseBatchSize) return;
    afterId = erasedIds.at(-1)!;
  }
}

async function eraseEvents(run: WorkerStatement, schema: string, ids: readonly string[]): Promise<void> {
  // The deliveries go first, so that none of them can cause another reaction.
  await run(deleteDeliveriesSql(schema), [ids]);
  const caused = await run<{ id: string; type: string }>(causedEventsSql(schema), [ids]);
  const reactionIds = caused.filter(({ type }) => parseReactionType(type)).map(({ id }) => id);
  await run(deleteDeliveriesSql(schema), [reactionIds]);
  await run(deleteEventsSql(schema), [[...ids, ...reactionIds]]);
}
