import { purgeMark } from '../clean-up/events.sql';
import { incomingOfSql } from '../../core/delivery/handler-rows';
import { insertIncomingSql } from '../../core/delivery/incoming.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { epochMicrosecondsSql } from './backlog.sql';

/** How many events one step reads. Their type has no index, because each `record` would have to pay for it. */
const maxScannedEvents = 5_000;
/** How many of them one step gives to the handler, which bounds the payloads that it copies. */
const maxQueuedEvents = 200;

/** Selects the destinations of the handler that get the events from `missed_since` on. */
const destinationsSql = (schema: string): string => `
  SELECT * FROM ${schema}.delivery_handlers h
   WHERE h.channel = $channel AND h.name = $handler AND h.subscribed AND h.backfill IS NOT NULL`;

/**
 * Reads a handler's backfill as one row of {@link BackfillRow}, or none if it has ended. A destination that has
 * subscribed later starts it again for all.
 *
 * The horizon is a transaction id from after the subscription. Every role can read the ids and snapshots in
 * `pg_stat_activity`, and autovacuum has no user there. An event's id begins with the time of its recorder, whose clock
 * may be an hour behind.
 */
export const readBackfillSql = new NamedSql(
  ['channel', 'handler'],
  (schema) => `
WITH pending AS MATERIALIZED (
  SELECT (array_agg(backfill ORDER BY backfill = '{}' DESC))[1] AS progress, jsonb_agg(destination) AS destinations,
         min(missed_since) AS since
    FROM (${destinationsSql(schema)}) h HAVING count(*) > 0
), locks AS MATERIALIZED (
  SELECT * FROM pg_locks
)
SELECT progress, destinations, horizon::text, (extract(epoch FROM now() - since) * 1000)::float8 AS "ageMs",
       rpad(lpad(to_hex(${epochMicrosecondsSql(`since - interval '1 hour'`)} / 1000), 12, '0'), 32, '0') AS "lowestId",
       EXISTS (SELECT FROM locks written JOIN locks own USING (virtualtransaction)
                WHERE written.relation = '${schema}.events'::regclass AND written.mode = 'RowExclusiveLock'
                  AND written.database = (SELECT oid FROM pg_database WHERE datname = current_database())
                  AND own.mode = 'ExclusiveLock' AND age(own.transactionid) > age(horizon)) AS "hasOlderWriter",
       EXISTS (SELECT FROM pg_stat_activity
                WHERE datname = current_database() AND pid <> pg_backend_pid() AND usesysid IS NOT NULL
                  AND age(backend_xmin) >= age(horizon)) AS "hasOlderSnapshot"
  FROM pending, coalesce((progress->>'horizon')::xid, pg_current_xact_id()::xid) AS horizon`,
);

/** The progress of a backfill, as `delivery_handlers.backfill` stores it. It is empty before the first step. */
export interface BackfillProgress {
  /** Transactions with a lower id, or an older snapshot, may not know the subscription. */
  readonly horizon?: string;
  /** The `ageMs` at the first step. */
  readonly beganAtAgeMs?: number;
  /** Whether a pass over the events has ended while an older snapshot existed. */
  readonly hasPassed?: boolean;
  /** The pass that is under way. */
  readonly pass?: { readonly afterId: string; readonly isLast: boolean };
}

/** The state of a handler's backfill, and of the transactions that it waits for. */
export interface BackfillRow {
  readonly progress: BackfillProgress;
  readonly destinations: string[];
  readonly horizon: string;
  /** The time since the handler began to miss events, in ms. */
  readonly ageMs: number;
  /** An id below those of all missed events. */
  readonly lowestId: string;
  /** Whether a transaction from before the subscription has recorded an event, and is still open. */
  readonly hasOlderWriter: boolean;
  /** Whether a snapshot from before the subscription is still in use. */
  readonly hasOlderSnapshot: boolean;
}

/**
 * Inserts incoming deliveries for the next events that never had one for the handler, as the trigger `fan_out` would
 * have. Their ordinals are the times of their events, and so below those that the trigger has given since. It leaves
 * out purged events, as a replay does.
 *
 * Returns the last event that it has read, or null if none is left.
 */
export const queueMissedSql = new NamedSql(
  ['channel', 'handler', 'afterId'],
  (schema) => `
WITH scanned AS MATERIALIZED (
  SELECT e.id, e.type, e.audit, e.occurred_at FROM ${schema}.events e
   WHERE e.id > $afterId::uuid ORDER BY e.id LIMIT ${maxScannedEvents}
), wanted AS MATERIALIZED (
  SELECT e.id, h.destination,
         encode(substr(uuid_send(e.id), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid AS delivery_id
    FROM scanned e JOIN (${destinationsSql(schema)}) h ON h.type = e.type AND e.occurred_at >= h.missed_since
   WHERE NOT e.audit
   ORDER BY e.id LIMIT ${maxQueuedEvents}
), listed AS (
  UPDATE ${schema}.events e
     SET delivery_ids = e.delivery_ids || w.delivery_id
    FROM wanted w
   WHERE e.id = ANY (ARRAY[w.id]) AND (e.empty_payload IS NOT NULL OR e.payload <> '{}')
     AND (SELECT bool_or(d.destination = w.destination AND d.channel IN ($channel, ${incomingOfSql('$channel')}))
            FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids)) IS NOT TRUE
     AND (SELECT bool_or(w.destination = ANY (r.handlers) OR r.removed_at = ${purgeMark})
            FROM ${schema}.delivery_removals r WHERE r.event_id = e.id) IS NOT TRUE
  RETURNING w.*, e.occurred_at, coalesce(e.empty_payload, e.payload) AS payload
), queued AS (${insertIncomingSql(schema, {
    id: 'delivery_id',
    eventId: 'id',
    channel: '$channel',
    handler: '$handler::text',
    destination: 'destination',
    payload: 'payload',
    ordinal: epochMicrosecondsSql('occurred_at'),
    committedAt: 'occurred_at',
  })}
    FROM listed
)
SELECT coalesce((SELECT id FROM wanted ORDER BY id OFFSET ${maxQueuedEvents - 1}),
                (SELECT id FROM scanned ORDER BY id OFFSET ${maxScannedEvents - 1})) AS "afterId"`,
);

/** Stores the progress of a backfill, or ends it for null. */
export const saveBackfillSql = new NamedSql(
  ['channel', 'destinations', 'progress'],
  (schema) => `SELECT ${schema}.save_backfill($channel, $destinations::text[], $progress::text::jsonb)`,
);
