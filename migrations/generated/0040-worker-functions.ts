// Generated from the workers' statements. Don't edit it: see "Change a statement of the workers" in migrations/README.md.
import type { MigrationStep } from '../deliveries/step';
import { createWorkerFunction, type FunctionSettings, type WorkerFunction } from '../deliveries/worker-function';

export const workerFunctionsStep40: MigrationStep = {
  version: 40,
  name: 'DeliveriesAddWorkerFunctions1768089600000',
  up: (schema) => functions(schema).map((each) => createWorkerFunction(schema, settings, each)),
};

const settings: FunctionSettings = {
  running: {
    enable_seqscan: 'off',
    enable_bitmapscan: 'off',
    enable_hashjoin: 'off',
    enable_mergejoin: 'off',
    enable_indexscan: 'on',
    enable_nestloop: 'on',
    jit: 'off',
    lock_timeout: '0',
    standard_conforming_strings: 'on',
    transform_null_equals: 'off',
    plan_cache_mode: 'force_generic_plan',
  },
  printing: {
    DateStyle: 'ISO',
    IntervalStyle: 'postgres',
    TimeZone: 'UTC',
    extra_float_digits: '1',
    bytea_output: 'hex',
  },
};

const functions = (schema: string): WorkerFunction[] => [
  {
    name: 'worker_claim_recorded_plain_50168473',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.tenant AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, d.lane) = '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND true)
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_wake_8dfc9e77',
    parameters: 'text, integer, integer',
    columns: '"woken" integer',
    text: `WITH seen AS MATERIALIZED (
SELECT h.lane, h.parkings
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()
ORDER BY h.look_at
LIMIT 100
), lane AS MATERIALIZED (
SELECT h.*
FROM seen JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = seen.lane AND h.parkings = seen.parkings
WHERE h.held_until <= now()
FOR UPDATE OF h SKIP LOCKED
), first AS MATERIALIZED (
SELECT lane.lane, d.tenant, d.due_at, least($2::integer, 5 + 2 * lane.probes) AS most
FROM lane LEFT JOIN LATERAL (
SELECT d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), waiting AS MATERIALIZED (
SELECT r.id, first.lane
FROM first CROSS JOIN LATERAL (
SELECT first.most - count(*) AS count
FROM (SELECT FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.tenant = first.tenant AND d.lane = first.lane
AND d.due_at <= first.due_at AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) LIMIT first.most) enough) missing
CROSS JOIN LATERAL (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = first.lane
ORDER BY d.due_at LIMIT missing.count FOR UPDATE OF d SKIP LOCKED) r
WHERE first.tenant IS NOT NULL
LIMIT $3::integer
), woken AS (
UPDATE ${schema}.deliveries d SET parked = false, ready_at = now() FROM waiting WHERE d.id = ANY (ARRAY[waiting.id])
), turned AS (
UPDATE ${schema}.delivery_lanes l
SET look_at = clock_timestamp(), probes = CASE WHEN l.lane IN (SELECT lane FROM waiting) THEN first.most ELSE l.probes END
FROM first
WHERE l.channel = $1 AND l.lane = first.lane AND first.tenant IS NOT NULL
), over AS (
DELETE FROM ${schema}.delivery_lanes l
WHERE l.channel = $1 AND l.lane = ANY (ARRAY (SELECT lane FROM first WHERE tenant IS NULL))
)
SELECT count(*)::integer AS woken FROM waiting`,
  },
  {
    name: 'worker_wake_all_914a30d9',
    parameters: 'text, integer, integer',
    columns: '"woken" integer',
    text: `WITH seen AS MATERIALIZED (
SELECT h.lane, h.parkings
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()
ORDER BY h.look_at
LIMIT 100
), lane AS MATERIALIZED (
SELECT h.*
FROM seen JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = seen.lane AND h.parkings = seen.parkings
WHERE h.held_until <= now()
FOR UPDATE OF h SKIP LOCKED
), first AS MATERIALIZED (
SELECT lane.lane, d.tenant, d.due_at, least($2::integer, 5 + 2 * lane.probes) AS most
FROM lane LEFT JOIN LATERAL (
SELECT d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), waiting AS MATERIALIZED (
SELECT r.id, first.lane
FROM first CROSS JOIN LATERAL (SELECT $3::integer AS count) missing
CROSS JOIN LATERAL (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = first.lane
ORDER BY d.due_at LIMIT missing.count FOR UPDATE OF d SKIP LOCKED) r
WHERE first.tenant IS NOT NULL
LIMIT $3::integer
), woken AS (
UPDATE ${schema}.deliveries d SET parked = false, ready_at = now() FROM waiting WHERE d.id = ANY (ARRAY[waiting.id])
), turned AS (
UPDATE ${schema}.delivery_lanes l
SET look_at = clock_timestamp(), probes = CASE WHEN l.lane IN (SELECT lane FROM waiting) THEN first.most ELSE l.probes END
FROM first
WHERE l.channel = $1 AND l.lane = first.lane AND first.tenant IS NOT NULL
), over AS (
DELETE FROM ${schema}.delivery_lanes l
WHERE l.channel = $1 AND l.lane = ANY (ARRAY (SELECT lane FROM first WHERE tenant IS NULL))
)
SELECT count(*)::integer AS woken FROM waiting`,
  },
  {
    name: 'worker_claim_lanes_5bb16d4d',
    parameters: 'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.due_at <= coalesce((
SELECT parked.due_at FROM ${schema}.delivery_lanes h CROSS JOIN LATERAL (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = h.lane ORDER BY d.due_at LIMIT 1) parked
WHERE (SELECT are_over FROM holds) AND h.channel = $1 AND h.lane = place.lane), 'infinity')
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.tenant AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.due_at <= coalesce((
SELECT parked.due_at FROM ${schema}.delivery_lanes h CROSS JOIN LATERAL (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = h.lane ORDER BY d.due_at LIMIT 1) parked
WHERE (SELECT are_over FROM holds) AND h.channel = $1 AND h.lane = place.lane), 'infinity')
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", NOT paused AND scan.held_until > now() + interval '5 s' AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.tenant AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked) AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_6f69ea9f',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.tenant AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND true
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.tenant AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR false AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_lanes_floors_fdc54b4a',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, json, double precision, boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($12::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant >= $5 AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.tenant AND r.lane = place.lane), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.due_at <= coalesce((
SELECT parked.due_at FROM ${schema}.delivery_lanes h CROSS JOIN LATERAL (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = h.lane ORDER BY d.due_at LIMIT 1) parked
WHERE (SELECT are_over FROM holds) AND h.channel = $1 AND h.lane = place.lane), 'infinity')
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.tenant AND d.lane = place.lane AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.tenant AND r.lane = place.lane), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.due_at <= coalesce((
SELECT parked.due_at FROM ${schema}.delivery_lanes h CROSS JOIN LATERAL (
SELECT d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = h.lane ORDER BY d.due_at LIMIT 1) parked
WHERE (SELECT are_over FROM holds) AND h.channel = $1 AND h.lane = place.lane), 'infinity')
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", NOT paused AND scan.held_until > now() + interval '5 s' AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $13::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
$14::boolean AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_57024c13',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean, json, double precision',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant >= $5 AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = first.tenant AND d.lane >= $9::jsonb->>first.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= first.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (first.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, false AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.lane AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.lane AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.tenant AND d.lane = place.lane AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL (
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.tenant AND d.lane = place.lane AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.tenant AND d.lane = place.lane
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND true
ORDER BY d.ordinal LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND true
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = scan.tenant AND d.lane > scan.lane AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE r.tenant <= scan.tenant AND coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) AND coalesce(r.lane_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL ((
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NULL AND d.tenant > scan.tenant AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) UNION ALL (
SELECT d.tenant AS tenant, d.lane AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND r.lane_end IS NOT NULL AND d.tenant = r.tenant AND d.tenant > scan.tenant AND d.lane < coalesce(r.lane_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'groups'->>'')::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1)) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.tenant) || chr(1) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR false AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_held_36299ccf',
    parameters: 'text, integer, double precision, uuid, jsonb, jsonb, integer, double precision[]',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean',
    text: `WITH RECURSIVE seen AS MATERIALIZED (
SELECT h.lane, h.parkings
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true
ORDER BY h.look_at
LIMIT 200
), lane AS MATERIALIZED (
SELECT h.*
FROM seen JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = seen.lane AND h.parkings = seen.parkings
WHERE h.held_until > now() AND true
FOR UPDATE OF h SKIP LOCKED
), first AS MATERIALIZED (
SELECT lane.lane, lane.turn_at, lane.held_until, d.id, d.tenant, d.due_at
FROM lane LEFT JOIN LATERAL (
SELECT d.id, d.tenant AS tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), late AS MATERIALIZED (
(SELECT d.id, d.tenant AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.waiting_since <= now() - ($5::jsonb->''->>'after')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.waiting_since LIMIT 1000)
UNION
(SELECT d.id, d.tenant AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.deadline IS NOT NULL AND d.deadline <= now() + ($5::jsonb->''->>'before')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.deadline LIMIT 1000)
), wanted AS MATERIALIZED (
SELECT id, late, tenant, row_number() OVER (PARTITION BY tenant ORDER BY late DESC) AS nth
FROM (SELECT id, tenant, true AS late FROM late
UNION ALL
SELECT id, tenant, false FROM (SELECT id, tenant FROM first WHERE turn_at <= now() AND due_at <= now()) probe WHERE id NOT IN (SELECT id FROM late)) either
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), locked AS MATERIALIZED (
SELECT d.lane, true AS held, wanted.late, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AS paused, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM wanted JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[wanted.id])
WHERE wanted.nth <= coalesce(($6::jsonb->wanted.tenant->>0)::integer, $7::integer)
AND d.status || '' = 'pending' AND d.parked AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
LIMIT $2::integer
FOR UPDATE OF d SKIP LOCKED
), free AS (
SELECT * FROM locked WHERE NOT paused
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM free WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($8::float8[])[least(least(h.probes, 1000) + 2, cardinality($8::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM free WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
), woken AS (
UPDATE ${schema}.deliveries d SET parked = false FROM locked WHERE locked.paused AND d.id = ANY (ARRAY[locked.id])
), rested AS (
UPDATE ${schema}.delivery_lanes h
SET look_at = least(h.held_until, greatest(first.turn_at, coalesce(first.due_at, 'infinity'), now() + interval '1 s'))
FROM first
WHERE h.channel = $1 AND h.lane = first.lane AND first.lane NOT IN (SELECT lane FROM turn)
)
SELECT * FROM claimed`,
  },
  {
    name: 'worker_claim_recorded_lane_45c7ae40',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.tenant AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') = '' AND d.lane || '' <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND true)
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_recorded_ordered_f9f0291b',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.tenant AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND (coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) OR d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)))
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_recorded_lane_shipments_06f0edbd',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "extra" json, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.tenant AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') = '' AND d.lane || '' <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND true)
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, (SELECT to_json(s) FROM (
SELECT e.id, e.tenant, to_json(e.schemes)::text AS schemes, e.per_second::float8 AS per_second,
e.sealed::text AS sealed, jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings) AS health, EXISTS (SELECT FROM unnest(e.event_types) AS entry
WHERE entry = m.type OR (right(entry, 1) = '*' AND starts_with(m.type, left(entry, -1)))) AS is_subscribed,
e.ordered AND m.subject IS NOT NULL AS expects_order,
date_part('epoch', clock_timestamp()) * 1000 AS now, m.type, CASE WHEN octet_length(m.body) <= 66000 THEN m.body END AS body
FROM ${schema}.webhook_endpoints e
LEFT JOIN LATERAL (SELECT m.type, m.subject, m.body FROM ${schema}.webhook_messages m
WHERE m.tenant = e.tenant AND m.id = CASE WHEN (d.payload->>'message') LIKE '________-____-____-____-____________' AND translate((d.payload->>'message'), '0123456789abcdef', '') = '----' THEN ((d.payload->>'message'))::uuid END LIMIT 1) m ON true
WHERE e.id = CASE WHEN d.lane LIKE '________-____-____-____-____________' AND translate(d.lane, '0123456789abcdef', '') = '----' THEN (d.lane)::uuid END) s WHERE s.type IS NOT NULL) AS extra)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_recorded_ordered_shipments_94a0147f',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "extra" json, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.tenant AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND (coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) OR d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)))
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, (SELECT to_json(s) FROM (
SELECT e.id, e.tenant, to_json(e.schemes)::text AS schemes, e.per_second::float8 AS per_second,
e.sealed::text AS sealed, jsonb_build_object('version', e.version, 'disabledFor', e.disabled_reason,
'failingSince', floor(extract(epoch FROM e.failing_since) * 1000), 'warnings', e.warnings) AS health, EXISTS (SELECT FROM unnest(e.event_types) AS entry
WHERE entry = m.type OR (right(entry, 1) = '*' AND starts_with(m.type, left(entry, -1)))) AS is_subscribed,
e.ordered AND m.subject IS NOT NULL AS expects_order,
date_part('epoch', clock_timestamp()) * 1000 AS now, m.type, CASE WHEN octet_length(m.body) <= 66000 THEN m.body END AS body
FROM ${schema}.webhook_endpoints e
LEFT JOIN LATERAL (SELECT m.type, m.subject, m.body FROM ${schema}.webhook_messages m
WHERE m.tenant = e.tenant AND m.id = CASE WHEN (d.payload->>'message') LIKE '________-____-____-____-____________' AND translate((d.payload->>'message'), '0123456789abcdef', '') = '----' THEN ((d.payload->>'message'))::uuid END LIMIT 1) m ON true
WHERE e.id = CASE WHEN d.lane LIKE '________-____-____-____-____________' AND translate(d.lane, '0123456789abcdef', '') = '----' THEN (d.lane)::uuid END) s WHERE s.type IS NOT NULL) AS extra)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_lanes_handlers_1fa7acda',
    parameters: 'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", false AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked) OR EXISTS (SELECT FROM scan WHERE is_long_hold AND NOT paused AND true) AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_handlers_e3b267a1',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_lanes_floors_handlers_441387aa',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, json, double precision, boolean',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($12::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (
SELECT d.ctid FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) ELSE '{}' END AS found, NULL AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", false AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $13::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
$14::boolean OR EXISTS (SELECT FROM scan WHERE is_long_hold AND NOT paused AND true) AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_handlers_263d5738',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean, json, double precision',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR false)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND true AS is_due, NULL AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT false
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
NULL AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
false AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR false THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_held_handlers_deb6d7d1',
    parameters: 'text, integer, double precision, uuid, jsonb, jsonb, integer, double precision[]',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean',
    text: `WITH RECURSIVE seen AS MATERIALIZED (
SELECT h.lane, h.parkings
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND true
ORDER BY h.look_at
LIMIT 200
), lane AS MATERIALIZED (
SELECT h.*
FROM seen JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = seen.lane AND h.parkings = seen.parkings
WHERE h.held_until > now() AND true
FOR UPDATE OF h SKIP LOCKED
), first AS MATERIALIZED (
SELECT lane.lane, lane.turn_at, lane.held_until, d.id, d.tenant, d.due_at
FROM lane LEFT JOIN LATERAL (
SELECT d.id, d.lane AS tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), held AS MATERIALIZED (
SELECT h.lane, h.turn_at <= now() AND h.held_until > now() + interval '5 s' AS may_probe, now() - (coalesce($5::jsonb->h.lane, $5::jsonb->'')->>'after')::float8 * interval '1 ms' AS late_since, now() + (coalesce($5::jsonb->h.lane, $5::jsonb->'')->>'before')::float8 * interval '1 ms' AS late_deadline
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.held_until > now() AND h.held_until > h.held_since + interval '5 s'
AND true AND NOT (h.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = h.lane AND (p.until IS NULL OR p.until > now())))
), tenants AS (
SELECT held.lane, held.may_probe, held.late_since, d.*, 1 AS nth FROM held CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant >= held.lane AND d.tenant < (held.lane || '!') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.tenant, d.lane, d.due_at LIMIT 1) d
UNION ALL
SELECT t.lane, t.may_probe, t.late_since, d.*, t.nth + 1 FROM tenants t CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant > t.tenant AND d.tenant < (t.lane || '!')
AND d.due_at <= CASE WHEN t.nth < 100 THEN 'infinity' ELSE t.late_since END AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.tenant, d.lane, d.due_at LIMIT 1) d
WHERE t.nth < 100 + $2::integer
), late AS MATERIALIZED (
(SELECT d.id, d.lane AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.waiting_since <= now() - ($5::jsonb->''->>'after')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.waiting_since LIMIT 1000)
UNION
(SELECT d.id, d.lane AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.deadline IS NOT NULL AND d.deadline <= now() + ($5::jsonb->''->>'before')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.deadline LIMIT 1000)
UNION
SELECT d.id, t.lane FROM tenants t CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = t.tenant AND d.lane = t.lane AND d.due_at <= t.late_since AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.tenant, d.lane, d.due_at LIMIT $2::integer) d
WHERE t.due_at <= t.late_since
UNION
SELECT d.id, held.lane FROM held CROSS JOIN LATERAL (
SELECT d.id, d.lane, d.destination, d.ordering_key, d.due_at, d.waiting_since, d.lease_expires_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.last_error IS NOT NULL AND coalesce(d.settled_at, d.created_at) <= held.late_since LIMIT 1000) d
WHERE d.lane = held.lane AND d.ordering_key IS NULL AND d.waiting_since <= held.late_since AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
UNION
SELECT d.id, held.lane FROM held CROSS JOIN LATERAL (
SELECT d.id, d.lane, d.destination, d.ordering_key, d.due_at, d.waiting_since, d.lease_expires_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.lane = held.lane AND d.deadline <= held.late_deadline LIMIT 1000) d
WHERE d.lane = held.lane AND d.ordering_key IS NULL AND true AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
), wanted AS MATERIALIZED (
SELECT id, late, tenant, row_number() OVER (PARTITION BY tenant ORDER BY late DESC) AS nth
FROM (SELECT id, tenant, true AS late FROM late
UNION ALL
SELECT id, tenant, false FROM (SELECT id, tenant FROM first WHERE turn_at <= now() AND due_at <= now() UNION ALL (
SELECT DISTINCT ON (lane) id, lane FROM tenants
WHERE may_probe AND lane NOT IN (SELECT lane FROM first WHERE due_at <= now()) ORDER BY lane, due_at)) probe WHERE id NOT IN (SELECT id FROM late)) either
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), locked AS MATERIALIZED (
SELECT d.lane, true AS held, wanted.late, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AS paused, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM wanted JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[wanted.id])
WHERE wanted.nth <= coalesce(($6::jsonb->wanted.tenant->>0)::integer, $7::integer)
AND d.status || '' = 'pending' AND true AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
LIMIT $2::integer
FOR UPDATE OF d SKIP LOCKED
), free AS (
SELECT * FROM locked WHERE NOT paused
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM free WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($8::float8[])[least(least(h.probes, 1000) + 2, cardinality($8::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM free WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
), woken AS (
UPDATE ${schema}.deliveries d SET parked = false FROM locked WHERE locked.paused AND d.id = ANY (ARRAY[locked.id])
), rested AS (
UPDATE ${schema}.delivery_lanes h
SET look_at = least(h.held_until, greatest(first.turn_at, now() + interval '1 s'))
FROM first
WHERE h.channel = $1 AND h.lane = first.lane AND first.lane NOT IN (SELECT lane FROM turn)
)
SELECT * FROM claimed`,
  },
  {
    name: 'worker_claim_recorded_lane_handlers_93380b23',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.lane AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') = '' AND d.lane || '' <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND true)
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_recorded_ordered_handlers_cde445d2',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.lane AS tenant, coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) AND ((coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) AND (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal ORDER BY o.ordinal DESC LIMIT 1) IS NOT NULL) OR (d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)) IS FALSE) OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') <> '' AND true
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND (coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) OR d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)))
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_lanes_known_63ca08c8',
    parameters: 'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR cardinality(contents.found) = 0 AND NOT $12::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8, ($12::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8, ($12::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $12::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR cardinality(contents.found) = 0 AND NOT $12::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8, ($12::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($12::jsonb->'lanes'->d.lane->>'maxAge', $12::jsonb->'others'->>d.lane, $12::jsonb->>'maxAge')::float8, ($12::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $12::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($12::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", false AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND $12::jsonb->'lanes' ? h.lane) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked) OR EXISTS (SELECT FROM scan WHERE is_long_hold AND NOT paused AND $12::jsonb->'lanes' ? scan.tenant) AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_known_49c3fcc6',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $5
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR cardinality(contents.found) = 0 AND NOT $16::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) first
LEFT JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR cardinality(contents.found) = 0 AND NOT $16::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($16::jsonb->'lanes'->d.lane->>'maxAge', $16::jsonb->'others'->>d.lane, $16::jsonb->>'maxAge')::float8, ($16::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($16::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $16::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now()
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_lanes_floors_known_0f9555fd',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, json, double precision, boolean, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "report" json',
    text: `WITH RECURSIVE holds AS MATERIALIZED (
SELECT EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until <= now()) AS are_over
), ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(timestamptz 'epoch' + floor::float8 * interval '1 us', '-infinity') AS floor
FROM json_to_recordset($12::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR cardinality(contents.found) = 0 AND NOT $15::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8, ($15::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8, ($15::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $15::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (state.paused OR state.held_until IS NOT NULL OR cardinality(contents.found) = 0 AND NOT $15::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (SELECT 1 AS lookups, CASE WHEN state.held_until IS NULL AND NOT state.paused THEN ARRAY (SELECT ctid FROM (
SELECT d.ctid, coalesce(coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8, ($15::jsonb->>'lease')::float8) * interval '1 ms', false) AS may FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND (coalesce(coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($15::jsonb->'lanes'->d.lane->>'maxAge', $15::jsonb->'others'->>d.lane, $15::jsonb->>'maxAge')::float8, ($15::jsonb->>'lease')::float8) * interval '1 ms', false) OR NOT $15::jsonb->'lanes' ? place.tenant)
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE may) ELSE '{}' END AS found,
(SELECT min(destination) FROM (
SELECT d.lane, d.destination FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = place.lane AND d.lane = place.tenant AND d.due_at >= coalesce((SELECT max(r.floor) FROM ranges r WHERE r.tenant = place.lane AND r.lane = place.tenant), '-infinity') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND true
ORDER BY d.due_at LIMIT state.allowed + 1) d WHERE NOT coalesce($15::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)) AS unknown OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), due AS MATERIALIZED (
SELECT found.id AS position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.ctid = found.id
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
FOR UPDATE OF d SKIP LOCKED
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", held_until IS NOT NULL AS "isHeld", false AS "toPark", unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.due_at >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $13::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND $15::jsonb->'lanes' ? h.lane) AS "probesDue",
(SELECT are_over FROM holds) AS "holdsOver",
$14::boolean OR EXISTS (SELECT FROM scan WHERE is_long_hold AND NOT paused AND $15::jsonb->'lanes' ? scan.tenant) AS "anyHeld") r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_heads_floors_known_3a4b7b8d',
    parameters:
      'text, integer, double precision, uuid, text, integer, jsonb, jsonb, jsonb, integer[], jsonb, jsonb, jsonb, double precision[], boolean, json, double precision, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean, "report" json',
    text: `WITH RECURSIVE ranges AS MATERIALIZED (
SELECT tenant, tenant_end, lane, lane_end, coalesce(floor, '') AS floor
FROM json_to_recordset($16::json)
AS r (tenant text COLLATE "C", tenant_end text COLLATE "C", lane text COLLATE "C", lane_end text COLLATE "C", floor text)
), scan AS (
SELECT place.*, visit.*, visit.lookups AS looked_up, visit.taken AS total
FROM (
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - 0,
(($10::integer[])[1] - 0 - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $5 AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($5) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR cardinality(contents.found) = 0 AND NOT $18::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - 0,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - 0, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
UNION ALL
SELECT place.*, visit.*, scan.looked_up + visit.lookups, scan.total + visit.taken
FROM scan CROSS JOIN LATERAL (
(SELECT n.tenant, n.lane, scan.resumed, scan.room - scan.taken AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n WHERE NOT (scan.has_more AND scan.taken = scan.room OR scan.is_closed))
UNION ALL
(
SELECT first.tenant, coalesce(there.lane, first.lane) AS lane, there.lane IS NOT NULL AS resumed,
greatest(0, least(coalesce(($8::jsonb->first.tenant->>0)::integer, ($10::integer[])[3]),
greatest(($10::integer[])[2] - scan.total,
(($10::integer[])[1] - scan.total - coalesce(($8::jsonb->first.tenant->>1)::integer, 0) + 3) / 4))) AS room
FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) first
LEFT JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= $9::jsonb->>first.tenant AND d.tenant < (first.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ($9::jsonb->>first.tenant) AND r.tenant < (first.tenant || '!') LIMIT 1) there ON true)
LIMIT 1) place CROSS JOIN LATERAL (
SELECT state.held_until, state.is_long_hold, state.paused, contents.*, least(cardinality(contents.found), state.allowed) AS taken,
cardinality(contents.found) > state.allowed AS has_more, (place.lane <> place.tenant AND (NOT (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) OR cardinality(contents.found) = 0 AND NOT $18::jsonb->'lanes' ? place.tenant)) IS TRUE AS is_closed
FROM (SELECT h.held_until, h.turn_at, h.held_until > h.held_since + interval '5 s' AS is_long_hold,
(place.tenant <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = place.tenant AND (p.until IS NULL OR p.until > now()))) AS paused,
greatest(0, least(place.room, $2::integer - scan.total,
coalesce(($7::jsonb->place.lane->>0)::integer,
CASE WHEN place.lane = place.tenant THEN ($10::integer[])[5] ELSE ($10::integer[])[4] END),
greatest(($10::integer[])[2] - scan.total, coalesce(($7::jsonb->place.lane->>1)::integer, 1)))) AS allowed
FROM (SELECT) one
LEFT JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = place.tenant AND h.held_until > now()
OFFSET 0) state
CROSS JOIN LATERAL (
WITH RECURSIVE keys AS (
SELECT n.*, 1 AS lookups, n.is_due::integer AS heads
FROM (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key >= coalesce($12::jsonb->>place.lane, '')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n WHERE (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold))
UNION ALL
SELECT n.*, keys.lookups + 1, keys.heads + n.is_due::integer
FROM keys CROSS JOIN LATERAL (
SELECT k.ordering_key, head.*
FROM (SELECT d.channel, d.ordering_key FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant = place.lane AND d.lane = place.tenant AND d.ordering_key > keys.ordering_key AND d.due_at <= coalesce(CASE WHEN true THEN timestamptz 'epoch' + ($11::jsonb->'keys'->>place.lane)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.ordering_key LIMIT 1) k
CROSS JOIN LATERAL ((
SELECT d.id, d.status, (d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute') AND d.tenant = place.lane AND d.lane = place.tenant AS is_blocking, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown, false AS replaces
FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key AND NOT coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false)
ORDER BY d.ordinal LIMIT 1) UNION ALL (
SELECT CASE WHEN first.blocks_key THEN first.id ELSE last.id END, first.status, false,
last.is_due AND first.is_free AND NOT first.blocks_key, last.unknown, first.id <> last.id
FROM (SELECT d.id, d.status, d.blocks_key, (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AS is_free FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal LIMIT 1) first,
(SELECT d.id, d.status = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND d.tenant = place.lane AND d.lane = place.tenant
AND (coalesce(state.turn_at <= now(), true) OR (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms')) AND coalesce(coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($18::jsonb->'lanes'->d.lane->>'maxAge', $18::jsonb->'others'->>d.lane, $18::jsonb->>'maxAge')::float8, ($18::jsonb->>'lease')::float8) * interval '1 ms', false) AS is_due, CASE WHEN d.status = 'pending' AND NOT coalesce($18::jsonb->'lanes'->d.lane->'runs' ? d.destination, false) THEN d.destination END AS unknown FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status IN ('pending', 'failed') OR d.blocks_key) AND d.ordering_key = k.ordering_key ORDER BY d.ordinal DESC LIMIT 1) last
WHERE coalesce(starts_with(k.ordering_key, 'latest only:') AND k.channel || '' IN ('handlers', 'email.handlers'), false) LIMIT 1) LIMIT 1) head) n
WHERE keys.lookups < $6::integer AND keys.heads <= state.allowed
AND NOT (keys.lookups - keys.heads >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant)
)
SELECT coalesce(max(lookups), 1) AS lookups, coalesce(array_agg(id ORDER BY lookups) FILTER (WHERE is_due), '{}') AS found,
array_agg(id) FILTER (WHERE status = 'cancelled') AS cancelled, array_agg(id) FILTER (WHERE is_blocking) AS blocking,
min(unknown) AS unknown, array_agg(id) FILTER (WHERE replaces) AS replacing,
(max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) AND max(heads) = 0 AS is_glance,
CASE WHEN max(heads) > state.allowed THEN max(ordering_key)
WHEN max(lookups) >= $6::integer OR (max(lookups - heads) >= 5 AND NOT $18::jsonb->'lanes' ? place.tenant) THEN max(ordering_key) || chr(1)
WHEN (NOT state.paused AND (coalesce(state.turn_at <= now(), true) OR $15::boolean AND state.is_long_hold)) THEN '' END AS next_key
FROM keys OFFSET 0) contents) visit
WHERE (scan.looked_up < $6::integer AND scan.total < $2::integer)
), outdated AS MATERIALIZED (
SELECT o.*, newest.id AS newest FROM (
SELECT d.* FROM (SELECT DISTINCT unnest(replacing) AS id FROM scan) found CROSS JOIN LATERAL (
SELECT d.id, d.channel, d.ordering_key, d.ordinal FROM ${schema}.deliveries d WHERE d.id = found.id LIMIT 1) d) newest CROSS JOIN LATERAL (
SELECT o.id, o.attempts, o.claim_token, o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = newest.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = newest.ordering_key AND o.ordinal < newest.ordinal
AND NOT o.blocks_key AND (o.lease_expires_at IS NULL OR o.lease_expires_at <= now()) AND true
ORDER BY o.ordinal FOR UPDATE SKIP LOCKED) o
LIMIT 1000
), replaced AS (
UPDATE ${schema}.deliveries d
SET status = 'succeeded', last_error = 'replaced', settled_at = clock_timestamp(), claim_token = NULL, lease_expires_at = NULL,
planned_at = NULL, crashes = d.crashes + (d.claim_token IS NOT NULL)::integer
FROM outdated WHERE d.id = ANY (ARRAY[outdated.id])
), replacement AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, statement_timestamp(), statement_timestamp(), 'skipped', 'replaced_by:' || newest FROM outdated
UNION ALL
SELECT id, attempts, lease_expires_at, lease_expires_at, 'crashed', 'crashed' FROM outdated WHERE claim_token IS NOT NULL
), head AS MATERIALIZED (
SELECT d.lane, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_lanes h WHERE h.channel = $1 AND h.lane = d.lane AND h.held_until > now() AND true)) AS held, (d.waiting_since <= now() - (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'after')::float8 * interval '1 ms' AND NOT (d.ages_from_turn IS TRUE AND d.attempts = 0)
OR coalesce(d.deadline, 'infinity') <= now() + (coalesce($13::jsonb->d.lane, $13::jsonb->'')->>'before')::float8 * interval '1 ms') AS late, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM (SELECT unnest(found[:taken]) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'pending' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true) AND (NOT coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false)
OR (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal < d.ordinal AND o.id NOT IN (SELECT id FROM outdated) ORDER BY o.ordinal LIMIT 1) IS NULL)
FOR UPDATE OF d SKIP LOCKED
), spent AS MATERIALIZED (
SELECT d.id
FROM (SELECT DISTINCT unnest(cancelled) AS id FROM scan) found JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[found.id])
WHERE d.status || '' = 'cancelled' AND d.lease_expires_at <= now()
FOR UPDATE OF d SKIP LOCKED
), released AS (
UPDATE ${schema}.deliveries d SET lease_expires_at = NULL, blocks_key = false FROM spent WHERE d.id = ANY (ARRAY[spent.id]) RETURNING d.id
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM head WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($14::float8[])[least(least(h.probes, 1000) + 2, cardinality($14::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM head WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
)
SELECT claimed.*, (SELECT to_json(r) FROM (
SELECT (SELECT coalesce(json_agg(v ORDER BY v.lookups), '[]') FROM (
SELECT tenant, lane, looked_up AS lookups, resumed, taken, has_more AS "hasMore", (scan.has_more AND scan.taken = scan.room OR scan.is_closed) AS "isFull", next_key AS "nextKey", is_glance AS "isGlance", blocking, unknown,
CASE WHEN (scan.has_more AND scan.taken = scan.room OR scan.is_closed) OR NOT (scan.looked_up < $6::integer AND scan.total < $2::integer) THEN (SELECT n.lane FROM (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant > scan.lane AND d.tenant < (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor AND d.due_at <= coalesce(CASE WHEN scan.resumed AND NOT (scan.is_closed OR scan.has_more AND scan.room = 0) THEN timestamptz 'epoch' + ($11::jsonb->'members'->>scan.tenant)::float8 * interval '1 us' END, 'infinity')
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > (scan.lane) || chr(1) AND r.tenant < (scan.tenant || '!') LIMIT 1) n) END AS "nextMember"
FROM scan) v) AS visits,
(SELECT n.tenant FROM scan CROSS JOIN LATERAL (SELECT n.* FROM ranges r CROSS JOIN LATERAL (
SELECT d.lane AS tenant, d.tenant AS lane FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NOT NULL AND (d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.asleep IS NOT TRUE OR d.blocks_key) AND d.tenant >= (scan.tenant || '!') AND d.tenant >= r.tenant AND d.tenant < coalesce(r.tenant_end, repeat(chr(1114111), 256)) AND d.lane >= r.lane AND d.ordering_key >= r.floor
ORDER BY d.tenant, d.lane LIMIT 1) n WHERE coalesce(r.tenant_end, repeat(chr(1114111), 256)) > ((scan.tenant || '!')) LIMIT 1) n WHERE NOT (scan.looked_up < $6::integer AND scan.total < $2::integer)) AS "nextGroup",
(extract(epoch FROM now()) * 1000000)::float8 AS now, (
SELECT d.id FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.due_at > coalesce(d.ready_at, d.created_at) AND d.status || '' = 'pending' AND NOT d.parked
AND (d.lane <> '' OR d.ordering_key IS NOT NULL) AND d.due_at <= now() AND d.due_at >= timestamptz 'epoch' + $17::float8 * interval '1 us'
ORDER BY d.due_at LIMIT 1) IS NOT NULL AS "becameDue", EXISTS (SELECT FROM released) OR EXISTS (SELECT FROM outdated) AS released) r) AS report
FROM (SELECT) one LEFT JOIN claimed ON false
UNION ALL
SELECT *, NULL FROM claimed`,
  },
  {
    name: 'worker_claim_held_known_8d5711f9',
    parameters: 'text, integer, double precision, uuid, jsonb, jsonb, integer, double precision[], jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "held" boolean',
    text: `WITH RECURSIVE seen AS MATERIALIZED (
SELECT h.lane, h.parkings
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.look_at <= now() AND h.held_until > now() AND $9::jsonb->'lanes' ? h.lane
ORDER BY h.look_at
LIMIT 200
), lane AS MATERIALIZED (
SELECT h.*
FROM seen JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = seen.lane AND h.parkings = seen.parkings
WHERE h.held_until > now() AND $9::jsonb->'lanes' ? h.lane
FOR UPDATE OF h SKIP LOCKED
), first AS MATERIALIZED (
SELECT lane.lane, lane.turn_at, lane.held_until, d.id, d.tenant, d.due_at
FROM lane LEFT JOIN LATERAL (
SELECT d.id, d.lane AS tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.ordering_key IS NULL AND d.lane <> '' AND d.parked AND d.lane = lane.lane ORDER BY d.due_at LIMIT 1) d ON true
), held AS MATERIALIZED (
SELECT h.lane, h.turn_at <= now() AND h.held_until > now() + interval '5 s' AS may_probe, now() - (coalesce($5::jsonb->h.lane, $5::jsonb->'')->>'after')::float8 * interval '1 ms' AS late_since, now() + (coalesce($5::jsonb->h.lane, $5::jsonb->'')->>'before')::float8 * interval '1 ms' AS late_deadline
FROM ${schema}.delivery_lanes h
WHERE h.channel = $1 AND h.held_until > now() AND h.held_until > h.held_since + interval '5 s'
AND $9::jsonb->'lanes' ? h.lane AND NOT (h.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = h.lane AND (p.until IS NULL OR p.until > now())))
), tenants AS (
SELECT held.lane, held.may_probe, held.late_since, d.*, 1 AS nth FROM held CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant >= held.lane AND d.tenant < (held.lane || '!') AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
ORDER BY d.tenant, d.lane, d.due_at LIMIT 1) d
UNION ALL
SELECT t.lane, t.may_probe, t.late_since, d.*, t.nth + 1 FROM tenants t CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant > t.tenant AND d.tenant < (t.lane || '!')
AND d.due_at <= CASE WHEN t.nth < 100 THEN 'infinity' ELSE t.late_since END AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
ORDER BY d.tenant, d.lane, d.due_at LIMIT 1) d
WHERE t.nth < 100 + $2::integer
), late AS MATERIALIZED (
(SELECT d.id, d.lane AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.waiting_since <= now() - ($5::jsonb->''->>'after')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.waiting_since LIMIT 1000)
UNION
(SELECT d.id, d.lane AS tenant FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.parked AND d.deadline IS NOT NULL AND d.deadline <= now() + ($5::jsonb->''->>'before')::float8 * interval '1 ms' AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
ORDER BY d.deadline LIMIT 1000)
UNION
SELECT d.id, t.lane FROM tenants t CROSS JOIN LATERAL (
SELECT d.id, d.tenant, d.due_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.ordering_key IS NULL AND d.lane <> '' AND NOT d.parked AND d.status || '' = 'pending' AND d.due_at <= coalesce(d.ready_at, d.created_at) AND d.tenant = t.tenant AND d.lane = t.lane AND d.due_at <= t.late_since AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
ORDER BY d.tenant, d.lane, d.due_at LIMIT $2::integer) d
WHERE t.due_at <= t.late_since
UNION
SELECT d.id, held.lane FROM held CROSS JOIN LATERAL (
SELECT d.id, d.lane, d.destination, d.ordering_key, d.due_at, d.waiting_since, d.lease_expires_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.last_error IS NOT NULL AND coalesce(d.settled_at, d.created_at) <= held.late_since LIMIT 1000) d
WHERE d.lane = held.lane AND d.ordering_key IS NULL AND d.waiting_since <= held.late_since AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
UNION
SELECT d.id, held.lane FROM held CROSS JOIN LATERAL (
SELECT d.id, d.lane, d.destination, d.ordering_key, d.due_at, d.waiting_since, d.lease_expires_at FROM ${schema}.deliveries d
WHERE d.channel = $1 AND d.status = 'pending' AND d.lane = held.lane AND d.deadline <= held.late_deadline LIMIT 1000) d
WHERE d.lane = held.lane AND d.ordering_key IS NULL AND true AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
), wanted AS MATERIALIZED (
SELECT id, late, tenant, row_number() OVER (PARTITION BY tenant ORDER BY late DESC) AS nth
FROM (SELECT id, tenant, true AS late FROM late
UNION ALL
SELECT id, tenant, false FROM (SELECT id, tenant FROM first WHERE turn_at <= now() AND due_at <= now() UNION ALL (
SELECT DISTINCT ON (lane) id, lane FROM tenants
WHERE may_probe AND lane NOT IN (SELECT lane FROM first WHERE due_at <= now()) ORDER BY lane, due_at)) probe WHERE id NOT IN (SELECT id FROM late)) either
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), locked AS MATERIALIZED (
SELECT d.lane, true AS held, wanted.late, (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AS paused, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM wanted JOIN ${schema}.deliveries d ON d.id = ANY (ARRAY[wanted.id])
WHERE wanted.nth <= coalesce(($6::jsonb->wanted.tenant->>0)::integer, $7::integer)
AND d.status || '' = 'pending' AND true AND d.due_at <= now() AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now()) AND coalesce(coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
OR d.waiting_since < now() - coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8 * interval '1 ms'
AND d.due_at < now() - least(coalesce($9::jsonb->'lanes'->d.lane->>'maxAge', $9::jsonb->'others'->>d.lane, $9::jsonb->>'maxAge')::float8, ($9::jsonb->>'lease')::float8) * interval '1 ms', false)
LIMIT $2::integer
FOR UPDATE OF d SKIP LOCKED
), free AS (
SELECT * FROM locked WHERE NOT paused
), 
turn AS MATERIALIZED (
SELECT p.id, h.lane
FROM (SELECT DISTINCT ON (lane) id, lane FROM free WHERE held AND NOT late ORDER BY lane, due_at) p
JOIN ${schema}.delivery_lanes h ON h.channel = $1 AND h.lane = p.lane AND h.turn_at <= now()
FOR UPDATE OF h SKIP LOCKED
), turned AS (
UPDATE ${schema}.delivery_lanes h
SET turn_at = clock_timestamp() + ($8::float8[])[least(least(h.probes, 1000) + 2, cardinality($8::float8[]))] * interval '1 ms',
probes = least(h.probes, 1000) + 1
FROM turn
WHERE h.channel = $1 AND h.lane = turn.lane
), due AS MATERIALIZED (
SELECT * FROM free WHERE NOT held OR late OR id IN (SELECT id FROM turn)
), crashed AS (
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts, lease_expires_at - $3::float8 * interval '1 ms', lease_expires_at, 'crashed', 'crashed'
FROM due
WHERE claim_token IS NOT NULL
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.id = ANY (ARRAY[due.id])
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms, due.held
), woken AS (
UPDATE ${schema}.deliveries d SET parked = false FROM locked WHERE locked.paused AND d.id = ANY (ARRAY[locked.id])
), rested AS (
UPDATE ${schema}.delivery_lanes h
SET look_at = least(h.held_until, greatest(first.turn_at, now() + interval '1 s'))
FROM first
WHERE h.channel = $1 AND h.lane = first.lane AND first.lane NOT IN (SELECT lane FROM turn)
)
SELECT * FROM claimed`,
  },
  {
    name: 'worker_claim_recorded_lane_known_e6dc1f73',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.lane AS tenant, false OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') = '' AND d.lane || '' <> '' AND coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND true)
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_claim_recorded_ordered_known_cfef0c1d',
    parameters: 'text, bigint, double precision, uuid, uuid[], text[], jsonb, integer, jsonb',
    columns:
      '"channel" text, "ordering_key" text, "lane" text, "tenant" text, "id" uuid, "event_id" uuid, "destination" text, "recipient" jsonb, "payload" jsonb, "attempts" integer, "attempts_at_retry" integer, "crashes" integer, "created_ms" double precision, "waiting_ms" double precision, "retried_at" timestamp with time zone, "deadline" timestamp with time zone, "traceparent" text, "was_due_us" double precision, "planned_ms" double precision, "claimed_ms" double precision, "found" integer, "has_left" boolean',
    text: `WITH found AS MATERIALIZED (
SELECT d.ctid AS position, NOT d.needs_scan AND (d.tenant = '' OR
row_number() OVER (PARTITION BY d.tenant) <= coalesce(($7::jsonb->>d.tenant)::integer, $8::integer)) AS fits
FROM unnest($5::uuid[]) AS given (id)
CROSS JOIN LATERAL (SELECT unnest(e.delivery_ids) AS id FROM ${schema}.events e WHERE e.id = given.id) listed
CROSS JOIN LATERAL (
SELECT d.ctid, d.lane AS tenant, coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) AND ((coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) AND (SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = d.channel AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal ORDER BY o.ordinal DESC LIMIT 1) IS NOT NULL) OR (d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)) IS FALSE) OR h.is_held IS FALSE AND d.attempts = 0 AS needs_scan
FROM ${schema}.deliveries d LEFT JOIN LATERAL (
SELECT h.held_until > now() AS is_held FROM ${schema}.delivery_lanes h
WHERE d.lane <> '' AND h.channel = $1 AND h.lane = d.lane OFFSET 0) h ON true
WHERE d.id = listed.id AND d.channel || '' = $1 AND coalesce(d.ordering_key, '') <> '' AND coalesce($9::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)
AND (d.attempts > 0 OR d.due_at <= now() AND d.lane <> ALL ($6::text[])
AND NOT (d.lane <> '' AND EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel = $1 AND p.lane = d.lane AND (p.until IS NULL OR p.until > now()))) AND h.is_held IS NOT TRUE
AND (coalesce(starts_with(d.ordering_key, 'latest only:') AND d.channel || '' IN ('handlers', 'email.handlers'), false) OR d.id = (
SELECT o.id FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key
ORDER BY o.ordinal LIMIT 1) AND coalesce((SELECT o.lease_expires_at FROM ${schema}.deliveries o
WHERE o.channel = $1 AND o.ordering_key IS NOT NULL AND (o.status IN ('pending', 'failed') OR o.blocks_key) AND o.ordering_key = d.ordering_key AND o.ordinal > d.ordinal
ORDER BY o.ordinal LIMIT 1) <= now(), true)))
OFFSET 0) d
WHERE NOT (EXISTS (SELECT 1 FROM ${schema}.delivery_pauses p WHERE p.channel IN ($1, '*') AND p.lane = '' AND (p.until IS NULL OR p.until > now()))
OR (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.database_identity'::regclass AND x.indisprimary) OR EXISTS (
SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)
OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE)))) AND true
), due AS MATERIALIZED (
SELECT found.position, d.id, d.due_at, d.claim_token, d.attempts, d.lease_expires_at,
clock_timestamp() + $3::float8 * interval '1 ms' AS lease_end
FROM found JOIN ${schema}.deliveries d ON d.ctid = found.position
WHERE found.fits AND d.status || '' = 'pending' AND d.attempts = 0 AND d.claim_token IS NULL AND d.due_at <= now() AND NOT d.parked
LIMIT $2
FOR UPDATE OF d SKIP LOCKED
), claimed AS (
UPDATE ${schema}.deliveries d
SET claim_token = $4::uuid, lease_expires_at = due.lease_end, parked = false, attempts = d.attempts + 1,
crashes = d.crashes + CASE WHEN due.claim_token IS NULL THEN 0 ELSE 1 END, waiting_since = CASE WHEN (d.ages_from_turn IS TRUE AND d.attempts = 0) THEN clock_timestamp() ELSE d.waiting_since END
FROM due
WHERE d.ctid = due.position
RETURNING d.channel AS channel, d.ordering_key AS ordering_key, d.lane AS lane, d.tenant AS tenant, d.id AS id, d.event_id AS event_id, d.destination AS destination, d.recipient AS recipient, d.payload AS payload, d.attempts AS attempts, d.attempts_at_retry AS attempts_at_retry, d.crashes AS crashes, date_part('epoch', d.created_at) * 1000 AS created_ms, date_part('epoch', d.waiting_since) * 1000 AS waiting_ms, d.retried_at AS retried_at, d.deadline AS deadline, d.traceparent AS traceparent, (extract(epoch FROM due.due_at) * 1000000)::float8 AS was_due_us, date_part('epoch', d.planned_at) * 1000 AS planned_ms, date_part('epoch', clock_timestamp()) * 1000 AS claimed_ms)
SELECT claimed.*, seen.*
FROM (SELECT count(*)::integer AS found, NOT bool_and(fits) AS has_left FROM found) seen LEFT JOIN claimed ON true`,
  },
  {
    name: 'worker_outputs_02e474c0',
    parameters: 'uuid[], uuid[], text[]',
    columns: '"answer" text',
    text: `WITH given AS MATERIALIZED (
SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::text[]) WITH ORDINALITY AS o (id, token, output, n)
), locked AS MATERIALIZED (
SELECT d.ctid, o.n, o.output FROM given o CROSS JOIN LATERAL (
SELECT d.ctid FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token FOR UPDATE SKIP LOCKED) d
), stored AS (
UPDATE ${schema}.deliveries d SET output = l.output::jsonb FROM locked l WHERE d.ctid = l.ctid RETURNING l.n
)
SELECT CASE WHEN o.n IN (SELECT n FROM stored) THEN 'stored'
WHEN (SELECT count(*) FROM ${schema}.deliveries d WHERE d.id = o.id AND d.claim_token = o.token) = 0 THEN 'gone'
ELSE 'locked' END AS answer
FROM given o ORDER BY o.n`,
  },
  {
    name: 'worker_postpone_c2aea9a6',
    parameters: 'uuid[], uuid[], double precision[]',
    columns: '"id" uuid, "token" uuid',
    text: `WITH given AS (
SELECT * FROM unnest($1::uuid[], $2::uuid[], $3::float8[]) AS g (id, token, due_us)
), locked AS MATERIALIZED (
SELECT d.id, g.token, g.due_us
FROM ${schema}.deliveries d JOIN given g ON d.id = ANY (ARRAY[g.id]) AND g.token = d.claim_token
ORDER BY g.id
FOR UPDATE OF d
)
UPDATE ${schema}.deliveries d
SET claim_token = NULL, lease_expires_at = NULL, attempts = d.attempts - 1,
planned_at = CASE WHEN d.planned_at > now() THEN d.planned_at END,
due_at = timestamptz 'epoch' + locked.due_us * interval '1 us', last_error = NULL
FROM locked
WHERE d.id = ANY (ARRAY[locked.id])
RETURNING d.id, locked.token`,
  },
];
